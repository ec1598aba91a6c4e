//! The types of the fields of Kubernetes manifests. The names come from the API types of Kubernetes 1.33 to 1.37.

use serde_json::Value;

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
    args command generateName image key name path secretName subPath value values";
/// The fields that map arbitrary keys to strings.
const STRING_MAPS: &str = "
    StorageClass.parameters annotations binaryData data labels matchLabels nodeSelector selector stringData
    volumeAttributes";
/// The fields above that custom resources and patches take over from the built-in kinds.
const SHARED_FIELDS: &str = "
    containers.args containers.command containers.image env.value httpGet.port matchLabels metadata.annotations
    metadata.labels metadata.name ports.containerPort ports.targetPort tcpSocket.port";

/// Returns the field at `path`, if its type is known. `document` is a manifest or a patch, or contains manifests.
pub fn find(document: &Value, path: &[String]) -> Option<Field> {
    // The kind of the innermost manifest, and the keys below it.
    let mut names = Vec::new();
    let mut has_builtin_kind = false;
    let mut node = document;
    for key in path {
        if let Value::Array(items) = node {
            node = items.get(key.parse::<usize>().ok()?)?;
            continue;
        }
        if let (Some(api_version), Some(kind)) =
            (node["apiVersion"].as_str(), node["kind"].as_str())
            && node.get("metadata").or(node.get("spec")).is_some()
        {
            names = vec![kind];
            has_builtin_kind = is_builtin(api_version);
        }
        names.push(key.as_str());
        node = &node[key];
    }
    // Variables are not substituted in the schemas of a CRD.
    if names.starts_with(&["CustomResourceDefinition", "spec", "versions"]) {
        return None;
    }
    let (_, parents) = names.split_last()?;
    let is_known = |names: &[&str]| has_builtin_kind || is_listed(SHARED_FIELDS, names);
    let field_type = if is_listed(STRING_MAPS, parents) && is_known(parents) {
        FieldType::String
    } else if is_known(&names) {
        builtin_field_type(&names)?
    } else {
        return None;
    };
    Some(Field {
        field_type,
        is_in_manifest: true,
    })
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
