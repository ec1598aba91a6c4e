//! Identifies a resolved plan by the settings that take effect, so that an experiment can compare its variants.
//!
//! Descriptions, labels and the values of variables as such are left out, because they only appear in the report.

use std::io;

use kperf_cluster::api::chunked_payload::sha256;
use kperf_variables::used_in;
use serde_json::Value;

use crate::{
    input::file_types::file_types,
    plugins::shorthands,
    run::job::Job,
    workload::{benchmark::Benchmark, load::phases::PreparedPhase},
};

pub(super) struct Digest {
    parts: Vec<String>,
    /// Is different for each plan, and occurs wherever `$run` or `$namespace` was substituted.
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
                if entry.is_builtin && entry.plugin.manifest().name == shorthands::REQUEST {
                    remove_unused_variables(&mut config, &|path| {
                        io::read_to_string(entry.files.open(path).ok()?).ok()
                    });
                }
                self.parts
                    .push(format!("{} {config} {options:?}", entry.plugin.sha256()));
            }
        }
    }

    /// `rendered` identifies the templates that the plugin has rendered, and so replaces their variables.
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
                remove_keys(&mut config, "", &keys);
            }
        }
        // A search sets these keys for each step.
        if benchmark.is_builtin && manifest.name == shorthands::SEARCH && config["grow"].is_null() {
            remove_keys(
                &mut config,
                "/profile/specs/0",
                &["rate", "total", "duration"],
            );
            remove_keys(&mut config, "/operator", &["rate", "count"]);
        }
        let files = benchmark.files.for_host();
        for_each_request(&mut config, &|request| {
            remove_unused_variables(request, &|path| files.read(path).ok());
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

/// Visits the configurations of the `request` generator in the loads of a benchmark.
fn for_each_request(value: &mut Value, visit: &dyn Fn(&mut Value)) {
    let entries = value.get_mut("requests").and_then(Value::as_array_mut);
    for entry in entries.into_iter().flatten() {
        let pointer = if entry["plugin"] == shorthands::REQUEST {
            "/config"
        } else if entry["steps"].is_array() {
            ""
        } else {
            "/request"
        };
        if let Some(request) = entry.pointer_mut(pointer) {
            visit(request);
        }
    }
    let children: Vec<&mut Value> = match value {
        Value::Array(items) => items.iter_mut().collect(),
        Value::Object(entries) => entries.values_mut().collect(),
        _ => Vec::new(),
    };
    for child in children {
        for_each_request(child, visit);
    }
}

/// A request with a `file` receives all variables, but only those that the request or the file uses take effect.
fn remove_unused_variables(request: &mut Value, read: &dyn Fn(&str) -> Option<String>) {
    let steps = request["steps"].as_array().into_iter().flatten();
    let texts: Option<Vec<String>> = steps
        .chain([&*request])
        .filter_map(|step| step["file"].as_str())
        .map(read)
        .chain([Some(request.to_string())])
        .collect();
    if let Some(texts) = texts
        && let Some(Value::Object(variables)) = request.get_mut("variables")
    {
        let text = texts.join("\n");
        let used = used_in(&text, variables);
        // `used_in` never returns the variables of the run's scope.
        variables.retain(|name, _| {
            used.contains(name.as_str()) || matches!(name.as_str(), "namespace" | "run")
        });
    }
}
