//! Reads the boolean and numeric fields of inline Kubernetes manifests as kubectl does.
//!
//! Input files are YAML 1.2, in which `yes` and `0400` are strings. kubectl reads them as `true` and 256. Only fields of
//! built-in kinds that cannot be strings are converted. The names come from the API types of Kubernetes 1.33 to 1.37. A
//! field that is missing here stays a string, which the API server rejects.

use yaml::{Content, Entry, Node, Rules, ScalarValue};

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
const NUMERIC_FIELDS: &str = "
    Port PriorityClass.value activeDeadlineSeconds averageUtilization backoffLimit backoffLimitPerIndex
    borrowingLimitPercent completions containerPort count defaultMode defaultUser deletionGracePeriodSeconds
    deprecatedCount endPort errorCode expirationSeconds failedJobsHistoryLimit failureThreshold fsGroup generation gid
    groupPriorityMinimum grpc.port handSize healthCheckNodePort hostPort initialDelaySeconds int ints items.mode
    leaseDurationSeconds leaseTransitions lendablePercent lun matchingPrecedence maxExpirationSeconds maxFailedIndexes
    maxItems maxLength maxProperties maxReplicas maxSkew maximum minCount minDomains minGroupCount minItems minLength
    minProperties minReadySeconds minReplicas minimum multipleOf nodeAllocatableUpdatePeriodSeconds nodePort
    nominalConcurrencyShares number parallelism partition periodSeconds policies.value ports.port priority
    progressDeadlineSeconds queueLengthLimit queues remainingItemCount replicas resourceSliceCount
    revisionHistoryLimit runAsGroup runAsUser seconds service.port sizeBytes stabilizationWindowSeconds start
    startingDeadlineSeconds succeededCount successThreshold successfulJobsHistoryLimit supplementalGroups
    targetCPUUtilizationPercentage terminationGracePeriodSeconds timeoutSeconds tolerationSeconds
    ttlSecondsAfterFinished versionPriority weight";
/// Fields whose keys the user chooses.
const FREE_FORM_FIELDS: &str = "
    allocatable allocatedResourceStatuses allocatedResources annotations attachmentMetadata attestations attributes
    binaryData capacity consumedCapacity counters data default defaultRequest dependencies deprecatedTopology
    disruptedPods enum example extra fieldsV1 hard labels limits matchLabels max maxLimitRequestRatio min
    nodeAllocatableResourceMappings nodeAllocatableResources nodeSelector options overhead parameters podFixed
    requests resources selector stringData unverifiedUserAnnotations used userAnnotations volumeAttributes";

/// Converts the fields of all manifests at or below `node`.
pub(super) fn resolve_typed_fields(node: &mut Node) {
    if let Some(api_version) = text_field(node, "apiVersion")
        && let Some(kind) = text_field(node, "kind").map(str::to_owned)
        && node.entry("metadata").or(node.entry("spec")).is_some()
        && !kind.ends_with("List")
    {
        if is_builtin(api_version) {
            resolve_field(node, "", &kind);
        }
        return;
    }
    match &mut node.content {
        Content::Scalar(_) => {}
        Content::List(items) => items.iter_mut().for_each(resolve_typed_fields),
        Content::Map(entries) => {
            for entry in entries {
                resolve_typed_fields(&mut entry.value);
            }
        }
    }
}

fn resolve_field(node: &mut Node, parent: &str, name: &str) {
    match &mut node.content {
        Content::Scalar(scalar) => {
            let (value, fields) = match scalar.resolve_with(Rules::Kubernetes) {
                Some(value) if value == scalar.resolved => return,
                Some(value @ ScalarValue::Bool(_)) => (value, BOOLEAN_FIELDS),
                Some(value @ ScalarValue::Number(_)) => (value, NUMERIC_FIELDS),
                _ => return,
            };
            if has_word(fields, name) || has_word(fields, &format!("{parent}.{name}")) {
                scalar.resolved = value;
            }
        }
        Content::List(items) => {
            for item in items {
                resolve_field(item, parent, name);
            }
        }
        Content::Map(_) if has_word(FREE_FORM_FIELDS, name) => {}
        Content::Map(entries) => {
            for Entry { key, value, .. } in entries {
                resolve_field(value, name, key);
            }
        }
    }
}

fn is_builtin(api_version: &str) -> bool {
    match api_version.split_once('/') {
        None => api_version == "v1",
        Some(("apps" | "autoscaling" | "batch" | "policy", _)) => true,
        Some((group, _)) => group
            .strip_suffix(".k8s.io")
            .is_some_and(|name| has_word(GROUPS, name)),
    }
}

fn text_field<'a>(node: &'a Node, key: &str) -> Option<&'a str> {
    match &node.entry(key)?.value.content {
        Content::Scalar(scalar) => Some(&scalar.text),
        _ => None,
    }
}

fn has_word(words: &str, name: &str) -> bool {
    words.split_ascii_whitespace().any(|word| word == name)
}
