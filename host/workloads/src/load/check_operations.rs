//! The operations of `check` that the host treats specially, by their names in the embedded profile.

pub const LIFECYCLE: &str = "lifecycle";
pub const POD_ADMISSION: &str = "pod admission";
pub const WATCH: &str = "watch";
/// Kubernetes publishes its CA certificate in every namespace.
pub const ROOT_CA_CONFIG_MAP: &str = "kube-root-ca.crt";

/// Returns the path that a read uses if the check has no objects of its own, or `None` for any other operation.
pub fn read_only_path(operation: &str, namespace: &str) -> Option<String> {
    let collection = format!("/api/v1/namespaces/{namespace}/configmaps");
    match operation {
        "get" => Some(format!("{collection}/{ROOT_CA_CONFIG_MAP}")),
        "list" => Some(format!("{collection}?limit=1")),
        _ => None,
    }
}

pub fn describe_skipped_writes(reason: &str) -> String {
    format!(
        "skipped create, patch, delete and watch delivery: {reason}; the reads use one existing ConfigMap; \
         for a complete check, select another namespace with --namespace"
    )
}
