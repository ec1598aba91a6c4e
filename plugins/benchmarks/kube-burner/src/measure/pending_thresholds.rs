//! Announces thresholds to the host, which lists them as not evaluated if the run ends early.

use kperf_sdk::benchmark::run;

use super::{MEASUREMENTS, merge_measurements};
use crate::config_file::{ConfigFile, Job};

/// Announces the thresholds of all jobs.
pub(crate) fn announce_all(file: &ConfigFile) {
    let mut continues_measurements = false;
    for job in &file.jobs {
        if !continues_measurements {
            announce(file, job);
        }
        continues_measurements = job.metrics_aggregate;
    }
}

/// Announces each measurement of the job that has thresholds, and returns the subjects.
pub(super) fn announce(file: &ConfigFile, job: &Job) -> Vec<String> {
    let applies = |name: &str| {
        let mut definitions = MEASUREMENTS.iter().filter(|other| other.name == name);
        definitions.clone().next().is_none()
            || definitions.any(|definition| definition.applies_to(job))
    };
    let subjects: Vec<String> = merge_measurements(&file.global.measurements, &job.measurements)
        .iter()
        .filter(|measurement| !measurement.thresholds.is_empty() && applies(&measurement.name))
        .map(|measurement| format!("{}: {}", job.name, measurement.name))
        .collect();
    for subject in &subjects {
        run::announce_threshold(subject);
    }
    subjects
}
