//! Warnings, reported before the run, about settings in the file that kperf-host does not support.

use std::collections::BTreeSet;

use kperf_sdk::Failure;
use serde_json::{Map, Value};
use workload::invalid;

use crate::{
    file::{File, PprofTarget},
    measure,
};

/// Keys that have no effect: `--output` determines where the results are written, and the host cleans up.
const WITHOUT_EFFECT: &[&str] = &[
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

/// Keys of earlier kube-burner versions, each with its replacement.
const FORMER: &[(&str, &str)] = &[
    ("churn", "churnConfig"),
    ("churnCycles", "churnConfig.cycles"),
    ("churnDuration", "churnConfig.duration"),
    ("churnPercent", "churnConfig.percent"),
    ("churnDelay", "churnConfig.delay"),
    ("churnDeletionStrategy", "global.deletionStrategy"),
    ("beforeCleanup", "a hook with `when: beforeCleanup`"),
];

impl File {
    /// Returns a warning for each unsupported measurement. Each warning starts with the measurement's name.
    pub fn not_measured(&self) -> BTreeSet<String> {
        let of_jobs = self.jobs.iter().flat_map(|job| &job.measurements);
        let all = self.global.measurements.iter().chain(of_jobs);
        all.filter_map(|measurement| {
            let limits = match measurement.thresholds.len() {
                0 => "",
                _ => ", so its thresholds will fail",
            };
            let name = &measurement.name;
            match measure::conditions(name) {
                None if name == "pprof" => {
                    let mut targets = measurement.pprof_targets.iter();
                    targets.any(PprofTarget::has_certificate).then(|| {
                        format!("{name} skips targets that need a client certificate: private keys are not copied into pods")
                    })
                }
                None => Some(format!("{name} is not supported{limits}")),
                Some(_) => None,
            }
        })
        .collect()
    }

    /// Returns warnings about all other differences from kube-burner's behaviour.
    pub fn left_out(&self) -> Vec<String> {
        let is_on = |key: &str| self.global.rest.get(key) == Some(&Value::Bool(true));
        // kube-burner runs these hooks after its own cleanup. Here, the host cleans up after the benchmark has ended.
        let after_all = self.jobs.iter().filter(|job| !job.gc && is_on("gcMetrics"));
        let hooks = after_all.flat_map(|job| &job.hooks);
        let hooks = hooks.filter(|hook| hook.when == "afterCleanup");
        let hooks = hooks.map(|hook| {
            let command = hook.cmd.join(" ");
            format!("hook `{command}` will not run: afterCleanup requires a job with gc")
        });
        // Without a propagation policy, API servers orphan the pods of these two kinds.
        let deleting = self.jobs.iter().filter(|job| job.job_type == "delete");
        let kinds = deleting
            .flat_map(|job| &job.objects)
            .map(|object| &*object.kind);
        let owners = kinds.filter(|kind| matches!(*kind, "Job" | "ReplicationController"));
        let owners = BTreeSet::from_iter(owners).into_iter().map(|kind| {
            format!("deleting a {kind} also deletes its pods, whereas kube-burner orphans them")
        });
        hooks.chain(owners).collect()
    }

    /// Returns the keys that this crate's types do not declare, grouped by path prefix, such as `jobs[0].`.
    fn other_keys(&self) -> Vec<(String, &Map<String, Value>)> {
        let mut keys = vec![
            (String::new(), &self.rest),
            ("global.".to_owned(), &self.global.rest),
        ];
        let mut measured = vec![("global.".to_owned(), &self.global.measurements)];
        for (at, job) in self.jobs.iter().enumerate() {
            let place = format!("jobs[{at}].");
            let objects = job.objects.iter().enumerate();
            keys.extend(
                objects.map(|(at, object)| (format!("{place}objects[{at}]."), &object.rest)),
            );
            keys.push((place.clone(), &job.rest));
            measured.push((place, &job.measurements));
        }
        for (place, measurements) in measured {
            let all = measurements.iter().enumerate();
            keys.extend(all.map(|(at, one)| (format!("{place}measurements[{at}]."), &one.rest)));
        }
        let endpoints = self.metrics_endpoints.iter().flatten().enumerate();
        keys.extend(endpoints.map(|(at, one)| (format!("metricsEndpoints[{at}]."), &one.rest)));
        keys
    }

    /// Rejects keys that kube-burner does not have, because a misspelt key would be silently ignored.
    pub(crate) fn check_keys(&self) -> Result<(), Failure> {
        for (place, rest) in self.other_keys() {
            // Earlier kube-burner versions read the other churn keys only if `churn` was true.
            let has_no_churn = rest.get("churn") == Some(&Value::Bool(false));
            for key in rest.keys() {
                let is_known =
                    WITHOUT_EFFECT.contains(&&**key) || has_no_churn && key.starts_with("churn");
                if is_known {
                    continue;
                }
                let message = match FORMER.iter().find(|(former, _)| former == key) {
                    Some((_, today)) => {
                        format!("this key was removed from kube-burner; use {today} instead")
                    }
                    None => "unknown key".to_owned(),
                };
                return Err(invalid(format!("{place}{key}"), message));
            }
        }
        Ok(())
    }
}
