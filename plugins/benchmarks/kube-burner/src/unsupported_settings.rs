//! Settings in the file that kperf-host does not support, or that the user skips. They are reported before the run.

use std::collections::BTreeSet;

use kperf_sdk::Failure;
use serde_json::{Map, Value};
use workload::invalid;

use crate::{
    config::Config,
    config_file::{ConfigFile, PprofTarget},
    measure,
};

/// Keys that have no effect: `--output` determines where the results are written, and the host cleans up.
const IGNORED_KEYS: &[&str] = &[
    "indexerConfig",
    "gc",
    "gcMetrics",
    "timeout",
    "requestTimeout",
    "cleanup",
    "uuid",
    "runid",
    // Keys of `metricsEndpoints`. `--prometheus` configures the connection to Prometheus.
    "indexer",
    "skipTLSVerify",
    "token",
    "username",
    "password",
    "alias",
    // Keys of earlier versions of kube-burner.
    "indexers",
    "writeToFile",
    "metricsDirectory",
    "gcTimeout",
    "namespaced",
    // Keys of measurements.
    "pprofDirectory",
    "quantilesIndexer",
    "timeseriesIndexer",
];

/// Keys that change neither the load nor the result, by name or by path, each with what applies instead.
const NOTED_KEYS: &[(&str, &str)] = &[
    ("global.name", "--label names a run"),
    ("tokenFile", "use --prometheus-token-file"),
    (
        "pprofStageCollection",
        "profiles are collected at the start and the end of a job, and at each `pprofInterval`",
    ),
];

fn noted_key_reason(prefix: &str, key: &str) -> Option<&'static str> {
    let path = format!("{prefix}{key}");
    let mut noted = NOTED_KEYS.iter();
    let (_, reason) = noted.find(|(name, _)| *name == key || *name == path)?;
    Some(reason)
}

/// Keys of earlier kube-burner versions, each with its replacement.
const REMOVED_KEYS: &[(&str, &str)] = &[
    ("churn", "churnConfig"),
    ("churnCycles", "churnConfig.cycles"),
    ("churnDuration", "churnConfig.duration"),
    ("churnPercent", "churnConfig.percent"),
    ("churnDelay", "churnConfig.delay"),
    ("churnDeletionStrategy", "global.deletionStrategy"),
    ("beforeCleanup", "a hook with `when: beforeCleanup`"),
];

impl ConfigFile {
    /// Removes the measurements and alert profiles that the user skips. Returns a warning for each skipped part, and adds
    /// the names that match nothing to `ignored_input`.
    pub(crate) fn remove_skipped(
        &mut self,
        config: &Config,
        ignored_input: &mut Vec<String>,
    ) -> Vec<String> {
        let mut warnings = Vec::new();
        for name in &config.skip_measurements {
            let job_lists = self.jobs.iter_mut().map(|job| &mut job.measurements);
            let mut is_found = false;
            for measurements in job_lists.chain([&mut self.global.measurements]) {
                is_found |= measurements.iter().any(|other| other.name == *name);
                measurements.retain(|other| other.name != *name);
            }
            if is_found {
                warnings.push(format!("skipMeasurements: {name} is skipped"));
            } else {
                ignored_input.push(format!("skipMeasurements: measurement `{name}` not found"));
            }
        }
        if config.skip_alerts {
            let endpoints = self.metrics_endpoints.iter_mut().flatten();
            let alerts = endpoints.flat_map(|endpoint| std::mem::take(&mut endpoint.alerts));
            let names = Vec::from_iter(alerts).join(", ");
            if !names.is_empty() {
                warnings.push(format!("skipAlerts: the alerts in {names} are skipped"));
            }
        }
        warnings
    }

    /// Returns a warning for each unsupported measurement, together with the measurement's name.
    pub fn unsupported_measurements(&self) -> BTreeSet<(String, &str)> {
        let job_measurements = self.jobs.iter().flat_map(|job| &job.measurements);
        let measurements = self.global.measurements.iter().chain(job_measurements);
        measurements.filter_map(|measurement| {
            let name = &measurement.name;
            let warning = match measure::conditions(name) {
                None if name == "pprof" => {
                    let mut targets = measurement.pprof_targets.iter();
                    targets.any(PprofTarget::has_certificate).then(|| {
                        format!("{name} skips targets that need a client certificate: private keys are not copied into pods")
                    })
                }
                None => Some(format!("{name} is not supported and is skipped")),
                Some(_) => None,
            };
            Some((warning?, name.as_str()))
        })
        .collect()
    }

    /// Returns warnings about all other differences from kube-burner's behaviour.
    pub fn compatibility_warnings(&self) -> Vec<String> {
        let has_gc_metrics = self.global.other_keys.get("gcMetrics") == Some(&Value::Bool(true));
        // With `gcMetrics`, kube-burner runs the `afterCleanup` hooks of these jobs after its own cleanup. Here, the host
        // cleans up after the benchmark has ended.
        let without_gc = self.jobs.iter().filter(|job| !job.gc && has_gc_metrics);
        let hooks = without_gc
            .flat_map(|job| &job.hooks)
            .filter(|hook| hook.when == "afterCleanup")
            .map(|hook| {
                let command = hook.cmd.join(" ");
                format!(
                    "hook `{command}` will not run: `when: afterCleanup` requires `gc: true` in the hook's job"
                )
            });
        // Without a propagation policy, API servers orphan the pods of these two kinds.
        let delete_jobs = self.jobs.iter().filter(|job| job.job_type == "delete");
        let kinds = delete_jobs
            .flat_map(|job| &job.objects)
            .map(|object| &*object.kind);
        let owners = kinds.filter(|kind| matches!(*kind, "Job" | "ReplicationController"));
        let owners = BTreeSet::from_iter(owners).into_iter().map(|kind| {
            format!("deleting a {kind} also deletes its pods in kperf-host; kube-burner leaves the pods orphaned")
        });
        hooks
            .chain(owners)
            .chain(self.indexer_warning())
            .chain(self.unused_key_warnings())
            .collect()
    }

    fn indexer_warning(&self) -> Option<String> {
        let has_indexer = self.undeclared_keys().into_iter().any(|(_, keys)| {
            ["indexer", "indexers", "indexerConfig"]
                .iter()
                .any(|key| keys.contains_key(*key))
        });
        let message = "the file's indexer has no effect; only `--output kube_burner_json=DIR/` or `=URL` writes the documents";
        has_indexer.then(|| message.to_owned())
    }

    /// kube-burner ignores these keys too.
    fn unused_key_warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for job in &self.jobs {
            let has_percent = job
                .churn_config
                .as_ref()
                .is_some_and(|churn| churn.percent > 0);
            if has_percent && job.churn().is_none() {
                warnings.push(format!(
                    "job {}: `churnConfig` has no effect without `cycles` or `duration`",
                    job.name
                ));
            }
            if job.job_type != "create" {
                continue;
            }
            for (key, is_set) in [
                (
                    "patchType",
                    job.objects
                        .iter()
                        .any(|object| !object.patch_type.is_empty()),
                ),
                (
                    "labelSelector",
                    job.objects
                        .iter()
                        .any(|object| !object.label_selector.is_empty()),
                ),
            ] {
                if is_set {
                    warnings.push(format!(
                        "job {}: `{key}` of an object has no effect in a create job",
                        job.name
                    ));
                }
            }
        }
        warnings
    }

    /// Returns a note for each key that has no effect here, and changes neither the load nor the result in kube-burner.
    pub(crate) fn notes(&self) -> BTreeSet<String> {
        let note = |key: &str, reason: &str| format!("`{key}` has no effect; {reason}");
        let mut notes = BTreeSet::new();
        for (prefix, keys) in self.undeclared_keys() {
            notes.extend(keys.keys().filter_map(|key| {
                Some(note(
                    &format!("{prefix}{key}"),
                    noted_key_reason(&prefix, key)?,
                ))
            }));
        }
        let job_hooks = self.jobs.iter().flat_map(|job| &job.hooks);
        let mut hooks = self.global.hooks.iter().chain(job_hooks);
        if hooks.any(|hook| !hook.output_file.is_empty()) {
            notes.insert(note(
                "outputFile",
                "redirect the output in the hook's command",
            ));
        }
        let mut incremental_loads = self.jobs.iter().flat_map(|job| &job.incremental_load);
        if incremental_loads.any(|load| load.scrape_metrics_per_step) {
            notes.insert(note(
                "scrapeMetricsPerStep",
                "Prometheus is queried after the last job",
            ));
        }
        notes
    }

    /// Returns the keys that this crate's types do not declare, grouped by path prefix, such as `jobs[0].`.
    fn undeclared_keys(&self) -> Vec<(String, &Map<String, Value>)> {
        let mut keys = vec![
            (String::new(), &self.other_keys),
            ("global.".to_owned(), &self.global.other_keys),
        ];
        let mut measurement_lists = vec![("global.".to_owned(), &self.global.measurements)];
        for (index, job) in self.jobs.iter().enumerate() {
            let prefix = format!("jobs[{index}].");
            let objects = job.objects.iter().enumerate();
            keys.extend(
                objects.map(|(index, object)| {
                    (format!("{prefix}objects[{index}]."), &object.other_keys)
                }),
            );
            keys.push((prefix.clone(), &job.other_keys));
            measurement_lists.push((prefix, &job.measurements));
        }
        for (prefix, measurements) in measurement_lists {
            let indexed = measurements.iter().enumerate();
            keys.extend(indexed.map(|(index, measurement)| {
                (
                    format!("{prefix}measurements[{index}]."),
                    &measurement.other_keys,
                )
            }));
        }
        let endpoints = self.metrics_endpoints.iter().flatten().enumerate();
        keys.extend(endpoints.map(|(index, endpoint)| {
            (format!("metricsEndpoints[{index}]."), &endpoint.other_keys)
        }));
        keys
    }

    /// Rejects keys that kube-burner does not have, because a misspelt key would be silently ignored.
    pub(crate) fn check_keys(&self) -> Result<(), Failure> {
        for (prefix, keys) in self.undeclared_keys() {
            // Earlier kube-burner versions read the other churn keys only if `churn` was true.
            let has_no_churn = keys.get("churn") == Some(&Value::Bool(false));
            for key in keys.keys() {
                let is_known =
                    IGNORED_KEYS.contains(&&**key) || has_no_churn && key.starts_with("churn");
                if is_known || noted_key_reason(&prefix, key).is_some() {
                    continue;
                }
                let message = match REMOVED_KEYS.iter().find(|(removed, _)| removed == key) {
                    Some((_, replacement)) => {
                        format!("this key was removed from kube-burner; use {replacement} instead")
                    }
                    None => "unknown key; kperf-host reads the keys of kube-burner 2.9".to_owned(),
                };
                return Err(invalid(format!("{prefix}{key}"), message));
            }
        }
        Ok(())
    }
}
