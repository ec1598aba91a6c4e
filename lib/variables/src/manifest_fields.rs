//! The types of the fields of Kubernetes manifests. The names come from the API types of Kubernetes 1.33 to 1.37.

use serde_json::{Value, json};

use crate::{Field, FieldType};

/// The built-in API groups that end in `.k8s.io`. Custom resources use that suffix too.
const GROUPS: &str = "
    admissionregistration apiextensions apiregistration authentication authorization certificates coordination
    discovery events flowcontrol.apiserver internal.apiserver lifecycle networking node rbac.authorization resource
    scheduling storage storagemigration";
/// A name that is a string in other types is qualified with its parent key.
const BOOLEAN_FIELDS: &str = "
    adminAccess allNodes allocateLoadBalancerNodePorts allowMultipleAllocations allowPrivilegeEscalation
    allowVolumeExpansion attachRequired automountServiceAccountToken bindsToNode blockOwnerDeletion bool bools
    chapAuthDiscovery chapAuthSession clusterScope deprecated enableServiceLinks exclusiveMaximum exclusiveMinimum
    globalDefault hostIPC hostNetwork hostPID hostProcess hostUsers immutable insecureSkipTLSVerify manualSelector
    namespaced nullable optional optionalOldSelf ownerReferences.controller paused perDeviceNodeSelection
    podInfoOnMount preserveUnknownFields preventPodSchedulingIfMissing privileged publishNotReadyAddresses readOnly
    readOnlyRootFilesystem ready requiresRepublish runAsNonRoot runningInUserNamespace seLinuxMount served
    serviceAccountTokenInSecrets serving setHostnameAsFQDN shareProcessNamespace sslEnabled stdin stdinOnce storage
    storageCapacity suspend terminating tty uniqueItems unschedulable x-kubernetes-embedded-resource
    x-kubernetes-int-or-string x-kubernetes-preserve-unknown-fields";
/// Includes the fields that take a number or a name.
const NUMERIC_FIELDS: &str = "
    Port PriorityClass.value activeDeadlineSeconds averageUtilization backoffLimit backoffLimitPerIndex
    borrowingLimitPercent completions containerPort count defaultMode defaultUser deletionGracePeriodSeconds
    deprecatedCount endPort errorCode expirationSeconds failedJobsHistoryLimit failureThreshold fsGroup generation gid
    groupPriorityMinimum grpc.port handSize healthCheckNodePort hostPort httpGet.port initialDelaySeconds int ints
    items.mode leaseDurationSeconds leaseTransitions lendablePercent lun matchingPrecedence maxExpirationSeconds
    maxFailedIndexes maxItems maxLength maxProperties maxReplicas maxSkew maxSurge maxUnavailable maximum minAvailable
    minCount minDomains minGroupCount minItems minLength minProperties minReadySeconds minReplicas minimum multipleOf
    nodeAllocatableUpdatePeriodSeconds nodePort nominalConcurrencyShares number parallelism partition periodSeconds
    policies.value ports.port priority progressDeadlineSeconds queueLengthLimit queues remainingItemCount replicas
    resourceSliceCount revisionHistoryLimit runAsGroup runAsUser seconds service.port sizeBytes
    stabilizationWindowSeconds start startingDeadlineSeconds succeededCount successThreshold
    successfulJobsHistoryLimit supplementalGroups targetCPUUtilizationPercentage targetPort tcpSocket.port
    terminationGracePeriodSeconds timeoutSeconds tolerationSeconds ttlSecondsAfterFinished versionPriority weight";
/// Fields whose keys the user chooses.
const FREE_FORM_FIELDS: &str = "
    allocatable allocatedResourceStatuses allocatedResources annotations attachmentMetadata attestations attributes
    binaryData capacity consumedCapacity counters data default defaultRequest dependencies deprecatedTopology
    disruptedPods enum example extra fieldsV1 hard labels limits matchLabels max maxLimitRequestRatio min
    nodeAllocatableResourceMappings nodeAllocatableResources nodeSelector options overhead parameters podFixed
    requests resources selector stringData unverifiedUserAnnotations used userAnnotations volumeAttributes";
/// The string fields whose values may look like numbers or booleans.
const STRING_FIELDS: &str = "
    args claimName command containerName expression externalName generateName holderIdentity host hostname hostnames
    hosts image ingressClassName key message mountPath name namespace nodeName note path prefix priorityClassName
    reason resourceNames resourceVersion runtimeClassName schedulerName secretName serviceAccount serviceAccountName
    serviceName storageClassName subPath subPathExpr subdomain topologyKey value values version volumeName workingDir";
/// The fields that map arbitrary keys to strings.
const STRING_MAPS: &str = "
    ConfigMap.binaryData ConfigMap.data Secret.data Secret.stringData StorageClass.parameters annotations labels
    matchLabels nodeSelector selector volumeAttributes";
/// The fields above that custom resources and patches take over from the built-in kinds, by the end of their path.
/// `^` is the root of the object, and `[]` is an item of a list.
const SHARED_PATHS: &str = "
    ^.metadata.annotations ^.metadata.generateName ^.metadata.labels ^.metadata.name ^.metadata.namespace
    .containers[].args[] .containers[].command[] .containers[].image .containers[].ports[].containerPort .env[].value
    .matchLabels .template.metadata.annotations .template.metadata.labels Probe.httpGet.port Probe.tcpSocket.port";
/// Shared with the patch of a Service only.
const SERVICE_TARGET_PORT: &str = "^.spec.ports[].targetPort";

/// Returns whether `node` is an object with its own `apiVersion` and `kind`, rather than a reference to one.
pub fn is_manifest(node: &Value) -> bool {
    node["apiVersion"].is_string()
        && node["kind"].is_string()
        && node.get("metadata").or(node.get("spec")).is_some()
}

/// Returns the field at `path`, if its type is known. `document` is a manifest or a patch, or contains manifests.
pub fn find(document: &Value, path: &[String]) -> Option<Field> {
    // The kind of the innermost manifest, and the keys below it.
    let mut names = Vec::new();
    // The path below that manifest in the syntax of `SHARED_PATHS`, with and without its last element.
    let mut full_path = "^".to_owned();
    let mut parent_path = String::new();
    let mut api_version = None;
    let mut node = document;
    for key in path {
        if is_manifest(node) {
            names = vec![node["kind"].as_str()?];
            "^".clone_into(&mut full_path);
            api_version = node["apiVersion"].as_str();
        }
        parent_path.clone_from(&full_path);
        if let Value::Array(items) = node {
            full_path.push_str("[]");
            node = items.get(key.parse::<usize>().ok()?)?;
        } else {
            full_path.extend([".", key.as_str()]);
            names.push(key.as_str());
            node = &node[key];
        }
    }
    // Variables are not substituted in the schemas of a CRD.
    if names.starts_with(&["CustomResourceDefinition", "spec", "versions"]) {
        return None;
    }
    // A document without an `apiVersion` is a patch.
    let is_known = |path: &str| {
        api_version.is_some_and(is_builtin)
            || api_version.is_none() && path == SERVICE_TARGET_PORT
            || SHARED_PATHS
                .split_ascii_whitespace()
                .any(|shared| path.ends_with(shared))
    };
    let (_, parents) = names.split_last()?;
    let field_type = if is_string_map(parents) && is_known(&parent_path) {
        FieldType::String
    } else if is_known(&full_path) {
        builtin_field_type(&names)?
    } else {
        return None;
    };
    Some(Field {
        field_type,
        is_in_manifest: true,
    })
}

/// Like [`find`], for `path` in a `value` that is stored at a JSON pointer, given as its `tokens`. `manifest` has the
/// `apiVersion` and `kind` of the object, if they are known.
pub fn find_below_pointer(
    manifest: &Value,
    tokens: &[&str],
    value: &Value,
    path: &[String],
) -> Option<Field> {
    // Wrap `value` in its parents, from the inside out, to get a manifest that `find` can search.
    let mut document = value.clone();
    let mut full_path = path.to_vec();
    let mut remaining = tokens;
    while let [parents @ .., token] = remaining {
        let is_position = *token == "-" || token.starts_with('[') || token.parse::<usize>().is_ok();
        let is_in_map = parents
            .last()
            .is_some_and(|parent| has_word(FREE_FORM_FIELDS, parent));
        let (key, parent) = if is_position && !is_in_map {
            ("0", json!([document]))
        } else {
            (*token, Value::from_iter([(*token, document)]))
        };
        full_path.insert(0, key.to_owned());
        document = parent;
        remaining = parents;
    }
    let object = document.as_object_mut()?;
    // `is_manifest` requires the key.
    object.entry("metadata").or_insert(Value::Null);
    for key in ["apiVersion", "kind"] {
        object.insert(key.to_owned(), manifest[key].clone());
    }
    find(&document, &full_path)
}

/// Below a free-form field, such as the `data` of a ControllerRevision, a name does not determine a type.
fn is_string_map(names: &[&str]) -> bool {
    let mut parents = names.iter().rev().skip(1);
    is_listed(STRING_MAPS, names)
        && !parents.any(|name| *name != "selector" && has_word(FREE_FORM_FIELDS, name))
}

/// Returns the type of a field of a built-in kind. `names` has the kind and the keys that lead to the field.
pub fn builtin_field_type(names: &[&str]) -> Option<FieldType> {
    let (_, parents) = names.split_last()?;
    if parents.iter().any(|name| has_word(FREE_FORM_FIELDS, name)) {
        return None;
    }
    [
        (NUMERIC_FIELDS, FieldType::Number),
        (BOOLEAN_FIELDS, FieldType::Boolean),
        (STRING_FIELDS, FieldType::String),
    ]
    .into_iter()
    .find_map(|(fields, field_type)| is_listed(fields, names).then_some(field_type))
}

/// Returns whether `api_version` belongs to Kubernetes itself.
pub fn is_builtin(api_version: &str) -> bool {
    match api_version.split_once('/') {
        None => api_version == "v1",
        Some(("apps" | "autoscaling" | "batch" | "policy", _)) => true,
        Some((group, _)) => group
            .strip_suffix(".k8s.io")
            .is_some_and(|name| has_word(GROUPS, name)),
    }
}

/// Returns whether `fields` has the last of `names`, alone or qualified with its parent.
fn is_listed(fields: &str, names: &[&str]) -> bool {
    match names {
        [.., parent, name] => {
            has_word(fields, name) || has_word(fields, &format!("{parent}.{name}"))
        }
        _ => names.iter().any(|name| has_word(fields, name)),
    }
}

fn has_word(words: &str, name: &str) -> bool {
    words.split_ascii_whitespace().any(|word| word == name)
}
