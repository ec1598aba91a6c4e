//! Identifies a resolved plan by the settings that take effect, so that an experiment can compare its variants.
//!
//! Descriptions, labels and the values of variables as such are left out, because they only appear in the report.

use std::io;

use kperf_cluster::api::chunked_payload::sha256;
use kperf_input::{file_types::file_types, plugins::shorthands, request_config};
use kperf_run::job::Job;
use kperf_workloads::{benchmark::Benchmark, load::phases::PreparedPhase};
use serde_json::Value;

use super::search;

/// The JSON pointer to a whole configuration.
const TOP_LEVEL: &str = "";

pub(super) struct Digest {
    parts: Vec<String>,
    /// Differs for each plan, and occurs wherever `$run` or `$namespace` was substituted, so `finish` masks it.
    run_id: Option<String>,
}

impl Digest {
    pub(super) fn new(job: &Job) -> Self {
        let settings = (
            &job.access,
            &job.load,
            &job.observe,
            &job.thresholds,
            job.deletes_load_objects,
            job.target.control_plane().map(|choice| &choice.spec),
        );
        Self {
            parts: vec![format!("{settings:?}"), job.setup.canonical_form()],
            run_id: job.setup.run_id().map(str::to_owned),
        }
    }

    pub(super) fn add_load(&mut self, phases: &[PreparedPhase]) {
        for phase in phases {
            let connections = (phase.own_connections, phase.has_auto_conns);
            self.parts
                .push(format!("{:?}", (&phase.config, phase.warm_up, connections)));
            for entry in &phase.generators {
                let options = (entry.shares, &entry.user, &entry.name, &entry.expect);
                let mut config = entry.config.clone();
                if shorthands::is_plugin(&entry.plugin, shorthands::REQUEST) {
                    request_config::remove_unused_variables(&mut config, &|path| {
                        io::read_to_string(entry.files.open(path).ok()?).ok()
                    });
                }
                self.parts
                    .push(format!("{} {config} {options:?}", entry.plugin.sha256()));
            }
        }
    }

    /// `rendered` identifies the templates that the plugin has rendered. If it exists, the variables of the templates are left
    /// out, because `rendered` already reflects those that have an effect.
    pub(super) fn add_benchmark(&mut self, benchmark: &Benchmark, rendered: Option<Value>) {
        let (manifest, mut config) = (benchmark.plugin.manifest(), benchmark.config.clone());
        if let Some(rendered) = rendered {
            self.parts.push(rendered.to_string());
            for file_type in file_types(manifest).unwrap_or_default() {
                let environment = file_type
                    .environment
                    .as_ref()
                    .map(|declared| &*declared.into);
                let keys = Vec::from_iter(
                    file_type
                        .variables
                        .as_deref()
                        .into_iter()
                        .chain(environment),
                );
                remove_keys(&mut config, TOP_LEVEL, &keys);
            }
        }
        for (pointer, keys) in search::replaced_keys(benchmark) {
            remove_keys(&mut config, pointer, keys);
        }
        let files = benchmark.files.for_host();
        request_config::for_each("", &mut config, &mut |_, request| {
            request_config::remove_unused_variables(request, &|path| files.read(path).ok());
        });
        self.parts.push(config.to_string());
    }

    pub(super) fn finish(self) -> String {
        let mut text = self.parts.join("\n");
        if let Some(id) = &self.run_id {
            text = text.replace(id, "$run");
        }
        sha256(text.as_bytes())
    }
}

fn remove_keys(config: &mut Value, pointer: &str, keys: &[&str]) {
    if let Some(Value::Object(entries)) = config.pointer_mut(pointer) {
        entries.retain(|key, _| !keys.contains(&key.as_str()));
    }
}
