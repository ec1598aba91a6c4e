//! Finds the input that a search replaces or does not use.

use std::path::Path;

use kperf_input::{
    profile::{CountOrAuto, Profile},
    settings::Origin,
};
use kperf_process::terminal;
use kperf_results::compare::VARIABLE_PREFIX;
use kperf_run::job::Job;
use kperf_variables::{OBJECT_VARIABLES, RUN_VARIABLES, Token, tokens};
use kperf_workloads::load::phases::PreparedPhase;
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::Value;

use crate::{Resolver, Warning};

/// The kinds without a namespace that are commonly grown. Resolving has no discovery.
const CLUSTER_SCOPED_KINDS: [&str; 5] = [
    "Node",
    "Namespace",
    "PersistentVolume",
    "ClusterRole",
    "ClusterRoleBinding",
];

impl Resolver<'_> {
    /// Warns that these numbers apply to each runner of a search, whereas `run` splits them between its runners.
    pub(super) fn warn_about_counts_per_runner(&mut self, phases: &[PreparedPhase]) {
        let (Some(runners @ 2..), spec) = (self.request.runners, &self.request.load.spec) else {
            return;
        };
        let watches = phases.iter().find_map(PreparedPhase::min_held_watches);
        for (setting, count) in [
            ("--client", spec.client.and_then(CountOrAuto::fixed)),
            ("--conns", spec.conns.and_then(CountOrAuto::fixed)),
            ("the number of held watches", watches.map(i64::from)),
        ] {
            if let Some(count) = count {
                let total = count.saturating_mul(runners.into());
                (self.warn)(Warning::General(format!(
                    "in a search, {setting} applies to each runner, so the load has {total} instead of {count}; divide the intended number by --runners"
                )));
            }
        }
    }

    /// Records that the search replaces a key, so that an override of it is reported. An experiment has its own warning
    /// about variants that do not differ.
    pub(super) fn record_searched_key(&self, job: &mut Job, key: &str) {
        if !self.request.is_in_experiment {
            let search = Origin::Other("the search".to_owned());
            job.settings.record_change(search, key);
        }
    }

    /// Prints a note instead of a warning, because most kperf profiles set `client` and `conns`.
    pub(super) fn print_minimum_counts(&self, profile: &Profile) {
        let (flags, Some(spec)) = (&self.request.load.spec, profile.specs.first()) else {
            return;
        };
        for (key, written, flag) in [
            ("client", spec.client, flags.client),
            ("conns", spec.conns, flags.conns),
        ] {
            if let (Some(CountOrAuto::Fixed(count @ 1..)), None) = (written, flag) {
                let message = format!(
                    "search: `{key}: {count}` is only a minimum, because each step adds what its rate needs; for a fixed number, use --{key} {count}"
                );
                // An experiment resolves each variant several times.
                if self.request.invocation.warnings.register(&message) {
                    terminal::print_message(message);
                }
            }
        }
    }

    /// Warns if the load requests the kind that `--grow` creates, but only in other namespaces.
    pub(super) fn warn_about_unseen_copies(&mut self, profile: &Profile, manifest: &Value) {
        let kind = manifest["kind"].as_str().unwrap_or_default();
        let entries = profile.specs.iter().flat_map(|spec| &spec.entries);
        let are_namespaced = Vec::from_iter(
            entries.filter_map(|entry| is_namespaced_request(entry.config.as_ref()?, kind)),
        );
        let misses_copies = !are_namespaced.is_empty() && !are_namespaced.contains(&false);
        if misses_copies
            && self.request.namespace.is_none()
            && !CLUSTER_SCOPED_KINDS.contains(&kind)
        {
            let message = "--grow creates namespaced objects in a namespace of its own, so requests to another namespace do not see them; \
                           to measure their effect on a list, list all namespaces";
            (self.warn)(Warning::General(message.to_owned()));
        }
    }

    /// Checks a manifest of which the search creates copies in its own namespace.
    pub(super) fn check_copied_manifest(&mut self, path: &Path, manifest: &Value, job: &Job) {
        let path = path.display();
        if manifest["metadata"]["namespace"].is_string() {
            (self.warn)(Warning::Ignored(format!(
                "{path}: `metadata.namespace` has no effect, because a search creates the copies in its own namespace or that of --namespace; remove the key"
            )));
        }
        let is_variable = |name: &str| {
            let mut facts = job.variable_facts.iter();
            RUN_VARIABLES.contains(&name)
                || OBJECT_VARIABLES.contains(&name)
                || facts.any(|(fact, _)| fact.strip_prefix(VARIABLE_PREFIX) == Some(name))
        };
        // The search replaces these values.
        let mut sent = manifest.clone();
        if let Some(metadata) = sent.get_mut("metadata").and_then(Value::as_object_mut) {
            metadata.retain(|key, _| key != "name" && key != "namespace");
        }
        remove_scripts(&mut sent);
        let text = sent.to_string();
        let variable = tokens(&text, |_| false)
            .into_iter()
            .find_map(|token| match token {
                Token::Variable(reference) => is_variable(reference.name).then_some(reference.name),
                Token::Text(_) => None,
            });
        if let Some(name) = variable {
            (self.warn)(Warning::General(format!(
                "{path}: `${name}` is sent as literal text, because a search substitutes no variables in this manifest; write the value instead"
            )));
        }
    }
}

/// The script of a container has its own variables.
fn remove_scripts(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(remove_scripts),
        Value::Object(entries) => {
            entries.retain(|key, _| key != "command" && key != "args");
            entries.values_mut().for_each(remove_scripts);
        }
        _ => {}
    }
}

/// Returns whether a request is limited to one namespace, or `None` if it is not for this kind.
fn is_namespaced_request(config: &Value, kind: &str) -> Option<bool> {
    if let Some(steps) = config["steps"].as_array() {
        let scopes = steps
            .iter()
            .filter_map(|step| is_namespaced_request(step, kind));
        // `false` is the minimum: a workflow is not limited if any of its steps is not.
        return scopes.min();
    }
    let plural = ApiResource::from_gvk(&GroupVersionKind::gvk("", "", kind)).plural;
    let path = config["path"]
        .as_str()
        .and_then(|path| path.split('?').next());
    let segments = Vec::from_iter(path.unwrap_or_default().split('/'));
    if segments.contains(&plural.as_str()) {
        return Some(segments.contains(&"namespaces") && plural != "namespaces");
    }
    let has_namespace = config["namespace"]
        .as_str()
        .is_some_and(|name| !name.is_empty());
    let has_manifest = config["manifest"]["kind"] == kind;
    (config["resource"] == plural || config["kind"] == kind || has_manifest)
        .then_some(has_namespace || has_manifest)
}
