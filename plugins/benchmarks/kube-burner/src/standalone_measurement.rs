//! Files without jobs. Like `kube-burner measure`, they measure what other clients do to a cluster, or only check its
//! health.

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use workload::invalid;

use crate::{
    config_file::{ConfigFile, Job},
    duration::Duration,
    execute::{Execution, JobPlan, pause},
    measure::JobMeasurements,
    names::code,
};

#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
pub(crate) struct MeasureOptions {
    duration: Duration,
    /// A label selector in the syntax of kubectl's `--selector`; empty = all objects.
    pub(crate) selector: String,
    /// The job name under which the measurements are reported.
    job_name: String,
}

impl Default for MeasureOptions {
    fn default() -> Self {
        Self {
            duration: Duration::from_minutes(10),
            selector: String::new(),
            job_name: "kube-burner-measure".to_owned(),
        }
    }
}

pub(crate) fn check(file: &ConfigFile) -> Result<(), Failure> {
    let has_work = !file.global.measurements.is_empty() || file.global.cluster_health;
    match (file.jobs.is_empty(), &file.measure) {
        (true, _) if !has_work => Err(invalid(
            "config",
            "nothing to do: the file has no jobs, global.measurements or global.clusterHealth",
        )),
        (false, Some(_)) => Err(invalid(
            "measure",
            "applies only to files without jobs; a job is measured for as long as it runs",
        )),
        _ => Ok(()),
    }
}

/// Describes what a file without jobs does.
pub(crate) fn describe(file: &ConfigFile) -> String {
    let names: Vec<&str> = file
        .global
        .measurements
        .iter()
        .map(|measurement| &*measurement.name)
        .collect();
    if names.is_empty() {
        return "check the health of the cluster".to_owned();
    }
    let options = file.measure.clone().unwrap_or_default();
    let objects = match &*options.selector {
        "" => "all objects".to_owned(),
        selector => format!("objects with labels {selector}"),
    };
    let duration = go_duration::format(u64::try_from(options.duration.ns).unwrap_or(0));
    format!("measure {} of {objects} for {duration}", names.join(", "))
}

/// Returns the job under which the measurements are reported.
pub(crate) fn job(file: &ConfigFile) -> Job {
    Job {
        name: file.measure.clone().unwrap_or_default().job_name,
        ..Job::default()
    }
}

/// Measures until the duration has elapsed or the user interrupts the run.
pub(crate) fn run(execution: &mut Execution<'_>) -> Result<(), Failure> {
    let file = &execution.source.file;
    if file.global.measurements.is_empty() {
        return Ok(());
    }
    let options = file.measure.clone().unwrap_or_default();
    let measurements = JobMeasurements::start(
        execution,
        JobPlan {
            job: &job(file),
            templates: &[],
        },
        None,
    )?;
    if measurements.is_empty() {
        let message = "nothing to measure: none of the measurements in the file could be started";
        execution
            .problems
            .add_with_subject("nothing", code::NOT_MEASURED, message.to_owned());
        return Ok(());
    }
    let result = pause(&describe(file), options.duration.ns);
    measurements.report(execution, None, result.is_ok())?;
    result
}
