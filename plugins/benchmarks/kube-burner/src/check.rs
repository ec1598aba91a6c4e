//! Rejects configurations that kube-burner rejects, and those that would not behave as written.

use kperf_sdk::Failure;
use workload::invalid;

use crate::{
    file::{File, Job, MOMENTS, Object, Threshold},
    kubevirt, measure, observe, wait,
};

/// Media types of patches.
const PATCH_TYPES: [&str; 4] = [
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
    "application/apply-patch+yaml",
];

pub(crate) fn all(file: &File) -> Result<(), Failure> {
    file.check_keys()?;
    observe::check(file)?;
    for (at, job) in file.jobs.iter().enumerate() {
        let place = format!("jobs[{at}]");
        let mut before = file.jobs.iter().take(at);
        if before.any(|other| other.name == job.name) {
            let message = format!("duplicate job name {:?}", job.name);
            return Err(invalid(format!("{place}.name"), message));
        }
        if job.gc && file.global.wait_when_finished {
            let message = "cannot be combined with global.waitWhenFinished";
            return Err(invalid(format!("{place}.gc"), message));
        }
        check_job(&place, job)?;
        for (number, object) in job.objects.iter().enumerate() {
            check_object(&format!("{place}.objects[{number}]"), job, object)?;
        }
    }
    let of_jobs = file.jobs.iter().flat_map(|job| &job.measurements);
    for measurement in file.global.measurements.iter().chain(of_jobs) {
        for threshold in &measurement.thresholds {
            check_threshold(&measurement.name, threshold)?;
        }
    }
    Ok(())
}

fn check_one_of(place: String, value: &str, known: &[&str]) -> Result<(), Failure> {
    if known.contains(&value) {
        return Ok(());
    }
    let message = format!(
        "invalid value {value:?}: expected one of {}",
        known.join(", ")
    );
    Err(invalid(place, message))
}

fn check_job(place: &str, job: &Job) -> Result<(), Failure> {
    let types = ["create", "delete", "patch", "read", "kubevirt"];
    let modes = ["", "parallel", "sequential"];
    let ends = ["afterJob", "afterJobPause", "afterMeasurements"];
    check_one_of(format!("{place}.jobType"), &job.job_type, &types)?;
    check_one_of(
        format!("{place}.executionMode"),
        &job.execution_mode,
        &modes,
    )?;
    check_one_of(
        format!("{place}.metricsClosing"),
        &job.metrics_closing,
        &ends,
    )?;
    if job.job_iterations == 0 && matches!(&*job.job_type, "create" | "read") {
        return Err(invalid(
            format!("{place}.jobIterations"),
            "must be greater than 0",
        ));
    }
    if !job.qps.is_finite() {
        return Err(invalid(format!("{place}.qps"), "must be a finite number"));
    }
    if let Some(churn) = job.churn() {
        let modes = ["namespaces", "objects"];
        check_one_of(format!("{place}.churnConfig.mode"), &churn.mode, &modes)?;
    }
    for (at, hook) in job.hooks.iter().enumerate() {
        check_one_of(format!("{place}.hooks[{at}].when"), &hook.when, &MOMENTS)?;
        if hook.cmd.is_empty() {
            return Err(invalid(
                format!("{place}.hooks[{at}].cmd"),
                "must not be empty",
            ));
        }
    }
    Ok(())
}

fn check_object(place: &str, job: &Job, object: &Object) -> Result<(), Failure> {
    // An empty selector would match every object of that kind in the cluster.
    if job.job_type != "create" && object.label_selector.is_empty() {
        let message = format!("is required in a {} job", job.job_type);
        return Err(invalid(format!("{place}.labelSelector"), message));
    }
    if job.job_type == "patch" {
        check_one_of(
            format!("{place}.patchType"),
            &object.patch_type,
            &PATCH_TYPES,
        )?;
    }
    let operation = &*object.kube_virt_op;
    if job.job_type == "kubevirt" && !kubevirt::OPERATIONS.contains(&operation) {
        let known = kubevirt::OPERATIONS.join(", ");
        let message = format!("invalid value {operation:?}: expected one of {known}");
        return Err(invalid(format!("{place}.kubeVirtOp"), message));
    }
    if job.job_type == "kubevirt" {
        let refused = |(key, why): (String, String)| invalid(format!("{place}.{key}"), why);
        kubevirt::check(object).map_err(refused)?;
    }
    match wait::refused_path(object) {
        None => Ok(()),
        Some((at, why)) => {
            let key = format!("{place}.waitOptions.customStatusPaths[{at}].key");
            Err(invalid(key, why))
        }
    }
}

/// Rejects misspelt thresholds. They would never be evaluated and would appear to pass.
fn check_threshold(measurement: &str, threshold: &Threshold) -> Result<(), Failure> {
    let place = |key: &str| format!("measurements.{measurement}.thresholds.{key}");
    check_one_of(place("metric"), &threshold.metric, &measure::METRICS)?;
    match measure::conditions(measurement) {
        Some(known) => check_one_of(place("conditionType"), &threshold.condition_type, &known),
        // Unsupported measurements cause a warning elsewhere.
        None => Ok(()),
    }
}
