//! Derives the permissions that kperf's generators need from their configurations.

use kperf_cluster::access::grant::{Grant, GrantError};
use serde_json::Value;

/// Returns `None` if the plugin is not one of kperf's generators, and an error for an invalid resource or namespace
/// name.
pub(super) fn required_grant(plugin: &str, config: &Value) -> Option<Result<Grant, GrantError>> {
    let text = |key: &str| config[key].as_str().unwrap_or_default();
    let (verbs, resource) = match plugin {
        "stale_list" | "quorum_list" => ("list", text("resource")),
        // kube-apiserver authorises a watch that starts with a list as just a watch; other servers may require both
        // verbs.
        "watch_list" | "watch" => ("list,watch", text("resource")),
        "stale_get" | "quorum_get" => ("get", text("resource")),
        "put" => ("update", "configmaps"),
        "patch" => ("patch", text("resource")),
        "get_pod_log" => ("get", "pods/log"),
        "post_del" => ("create,delete", text("resource")),
        _ => return None,
    };
    let mut grant = format!("{verbs}:{resource}");
    // No server has a group named `core`. kperf sends the name as written, except for `put`, which treats it as the
    // core group.
    let group = match (plugin, text("group")) {
        ("put" | "get_pod_log", _) => "",
        (_, group) => group,
    };
    if !group.is_empty() {
        grant.push_str(&format!(".{group}"));
    }
    if !text("namespace").is_empty() {
        grant.push_str(&format!("@{}", text("namespace")));
    }
    // Requests for a single object need no permission for other objects.
    let name = match plugin {
        "stale_get" | "quorum_get" | "get_pod_log" => text("name"),
        _ => "",
    };
    Some(grant.parse().map(|grant: Grant| match name {
        "" => grant,
        name => grant.with_resource_names([name.to_owned()]),
    }))
}

#[cfg(test)]
mod tests;
