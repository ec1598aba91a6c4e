//! Jobs on virtual nodes.

use kperf_sdk::benchmark::prelude::*;
use workload::tracked_objects;

use crate::{
    names::metric,
    node_pool::pod_spec,
    scenario_result::{POLL_INTERVAL_MS, WorkloadOutcome},
};

/// The pause between the end of one Job and the start of the next, as in kperf.
const PAUSE_MS: u64 = 5_000;
/// The timeout for a Job to complete or to be deleted, as in kperf.
const JOB_TIMEOUT_MS: u64 = 15 * 60 * 1_000;
/// How long a scenario waits for the first pod after a short load has ended.
const FIRST_POD_TIMEOUT_MS: u64 = 30_000;

/// The milestones which show that a pod of a Job has run. A short pod may succeed before the Job counts it as ready.
const POD_READY: &str = "pod-ready";
const POD_SUCCEEDED: &str = "pod-succeeded";
/// The indices of the milestones `created` and `complete` in [`track`].
const CREATED: usize = 0;
const COMPLETE: usize = 3;

/// The parameters of a Job whose pods run to completion.
#[derive(Clone, Copy, Debug)]
pub struct JobParams<'a> {
    pub namespace: &'a str,
    pub name: &'a str,
    /// Number of pods that must succeed.
    pub pods: u32,
    pub parallelism: u32,
    /// The name of the node pool that runs the pods.
    pub pool: &'a str,
    /// Seconds until a finished Job is deleted. `None` means never.
    pub ttl_seconds: Option<u32>,
}

impl JobParams<'_> {
    pub fn manifest(&self) -> Value {
        let mut pod = pod_spec(self.pool);
        if let Some(pod) = pod.as_object_mut() {
            pod.insert("restartPolicy".to_owned(), "Never".into());
        }
        let mut spec = json!({
            "completions": self.pods,
            "parallelism": self.parallelism,
            "backoffLimit": 3,
            "template": {"metadata": {"labels": {"app": "fake-pod"}}, "spec": pod},
        });
        if let (Some(seconds), Some(spec)) = (self.ttl_seconds, spec.as_object_mut()) {
            spec.insert("ttlSecondsAfterFinished".to_owned(), seconds.into());
        }
        json!({
            "apiVersion": "batch/v1",
            "kind": "Job",
            "metadata": {"namespace": self.namespace, "name": self.name},
            "spec": spec,
        })
    }
}

pub fn kind() -> Kind {
    Kind::new("batch/v1", "Job")
}

/// Starts a tracker for the Jobs in a namespace, from creation to deletion.
pub fn track(namespace: &str) -> Result<Tracker, Failure> {
    Tracker::start(
        &TrackerOptions::new("jobs", kind(), Scope::namespace(namespace))
            .milestone(Milestone::new("created").api_time("/metadata/creationTimestamp"))
            .milestone(Milestone::new(POD_READY).when(Check::at_least("/status/ready", 1)))
            .milestone(Milestone::new(POD_SUCCEEDED).when(Check::at_least("/status/succeeded", 1)))
            .milestone(
                Milestone::new("complete")
                    .when(Check::condition("Complete"))
                    .api_time("/status/completionTime"),
            )
            .milestone(Milestone::new("failed").when(Check::condition("Failed"))),
    )
}

/// Repeatedly creates the Job, waits for it to complete and deletes it, until the load has ended.
pub fn repeat(phase: &load::Phase, job: &JobParams<'_>) -> Result<WorkloadOutcome, Failure> {
    WorkloadOutcome::from_result(run_rounds(phase, job))
}

fn run_rounds(phase: &load::Phase, job: &JobParams<'_>) -> Result<String, Failure> {
    let tracker = track(job.namespace)?;
    let manifest = job.manifest().to_string();
    let mut started = 0;
    let mut completed = 0;
    loop {
        cluster::create(&manifest)?;
        started += 1;
        if !wait_for_milestone(phase, &tracker, "complete", started)? {
            break;
        }
        completed += 1;
        run::progress("background Jobs completed", completed, 0);
        cluster::delete(&kind(), job.namespace, job.name)?;
        // The host provides the milestone `gone`, which counts deleted objects.
        if !wait_for_milestone(phase, &tracker, "gone", started)? || phase.ended_within(PAUSE_MS)? {
            break;
        }
    }
    report_completion(&tracker);
    run::report_metric(metric::JOBS_BEGUN, started as f64, "objects", &[]);
    run::report_metric(metric::JOBS_COMPLETED, completed as f64, "objects", &[]);
    Ok(format!(
        "the background Job of {} pods completed {completed} time{}",
        job.pods,
        if completed == 1 { "" } else { "s" }
    ))
}

/// Reports how long the Jobs took. The end of the load cuts a Job short, which matters only if that Job is already
/// slower than all completed Jobs.
pub fn report_completion(tracker: &Tracker) {
    let now_ns = run::now_ns();
    let jobs = tracker.all_records();
    let mut jobs = Vec::from_iter(jobs.map(|job| {
        (
            job.arrival_ns(),
            tracked_objects::sample(&job, CREATED, COMPLETE, now_ns),
        )
    }));
    let slowest_ns = jobs
        .iter()
        .filter_map(|(_, sample)| sample.value_ns())
        .max();
    jobs.retain(|(_, sample)| !matches!(sample, LatencySample::Pending(age_ns) if Some(*age_ns) <= slowest_ns));
    let (arrivals_ns, samples): (Vec<_>, Vec<_>) = jobs.into_iter().unzip();
    tracking::report_latencies_by_arrival(
        metric::JOB_COMPLETION,
        &[],
        &LatencySamples::from_iter(samples),
        &arrivals_ns,
    );
}

/// Waits until `count` Jobs have reached the milestone. Returns false if the load ends first, and fails
/// if no pod has run.
pub fn wait_for_milestone(
    phase: &load::Phase,
    tracker: &Tracker,
    milestone: &str,
    count: u64,
) -> Result<bool, Failure> {
    for _ in 0..JOB_TIMEOUT_MS / POLL_INTERVAL_MS {
        match tracker.wait(milestone, count, POLL_INTERVAL_MS) {
            Ok(()) => return Ok(true),
            Err(failure) if failure.code == "timeout" => {}
            Err(failure) => return Err(failure),
        }
        if reached(tracker, "failed") > 0 {
            return Err(Failure::new(
                "job",
                "a Job failed in the background workload, although pods on virtual nodes should always succeed",
            ));
        }
        if phase.ended_within(0)? {
            return wait_for_first_pod(tracker).map(|()| false);
        }
    }
    Err(Failure::new(
        "timeout",
        format!(
            "timed out after {} minutes waiting for the number of Jobs that are {milestone} to reach {count}",
            JOB_TIMEOUT_MS / 60_000
        ),
    ))
}

pub fn reached(tracker: &Tracker, milestone: &str) -> u64 {
    let milestones = tracker.counts().milestones;
    let count = milestones.iter().find(|count| count.name == milestone);
    count.map_or(0, |count| count.reached)
}

fn wait_for_first_pod(tracker: &Tracker) -> Result<(), Failure> {
    let mut reason = String::new();
    for _ in 0..FIRST_POD_TIMEOUT_MS / POLL_INTERVAL_MS {
        if reached(tracker, POD_READY) > 0 {
            return Ok(());
        }
        match tracker.wait(POD_SUCCEEDED, 1, POLL_INTERVAL_MS) {
            Err(failure) if failure.code == "timeout" => reason = failure.message,
            result => return result,
        }
    }
    let seconds = FIRST_POD_TIMEOUT_MS / 1000;
    let message = format!("no pod had run {seconds} s after the end of the load: {reason}");
    Err(Failure::new("timeout", message))
}

#[cfg(test)]
mod tests;
