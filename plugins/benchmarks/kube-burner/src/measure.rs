//! kube-burner's measurements: the time that a job's objects take to reach their conditions, including objects that the
//! job did not create directly.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::{prelude::*, tracking::ThresholdResult};
use workload::label;

mod definitions;
mod exec_pod;
mod latency_documents;
mod latency_report;
mod latency_samples;
mod measurement_tracker;
mod network_policy_latency;
pub(crate) mod pending_thresholds;
mod pprof;
mod pvc_resize;
mod service_latency;
mod vm_creation;

use crate::{
    config_file::{Job, Measurement},
    create_job::CreateJob,
    execute::{Execution, JobPlan},
    standalone_measurement,
};
use definitions::{MEASUREMENTS, MeasurementDefinition};
pub(crate) use definitions::{METRICS, conditions};
use measurement_tracker::MeasurementTracker;
use network_policy_latency::NetworkPolicyLatency;
use pprof::Pprof;
use pvc_resize::PvcResize;
use service_latency::ServiceLatency;
use vm_creation::VmCreationTimes;

const SERVICE_LATENCY: &str = "serviceLatency";
/// kube-burner has no default for `svcTimeout`.
const DEFAULT_SERVICE_TIMEOUT_NS: u64 = 60_000_000_000;

/// Declares the watches and the helpers of a job's measurements, for a dry run.
pub(crate) fn declare_requests(global: &[Measurement], job: &Job) {
    for measurement in merge_measurements(global, &job.measurements) {
        MEASUREMENTS
            .iter()
            .filter(|definition| definition.name == measurement.name && definition.applies_to(job))
            .for_each(MeasurementDefinition::declare_watches);
        match &*measurement.name {
            "pprof" => pprof::declare_requests(&measurement),
            SERVICE_LATENCY if probes_services(job) => service_latency::declare_requests(),
            network_policy_latency::NAME if job.job_type == "create" => {
                network_policy_latency::declare_requests();
            }
            _ => {}
        }
    }
}

fn probes_services(job: &Job) -> bool {
    matches!(&*job.job_type, "create" | "patch") || job.metrics_aggregate
}

/// Merges the job's measurements into the global measurements.
fn merge_measurements(global: &[Measurement], overrides: &[Measurement]) -> Vec<Measurement> {
    let mut merged = global.to_vec();
    for measurement in overrides {
        match merged
            .iter_mut()
            .find(|existing| existing.name == measurement.name)
        {
            None => merged.push(measurement.clone()),
            Some(existing) => {
                if !measurement.thresholds.is_empty() {
                    existing.thresholds.clone_from(&measurement.thresholds);
                }
                if !measurement.pprof_targets.is_empty() {
                    existing
                        .pprof_targets
                        .clone_from(&measurement.pprof_targets);
                }
                if measurement.pprof_interval.ns != 0 {
                    existing.pprof_interval = measurement.pprof_interval;
                }
                if !measurement.baseline_phase.is_empty() {
                    existing
                        .baseline_phase
                        .clone_from(&measurement.baseline_phase);
                }
                if measurement.svc_timeout.ns != 0 {
                    existing.svc_timeout = measurement.svc_timeout;
                }
                existing
                    .node_affinity
                    .extend(measurement.node_affinity.clone());
            }
        }
    }
    merged
}

/// Starts probing Services. Returns `None` if the job does not measure `serviceLatency`, or if the probes cannot start.
fn start_service_probes(
    execution: &Execution<'_>,
    job: &Job,
    measurements: &[Measurement],
) -> Result<Option<ServiceLatency>, Failure> {
    let Some(measurement) = measurements
        .iter()
        .find(|candidate| probes_services(job) && candidate.name == SERVICE_LATENCY)
    else {
        return Ok(None);
    };
    let timeout_ns = u64::try_from(measurement.svc_timeout.ns)
        .ok()
        .filter(|ns| *ns > 0);
    match ServiceLatency::start(
        &execution.measurement_selector,
        timeout_ns.unwrap_or(DEFAULT_SERVICE_TIMEOUT_NS),
    ) {
        Err(failure) if failure.code != "interrupted" => {
            let message = format!(
                "{SERVICE_LATENCY} is not measured in full (only the LoadBalancer condition is timed): {}",
                failure.message
            );
            workload::warn_not_measured(SERVICE_LATENCY, &message);
            Ok(None)
        }
        result => result.map(Some),
    }
}

/// Warns that a measurement failed, and returns a threshold failure message if it has thresholds. Only an interruption
/// ends the run.
fn skip_measurement(
    name: &str,
    has_thresholds: bool,
    failure: Failure,
) -> Result<Option<String>, Failure> {
    if failure.code == "interrupted" {
        return Err(failure);
    }
    let message = format!("{name} is not measured: {}", failure.message);
    workload::warn_not_measured(name, &message);
    Ok(has_thresholds
        .then(|| format!("the thresholds of {name} failed because it could not be measured")))
}

/// Makes the run inconclusive if no job gave objects to one of the thresholds.
pub(crate) fn report_unevaluated_thresholds(execution: &mut Execution<'_>) {
    let file = &execution.source.file;
    let standalone = file
        .jobs
        .is_empty()
        .then(|| standalone_measurement::job(file));
    // Jobs that have the same threshold share its entry, because some of them may have no such objects.
    let mut has_objects = BTreeMap::<_, bool>::new();
    for job in file.jobs.iter().chain(&standalone) {
        for measurement in merge_measurements(&file.global.measurements, &job.measurements) {
            for threshold in measurement.thresholds {
                let subject = match &*threshold.condition_type {
                    pvc_resize::CONDITION => pvc_resize::DISPLAY_NAME.to_owned(),
                    _ => measurement.name.clone(),
                };
                let key = (job.name.clone(), subject);
                let is_measured = execution.measured.contains(&key);
                let (_, subject) = key;
                let limit = (
                    threshold.condition_type,
                    threshold.metric,
                    threshold.threshold.ns,
                );
                *has_objects
                    .entry((subject, measurement.name.clone(), limit))
                    .or_default() |= is_measured;
            }
        }
    }
    has_objects.retain(|_, has_objects| !*has_objects);
    for (subject, name, _) in has_objects.into_keys() {
        let message = format!(
            "no job gave objects to its thresholds; check that the jobs create such objects with kube-burner's labels, \
             or skip the measurement with --set 'skipMeasurements=[\"{name}\"]'"
        );
        execution.report_no_objects(subject, &message);
    }
}

/// The running measurements of a job.
pub(crate) struct JobMeasurements {
    job: String,
    /// Number of iterations in this step, if the job uses `incrementalLoad`.
    step: Option<u64>,
    /// True if the job waits for its objects to be ready.
    waits_for_ready: bool,
    /// The number of the run's problems when the measurements started.
    earlier_problems: usize,
    /// True if the job has waited for its objects, and has failed. Known once the job has ended.
    has_given_up: bool,
    /// Failure messages for the thresholds of skipped measurements.
    skipped_thresholds: Vec<String>,
    /// The subjects of the announced thresholds.
    pending_thresholds: Vec<String>,
    trackers: Vec<MeasurementTracker>,
    pvc_resize: Option<PvcResize>,
    policies: Option<NetworkPolicyLatency>,
    pprof: Option<Pprof>,
    services: Option<ServiceLatency>,
}

impl JobMeasurements {
    /// Starts tracking the objects that the job's measurements need.
    pub(crate) fn start(
        execution: &Execution<'_>,
        plan: JobPlan<'_>,
        step: Option<u64>,
    ) -> Result<Self, Failure> {
        let (job, mut policies) = (plan.job, None);
        let (mut trackers, mut skipped_thresholds, mut pvc_resize) = (Vec::new(), Vec::new(), None);
        let measurements = merge_measurements(
            &execution.source.file.global.measurements,
            &job.measurements,
        );
        let pprof = measurements
            .iter()
            .find(|measurement| measurement.name == "pprof")
            .map(|measurement| Pprof::start(measurement, &job.name, execution.start_unix_us))
            .transpose()?;
        let services = start_service_probes(execution, job, &measurements)?;
        for measurement in &measurements {
            let (name, thresholds) = (&*measurement.name, &measurement.thresholds);
            if name == network_policy_latency::NAME {
                match NetworkPolicyLatency::start(execution, plan, step, thresholds) {
                    Ok(started) => policies = started,
                    Err(failure) => skipped_thresholds.extend(skip_measurement(
                        name,
                        !thresholds.is_empty(),
                        failure,
                    )?),
                }
            }
            if name == pvc_resize::NAME {
                pvc_resize = Some(PvcResize::start(execution, job, thresholds)?);
            }
            for definition in MEASUREMENTS
                .iter()
                .filter(|candidate| candidate.name == name)
            {
                if !definition.applies_to(job) {
                    continue;
                }
                match MeasurementTracker::start(execution, job, definition, measurement) {
                    Err(failure) if failure.code == "no-such-kind" => {
                        skipped_thresholds.extend(skip_measurement(
                            name,
                            !thresholds.is_empty(),
                            failure,
                        )?);
                        break;
                    }
                    result => trackers.push(result?),
                }
            }
        }
        Ok(Self {
            job: job.name.clone(),
            step,
            waits_for_ready: job.wait_when_finished || job.pod_wait || job.churn().is_some(),
            earlier_problems: execution.problems.0.len(),
            has_given_up: false,
            trackers,
            pvc_resize,
            policies,
            pprof,
            services,
            skipped_thresholds,
            pending_thresholds: pending_thresholds::announce(&execution.source.file, job),
        })
    }

    fn labels(&self) -> Vec<Label> {
        let step = self.step.map(|step| label("iterations", step.to_string()));
        std::iter::once(label("job", &self.job))
            .chain(step)
            .collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.trackers.is_empty() && self.pprof.is_none()
    }

    /// Stops the watches and reports the results. Thresholds are not evaluated if the job ended early.
    pub(crate) fn report(
        mut self,
        execution: &mut Execution<'_>,
        creation: Option<&CreateJob<'_>>,
        is_complete: bool,
    ) -> Result<(), Failure> {
        // pprof requests that are queued in the host can delay the responses to Service probes.
        let periodic_result = self.pprof.as_mut().map_or(Ok(()), Pprof::stop_periodic);
        if is_complete {
            periodic_result?;
        }
        self.has_given_up =
            self.waits_for_ready && execution.problems.0.len() > self.earlier_problems;
        for tracked in &mut self.trackers {
            tracked.count_creations(execution);
        }
        if self.waits_for_ready && is_complete {
            self.catch_up(creation)?;
        }
        if is_complete && !self.has_given_up {
            self.trackers
                .iter()
                .try_for_each(MeasurementTracker::wait_until_due)?;
        }
        // Stop the background polling of the Service prober.
        workload::background_task::set(None);
        self.report_special_measurements(execution, is_complete)?;
        self.trackers.iter_mut().for_each(MeasurementTracker::stop);
        for tracked in &self.trackers {
            let vms = VmCreationTimes::from_trackers(&tracked.vm_trackers, tracked.start_ns);
            tracked
                .tracker
                .report_results(&self.labels(), tracked.definition.ready_condition);
            if execution.source.report_objects {
                tracked.tracker.report_objects();
                latency_documents::report(execution, &self, tracked, &vms);
            }
            // Without objects of this kind, the job had nothing to measure.
            if tracked.count() + tracked.count_uncreated() > 0 {
                self.mark_measured(execution, tracked.definition.name);
                let results = self.report_and_evaluate(tracked, &vms, is_complete)?;
                self.report_thresholds(execution, tracked.definition.name, results);
            } else if tracked.creations.known.failed + tracked.creations.possible.failed > 0 {
                self.report_without_samples(tracked, tracked.definition.ready_condition);
            }
        }
        for subject in self.pending_thresholds.iter().filter(|_| is_complete) {
            run::withdraw_threshold(subject);
        }
        self.pprof
            .filter(|_| is_complete)
            .map_or(Ok(()), |pprof| pprof.collect("end"))
    }

    /// Reports the PVC resizes, the network policies, and the thresholds of the measurements that could not start.
    fn report_special_measurements(
        &mut self,
        execution: &mut Execution<'_>,
        is_complete: bool,
    ) -> Result<(), Failure> {
        let resize = self.pvc_resize.as_ref();
        if let Some(results) = resize.and_then(|resize| resize.report(&self.job, is_complete)) {
            self.mark_measured(execution, pvc_resize::DISPLAY_NAME);
            self.report_thresholds(execution, pvc_resize::DISPLAY_NAME, results);
        }
        if let Some(policies) = self.policies.take().filter(|_| is_complete) {
            let has_thresholds = policies.has_thresholds();
            let name = network_policy_latency::NAME;
            self.mark_measured(execution, name);
            let results = match policies.finish(execution, self) {
                Ok(results) => results,
                Err(failure) => {
                    Vec::from_iter(skip_measurement(name, has_thresholds, failure)?.map(failed))
                }
            };
            self.report_thresholds(execution, name, results);
        }
        for message in &self.skipped_thresholds {
            let mut problems = execution.problems.0.iter();
            if !problems.any(|problem| problem.ends_with(message)) {
                self.report_thresholds(execution, "skipped measurement", [failed(message.clone())]);
            }
        }
        Ok(())
    }

    fn mark_measured(&self, execution: &mut Execution<'_>, measurement: &str) {
        let key = (self.job.clone(), measurement.to_owned());
        execution.measured.insert(key);
    }

    fn report_thresholds(
        &self,
        execution: &mut Execution<'_>,
        measurement: &str,
        results: impl IntoIterator<Item = ThresholdResult>,
    ) {
        let subject = format!("{}: {measurement}", self.job);
        for ThresholdResult { status, message } in results {
            execution.problems.add_threshold(&subject, status, &message);
        }
    }

    /// Waits until the measurement watches have received the events that the job waited for.
    fn catch_up(&self, creation: Option<&CreateJob<'_>>) -> Result<(), Failure> {
        let pending = self
            .trackers
            .iter()
            .filter(|tracked| !tracked.definition.ready_condition.is_empty());
        workload::catch_up(pending.map(|tracked| {
            let entries = creation.into_iter().flat_map(|creation| &creation.entries);
            let same_kind = entries.filter(|entry| entry.kind.kind == tracked.definition.kind);
            let created: u64 = same_kind
                .filter_map(|entry| Some(entry.group.as_ref()?.created))
                .sum();
            let min_count = created + tracked.preexisting;
            (
                &tracked.tracker,
                tracked.definition.ready_condition,
                min_count,
            )
        }))
    }
}

fn failed(message: String) -> ThresholdResult {
    ThresholdResult {
        status: ThresholdStatus::Failed,
        message,
    }
}
