//! Compares the grants that a run needed with those that the plugin declares.

use kperf_cluster::access::{authorization_gate::MissingGrants, grant::Grant};
use kperf_runtime::PluginManifest;
use kperf_workloads::load::{declared_grants, required_grants::format_flags};
use serde_json::Value;

use super::Outcome;

const MAX_LISTED_PATHS: usize = 5;

/// `run_namespace` is the value of `$namespace` in `config`.
pub(super) fn check(
    needed: &MissingGrants,
    manifest: &PluginManifest,
    config: &Value,
    run_namespace: &str,
) -> Outcome {
    let declared = match declared_grants::resolve(manifest, config, None) {
        Ok(declared) => declared.unwrap_or_default(),
        Err(error) => return Outcome::Failed(format!("{error:#}")),
    };
    let wanted = manifest.wanted_grants.iter();
    let wanted = wanted.filter_map(|text| text.parse().ok());
    // A needed grant names no object, and may have the scope `_run` where the declaration has the namespace's name.
    let normalise = |grant: Grant| {
        grant
            .with_resource_names([])
            .with_run_namespace(run_namespace)
    };
    let declared: Vec<Grant> = declared.into_iter().chain(wanted).map(normalise).collect();
    let is_declared = |grant: &Grant| {
        let grant = normalise(grant.clone());
        let mut requests = grant.requests();
        requests.all(|request| declared.iter().any(|declared| declared.covers(&request)))
    };
    let undeclared = needed.grants.iter().filter(|grant| !is_declared(grant));
    let undeclared: Vec<&Grant> = undeclared.collect();

    let mut parts = vec![if needed.grants.is_empty() {
        "the run needed no grants".to_owned()
    } else {
        format!("the run needed {}", format_flags(&needed.grants))
    }];
    if undeclared.is_empty() && needed.paths.is_empty() {
        return Outcome::Passed(parts.concat());
    }
    if !undeclared.is_empty() {
        parts.push(if undeclared.len() == needed.grants.len() {
            "declare these grants in `x-grants`".to_owned()
        } else {
            format!("`x-grants` does not declare {}", format_flags(undeclared))
        });
    }
    if !needed.paths.is_empty() {
        let paths = needed.paths.iter().take(MAX_LISTED_PATHS);
        let paths: Vec<&str> = paths.map(String::as_str).collect();
        parts.push(format!("no grant can allow {}", paths.join(", ")));
    }
    Outcome::Warning(parts.join("; "))
}
