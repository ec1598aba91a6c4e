//! kube-burner's measurements: the time that a job's objects take to reach their conditions, including objects that the
//! job did not create directly.

use std::collections::BTreeSet;

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use workload::{label, tracked};

mod documents;
mod growth;
mod known;
mod limit;
mod machines;
mod pod;
mod policies;
mod pprof;
mod services;

use crate::{
    create::Creation,
    execute::{Execution, Work},
    file::{Job, Measurement, Threshold},
    namespaces,
};
use growth::Growth;
use known::{MEASURES, Measure};
pub(crate) use known::{METRICS, conditions};
use limit::{judge, times_ns};
use machines::Machines;
use policies::Policies;
use pprof::Pprof;
use services::Services;

const SERVICES: &str = "serviceLatency";

/// Merges the job's measurements into the global measurements.
fn merged(global: &[Measurement], own: &[Measurement]) -> Vec<Measurement> {
    let mut merged = global.to_vec();
    for measurement in own {
        match merged
            .iter_mut()
            .find(|known| known.name == measurement.name)
        {
            None => merged.push(measurement.clone()),
            Some(known) => {
                if !measurement.thresholds.is_empty() {
                    known.thresholds.clone_from(&measurement.thresholds);
                }
                if !measurement.pprof_targets.is_empty() {
                    known.pprof_targets.clone_from(&measurement.pprof_targets);
                }
                if measurement.pprof_interval.ns != 0 {
                    known.pprof_interval = measurement.pprof_interval;
                }
                if measurement.svc_timeout.ns != 0 {
                    known.svc_timeout = measurement.svc_timeout;
                }
                known
                    .node_affinity
                    .extend(measurement.node_affinity.clone());
            }
        }
    }
    merged
}

/// The objects that are tracked for one measurement.
struct Followed {
    measure: &'static Measure,
    tracker: Tracker,
    /// Trackers of the VMs from whose creation the latencies are measured.
    machines: Vec<Tracker>,
    /// Number of objects that existed before the measurement started.
    before: u64,
    /// Resource versions of the pre-existing objects, if the measurement includes objects that have changed since.
    versions: Vec<String>,
    thresholds: Vec<Threshold>,
    /// Measure only objects in the namespaces of this job; `None` measures all tracked objects.
    within: Option<Job>,
}

impl Followed {
    fn start(
        execution: &Execution<'_>,
        job: &Job,
        measure: &'static Measure,
        thresholds: &[Threshold],
    ) -> Result<Self, Failure> {
        let selector = &execution.measured_objects;
        // Track the VMs first, because the latencies of the other objects are measured from their creation.
        let machines = measure.follow_machines(selector, job)?;
        let tracker = measure.follow(selector, job)?;
        let is_of_jobs = !execution.source.file.jobs.is_empty();
        let before = tracker.counts().seen;
        let mut versions = Vec::new();
        if measure.counts_changed() {
            versions.extend(tracked::objects(&tracker).map(|object| known::version_of(&object)));
        }
        Ok(Self {
            measure,
            before,
            versions,
            tracker,
            machines,
            thresholds: thresholds.to_vec(),
            within: (measure.is_by_namespace() && is_of_jobs).then(|| job.clone()),
        })
    }

    /// Number of measured objects.
    fn count(&self) -> u64 {
        if self.within.is_none() && self.versions.is_empty() {
            return self.tracker.counts().seen - self.before;
        }
        let mut count = 0;
        self.for_each(|_, _| count += 1);
        count
    }

    /// Calls `visit` for each measured object. The second argument is false for objects created since the measurement
    /// started, and true for older objects that have changed since.
    fn for_each(&self, mut each: impl FnMut(&Tracked, bool)) {
        // kube-burner omits pods that never became ready.
        let required = self.measure.document.map(|names| names.required);
        let milestones = self.tracker.counts().milestones;
        let required = milestones
            .iter()
            .position(|one| Some(&*one.name) == required);
        for (at, object) in tracked::objects(&self.tracker).enumerate() {
            let is_new = at as u64 >= self.before;
            let version = self.versions.get(at);
            let has_changed = version.is_some_and(|then| *then != known::version_of(&object));
            let mut job = self.within.iter();
            let is_of_job = job.all(|job| namespaces::is_of(job, &object.namespace));
            let was_ready = || {
                let stamp = required.and_then(|at| object.stamps.get(at));
                // A VMI that was running before the job also changes when it is stopped, which must not count as a
                // start.
                let is_instance = self.measure.kind == "VirtualMachineInstance";
                stamp.is_some_and(|stamp| stamp.api_unix_us > 0 && (stamp.exact || !is_instance))
            };
            if is_of_job && (is_new || has_changed && was_ready()) {
                each(&object, !is_new);
            }
        }
    }
}

/// Starts probing Services. Returns `None` if the job does not measure `serviceLatency`, or if the probes cannot start.
fn call_services(
    execution: &Execution<'_>,
    job: &Job,
    asked: &[Measurement],
) -> Result<Option<Services>, Failure> {
    let is_of_job = matches!(&*job.job_type, "create" | "patch") || job.metrics_aggregate;
    let Some(asked) = asked.iter().find(|one| is_of_job && one.name == SERVICES) else {
        return Ok(None);
    };
    // kube-burner has no default.
    let timeout_ns = u64::try_from(asked.svc_timeout.ns)
        .ok()
        .filter(|ns| *ns > 0);
    match Services::start(
        &execution.measured_objects,
        timeout_ns.unwrap_or(60_000_000_000),
    ) {
        Err(failure) if failure.code != "interrupted" => {
            let message = format!(
                "{SERVICES} is not measured, except for its LoadBalancer condition: {}",
                failure.message
            );
            findings::warning("not-measured", &message);
            Ok(None)
        }
        started => started.map(Some),
    }
}

/// Warns that a measurement failed, and returns a threshold failure message if it has thresholds. Only an interruption
/// ends the run.
fn give_up(name: &str, has_limits: bool, failure: Failure) -> Result<Option<String>, Failure> {
    if failure.code == "interrupted" {
        return Err(failure);
    }
    let message = format!("{name} is not measured: {}", failure.message);
    findings::warning("not-measured", &message);
    Ok(has_limits
        .then(|| format!("the thresholds of {name} failed because it could not be measured")))
}

/// Warns about thresholds for which no job had any objects. As in kube-burner, they do not fail the run.
pub(crate) fn note_unjudged(execution: &Execution<'_>) {
    let file = &execution.source.file;
    let of_jobs = file.jobs.iter().flat_map(|job| &job.measurements);
    let all = file.global.measurements.iter().chain(of_jobs);
    let known = all.filter(|one| conditions(&one.name).is_some());
    let names = known.flat_map(|one| {
        one.thresholds
            .iter()
            .map(|limit| match &*limit.condition_type {
                growth::CONDITION => growth::PART,
                _ => &*one.name,
            })
    });
    let names: BTreeSet<&str> = names.collect();
    for name in names.difference(&execution.measured_names) {
        let message = format!("{name} has no samples, so its thresholds were not evaluated");
        findings::warning("not-measured", &message);
    }
}

/// The running measurements of a job.
pub(crate) struct Measured {
    job: String,
    /// Number of iterations in this step, if the job uses `incrementalLoad`.
    step: Option<u64>,
    /// True if the job waits for its objects to be ready.
    has_to_wait: bool,
    /// Failure messages for the thresholds of skipped measurements.
    unjudged: Vec<String>,
    followed: Vec<Followed>,
    growth: Option<Growth>,
    policies: Option<Policies>,
    pprof: Option<Pprof>,
    services: Option<Services>,
}

impl Measured {
    /// Starts tracking the objects that the job's measurements need.
    pub(crate) fn start(
        execution: &Execution<'_>,
        work: Work<'_>,
        step: Option<u64>,
    ) -> Result<Self, Failure> {
        let (job, mut policies) = (work.job, None);
        let (mut followed, mut unjudged, mut growth) = (Vec::new(), Vec::new(), None);
        let asked = merged(
            &execution.source.file.global.measurements,
            &job.measurements,
        );
        let pprof = asked.iter().find(|one| one.name == "pprof");
        let pprof = pprof.map(|one| Pprof::start(one, &job.name, execution.start_unix_us));
        let pprof = pprof.transpose()?;
        let services = call_services(execution, job, &asked)?;
        for Measurement {
            name, thresholds, ..
        } in asked
        {
            // The user was already warned about unsupported measurements before the first job.
            if conditions(&name).is_none() && !thresholds.is_empty() {
                unjudged.push(format!(
                    "the thresholds of {name} failed because this measurement is not supported"
                ));
            }
            if name == policies::NAME {
                match Policies::start(execution, work, step, &thresholds) {
                    Ok(started) => policies = started,
                    Err(why) => unjudged.extend(give_up(&name, !thresholds.is_empty(), why)?),
                }
            }
            if name == growth::NAME {
                growth = Some(Growth::start(execution, job, &thresholds)?);
            }
            for measure in MEASURES.iter().filter(|known| known.name == name) {
                let is_of_job = measure.jobs.is_empty() || measure.jobs.contains(&&*job.job_type);
                if !is_of_job && !job.metrics_aggregate {
                    continue;
                }
                match Followed::start(execution, job, measure, &thresholds) {
                    Err(failure) if failure.code == "no-such-kind" => {
                        unjudged.extend(give_up(&name, !thresholds.is_empty(), failure)?);
                        break;
                    }
                    started => followed.push(started?),
                }
            }
        }
        Ok(Self {
            job: job.name.clone(),
            step,
            has_to_wait: job.wait_when_finished || job.pod_wait || job.churn().is_some(),
            followed,
            growth,
            policies,
            pprof,
            services,
            unjudged,
        })
    }

    fn labels(&self) -> Vec<Label> {
        let step = self.step.map(|step| label("iterations", step.to_string()));
        std::iter::once(label("job", &self.job))
            .chain(step)
            .collect()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.followed.is_empty() && self.pprof.is_none()
    }

    /// Stops the watches and reports the results. Thresholds are not evaluated if the job ended early.
    pub(crate) fn report(
        mut self,
        execution: &mut Execution<'_>,
        creation: Option<&Creation<'_>>,
        is_whole: bool,
    ) -> Result<(), Failure> {
        // pprof requests that are queued in the host can delay the responses to Service probes.
        let intervals = self.pprof.as_mut().map_or(Ok(()), Pprof::end_intervals);
        if is_whole {
            intervals?;
        }
        if self.has_to_wait && is_whole {
            self.catch_up(creation)?;
        }
        workload::meanwhile::set(None);
        if let Some(missed) = self
            .growth
            .as_ref()
            .and_then(|growth| growth.report(&self.job))
        {
            execution.measured_names.insert(growth::PART);
            for message in missed.into_iter().filter(|_| is_whole) {
                execution.problems.add("threshold-exceeded", message);
            }
        }
        if let Some(policies) = self.policies.take().filter(|_| is_whole) {
            let has_limits = policies.has_limits();
            execution.measured_names.insert(policies::NAME);
            let missed = match policies.finish(execution, &self) {
                Ok(missed) => missed,
                Err(why) => Vec::from_iter(give_up(policies::NAME, has_limits, why)?),
            };
            for message in missed {
                execution.problems.add("threshold-exceeded", message);
            }
        }
        for message in &self.unjudged {
            if !execution.problems.0.contains(message) {
                let message = message.clone();
                execution.problems.add("threshold-exceeded", message);
            }
        }
        for followed in &self.followed {
            followed.tracker.stop();
            followed.machines.iter().for_each(Tracker::stop);
            let machines = Machines::of(&followed.machines);
            if execution.source.report_objects {
                followed.tracker.report_objects();
                documents::report(execution, &self, followed, &machines);
            }
            // Without objects of this kind, the job had nothing to measure.
            if followed.count() > 0 {
                execution.measured_names.insert(followed.measure.name);
                for missed in self.judge(followed, &machines, is_whole)? {
                    execution.problems.add("threshold-exceeded", missed);
                }
            }
        }
        self.pprof
            .filter(|_| is_whole)
            .map_or(Ok(()), |pprof| pprof.collect("end"))
    }

    /// Reports the latencies of each condition. Returns a message for each failed threshold.
    fn judge(
        &self,
        followed: &Followed,
        machines: &Machines,
        is_whole: bool,
    ) -> Result<Vec<String>, Failure> {
        let Followed {
            measure,
            tracker,
            before,
            thresholds,
            within,
            ..
        } = followed;
        // The tracker's statistics would count pre-existing objects as missing, and cannot measure from VM creation.
        let has_own_statistics = *before == 0 && machines.is_empty() && within.is_none();
        let counts = tracker.counts();
        let mut missed = Vec::new();
        for (name, condition) in measure.conditions {
            // An object without a VM is measured from its own creation.
            if *condition == "seen" && machines.is_empty() {
                continue;
            }
            let reached = counts.milestones.iter().find(|count| count.name == *name);
            let own = thresholds.iter().filter(|_| is_whole);
            let own: Vec<&Threshold> = own.filter(|one| one.condition_type == *name).collect();
            let mut labels = self.labels();
            labels.push(label("condition", *name));
            let services = self.services.as_ref().filter(|_| is_whole);
            if let Some(services) =
                services.filter(|_| (measure.name, *name) == (SERVICES, "Ready"))
            {
                let (times_ns, all) = services.finish()?;
                let missing = all as usize - times_ns.len();
                workload::report_times(measure.distribution, &labels, &times_ns, missing);
                let latency = limit::latency(&times_ns, all);
                missed.extend(
                    own.iter()
                        .filter_map(|one| judge(SERVICES, one, &latency, &times_ns)),
                );
                continue;
            }
            if reached.is_none_or(|count| count.reached == 0) {
                // A threshold on `Lost` passes if no PVC was lost.
                let own = own.iter().filter(|_| *name != "Lost");
                missed.extend(own.map(|threshold| {
                    format!(
                        "{}: no object reached {name}, so its threshold of {} failed",
                        measure.name,
                        go_duration::text(u64::try_from(threshold.threshold.ns).unwrap_or(0))
                    )
                }));
                continue;
            }
            let is_looked_at = !own.is_empty() || !has_own_statistics;
            let times_ns = is_looked_at.then(|| times_ns(followed, name, machines));
            let times_ns = times_ns.unwrap_or_default();
            let distribution = measure.distribution;
            let latency = if has_own_statistics {
                let (from, clock) = ("created", clock::RECEIVED);
                tracker.report_latency(distribution, &labels, from, name, clock)?
            } else {
                if times_ns.is_empty() && own.is_empty() {
                    continue;
                }
                run::report_distribution(distribution, &labels, &times_ns);
                limit::latency(&times_ns, followed.count())
            };
            let judged = own.into_iter();
            missed.extend(
                judged.filter_map(|threshold| judge(measure.name, threshold, &latency, &times_ns)),
            );
        }
        Ok(missed)
    }

    /// Waits until the measurement watches have received the events that the job waited for.
    fn catch_up(&self, creation: Option<&Creation<'_>>) -> Result<(), Failure> {
        let awaited = self.followed.iter();
        let awaited = awaited.filter(|followed| !followed.measure.awaited.is_empty());
        workload::catch_up(awaited.map(|followed| {
            let entries = creation.into_iter().flat_map(|creation| &creation.entries);
            let own = entries.filter(|entry| entry.kind.kind == followed.measure.kind);
            let created: u64 = own
                .filter_map(|entry| Some(entry.group.as_ref()?.created))
                .sum();
            let at_least = created + followed.before;
            (&followed.tracker, followed.measure.awaited, at_least)
        }))
    }
}
