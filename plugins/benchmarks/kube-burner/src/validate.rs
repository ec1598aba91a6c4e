//! Rejects configurations that kube-burner rejects, and those that would not behave as written.

use kperf_sdk::Failure;
use workload::invalid;

use crate::{
    config_file::{ConfigFile, GLOBAL_HOOK_STAGES, HOOK_STAGES, Hook, Job, Object, Threshold},
    kubevirt, measure, readiness_wait, standalone_measurement,
};

/// The limit on the iterations of a job, and on the replicas of an object. The plugin keeps lists of iterations in memory.
const MAX_COUNT: u64 = 1_000_000;
/// Media types of patches.
const PATCH_TYPES: [&str; 4] = [
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
    "application/apply-patch+yaml",
];

pub(crate) fn check_file(file: &ConfigFile) -> Result<(), Failure> {
    file.check_keys()?;
    standalone_measurement::check(file)?;
    check_hooks("global", &file.global.hooks, &GLOBAL_HOOK_STAGES)?;
    for (index, job) in file.jobs.iter().enumerate() {
        let path = format!("jobs[{index}]");
        let mut earlier_jobs = file.jobs.iter().take(index);
        if earlier_jobs.any(|other| other.name == job.name) {
            let message = format!("duplicate job name {:?}", job.name);
            return Err(invalid(format!("{path}.name"), message));
        }
        if job.gc && file.global.wait_when_finished {
            let message = "cannot be combined with global.waitWhenFinished";
            return Err(invalid(format!("{path}.gc"), message));
        }
        check_job(&path, job)?;
        for (object_index, object) in job.objects.iter().enumerate() {
            check_object(&format!("{path}.objects[{object_index}]"), job, object)?;
        }
    }
    let job_measurements = file.jobs.iter().flat_map(|job| &job.measurements);
    for measurement in file.global.measurements.iter().chain(job_measurements) {
        if !measurement.baseline_phase.is_empty() {
            let path = format!("measurements.{}.baselinePhase", measurement.name);
            check_one_of(path, &measurement.baseline_phase, &["vmiPending"])?;
        }
        for threshold in &measurement.thresholds {
            check_threshold(&measurement.name, threshold)?;
        }
    }
    Ok(())
}

fn check_one_of(path: String, value: &str, allowed: &[&str]) -> Result<(), Failure> {
    if allowed.contains(&value) {
        return Ok(());
    }
    let message = format!(
        "invalid value {value:?}: expected one of {}",
        allowed.join(", ")
    );
    Err(invalid(path, message))
}

fn check_count(path: String, count: u64) -> Result<(), Failure> {
    if count <= MAX_COUNT {
        return Ok(());
    }
    let message = format!("{count} exceeds the limit of {MAX_COUNT}; split the job");
    Err(invalid(path, message))
}

fn check_job(path: &str, job: &Job) -> Result<(), Failure> {
    let types = ["create", "delete", "patch", "read", "kubevirt"];
    let modes = ["", "parallel", "sequential"];
    let closing_points = ["afterJob", "afterJobPause", "afterMeasurements"];
    check_one_of(format!("{path}.jobType"), &job.job_type, &types)?;
    check_one_of(format!("{path}.executionMode"), &job.execution_mode, &modes)?;
    check_one_of(
        format!("{path}.metricsClosing"),
        &job.metrics_closing,
        &closing_points,
    )?;
    if job.job_iterations == 0 && matches!(&*job.job_type, "create" | "read") {
        return Err(invalid(
            format!("{path}.jobIterations"),
            "must be greater than 0",
        ));
    }
    check_count(format!("{path}.jobIterations"), job.job_iterations)?;
    check_count(format!("{path}.incrementalLoad"), job.max_iterations())?;
    if !job.qps.is_finite() {
        return Err(invalid(format!("{path}.qps"), "must be a finite number"));
    }
    if let Some(churn) = job.churn() {
        let modes = ["namespaces", "objects"];
        check_one_of(format!("{path}.churnConfig.mode"), &churn.mode, &modes)?;
    }
    check_hooks(path, &job.hooks, &HOOK_STAGES)
}

fn check_hooks(path: &str, hooks: &[Hook], stages: &[&str]) -> Result<(), Failure> {
    for (index, hook) in hooks.iter().enumerate() {
        check_one_of(format!("{path}.hooks[{index}].when"), &hook.when, stages)?;
        if hook.cmd.is_empty() {
            return Err(invalid(
                format!("{path}.hooks[{index}].cmd"),
                "must not be empty",
            ));
        }
    }
    Ok(())
}

fn check_object(path: &str, job: &Job, object: &Object) -> Result<(), Failure> {
    check_count(format!("{path}.replicas"), object.replicas)?;
    // An empty selector would match every object of that kind in the cluster.
    if job.job_type != "create" && object.label_selector.is_empty() {
        let message = format!("is required in a {} job", job.job_type);
        return Err(invalid(format!("{path}.labelSelector"), message));
    }
    if job.job_type == "patch" {
        check_one_of(
            format!("{path}.patchType"),
            &object.patch_type,
            &PATCH_TYPES,
        )?;
    }
    let operation = &*object.kube_virt_op;
    if job.job_type == "kubevirt" && !kubevirt::OPERATIONS.contains(&operation) {
        let allowed = kubevirt::OPERATIONS.join(", ");
        let message = format!("invalid value {operation:?}: expected one of {allowed}");
        return Err(invalid(format!("{path}.kubeVirtOp"), message));
    }
    if job.job_type == "kubevirt" {
        let to_failure = |(key, reason): (String, String)| invalid(format!("{path}.{key}"), reason);
        kubevirt::check(object).map_err(to_failure)?;
    }
    match readiness_wait::first_unsupported_path(object) {
        None => Ok(()),
        Some((index, reason)) => {
            let key = format!("{path}.waitOptions.customStatusPaths[{index}].key");
            Err(invalid(key, reason))
        }
    }
}

/// Rejects thresholds that are misspelt or unsupported. They would never be evaluated.
fn check_threshold(measurement: &str, threshold: &Threshold) -> Result<(), Failure> {
    let path = |key: &str| format!("measurements.{measurement}.thresholds.{key}");
    check_one_of(path("metric"), &threshold.metric, &measure::METRICS)?;
    match measure::conditions(measurement) {
        Some(conditions) => check_one_of(
            path("conditionType"),
            &threshold.condition_type,
            &conditions,
        ),
        None => Err(invalid(
            format!("measurements.{measurement}.thresholds"),
            format!(
                "cannot be evaluated, because kperf-host does not measure this latency; correct the name, or skip the \
                 measurement with --set 'skipMeasurements=[\"{measurement}\"]'"
            ),
        )),
    }
}
