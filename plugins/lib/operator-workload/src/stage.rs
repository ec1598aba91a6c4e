//! One stage of the lifecycle: a write to each object, and the wait for the controller's reaction.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::{prelude::*, tracking::ObjectWrites};
use workload::{bulk_operations, label, ms};

use crate::{
    backlog,
    file::Child,
    names::{code, metric},
    watch::Watch,
};

/// The concurrency without a rate limit.
const UNPACED_IN_FLIGHT: u32 = 50;
/// With a rate, the concurrency limit is that of this many seconds, within these bounds.
const IN_FLIGHT_SECONDS: f64 = 0.5;
const IN_FLIGHT_BOUNDS: (f64, f64) = (200.0, 5000.0);
/// How often a wait checks the objects again.
const WAIT_SLICE_MS: u64 = 1000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Write {
    Create,
    Update,
    Delete,
}

impl Write {
    pub(crate) fn verb(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
        }
    }

    fn distribution(self) -> &'static str {
        match self {
            Self::Create => metric::CREATE_TO_READY,
            Self::Update => metric::UPDATE_TO_RECONCILED,
            Self::Delete => metric::DELETE_TO_GONE,
        }
    }

    /// The state that the controller should bring about.
    pub(crate) fn goal(self) -> &'static str {
        match self {
            Self::Create => "ready",
            Self::Update => "reconciled",
            Self::Delete => "gone",
        }
    }

    /// The milestone without its checks. The host reserves the name `gone`.
    pub(crate) fn milestone(self) -> Milestone {
        match self {
            Self::Delete => Milestone::new("deleted").on_deletion(),
            _ => Milestone::new(self.goal()),
        }
    }

    fn sent_ns(self, object: &ObjectRecord, writes: &ObjectWrites) -> Option<u64> {
        match self {
            Self::Create => (object.sent_ns > 0).then_some(object.sent_ns),
            Self::Update => writes.updated.map(|write| write.sent_ns),
            Self::Delete => writes.deleted.map(|write| write.sent_ns),
        }
    }
}

/// The settings that the stages of one measurement share.
pub(crate) struct Stages<'a> {
    pub(crate) kind: Kind,
    pub(crate) scope: Scope,
    /// The number of objects of the measurement. Each that has no latency in a stage is missing.
    pub(crate) count: u64,
    pub(crate) rate: f64,
    pub(crate) timeout_ns: u64,
    pub(crate) start_unix_us: u64,
    pub(crate) part: Option<&'a str>,
    /// One sentence for each reason why objects are missing.
    pub(crate) problems: Vec<String>,
    /// True once a threshold has ended the step of a search.
    pub(crate) is_aborted: bool,
}

pub(crate) struct Stage {
    pub(crate) write: Write,
    pub(crate) milestone: Milestone,
    /// The child to which the milestone, `state_fields` and `condition_types` apply.
    pub(crate) child: Option<Child>,
    /// Fields that explain why an object did not reach the milestone: a name for messages, and the path.
    pub(crate) state_fields: Vec<(String, String)>,
    /// Further paths to capture. They precede `state_fields` in the captures of an object.
    pub(crate) captures: Vec<String>,
    /// Paths of the types of an object's conditions. They follow `state_fields` in the captures of an object.
    pub(crate) condition_types: Vec<String>,
}

/// An object whose write succeeded.
pub(crate) struct WrittenObject {
    pub(crate) tracked: ObjectRecord,
    pub(crate) writes: ObjectWrites,
    pub(crate) sent_ns: u64,
}

impl WrittenObject {
    pub(crate) fn reached_before_write(&self) -> bool {
        self.stamp()
            .is_some_and(|stamp| stamp.received_ns < self.sent_ns)
    }

    /// Returns when the object reached the milestone.
    pub(crate) fn stamp(&self) -> Option<&Timestamp> {
        self.tracked
            .timestamps
            .first()
            .filter(|stamp| stamp.is_reached())
    }
}

/// The writes of a stage, and what the watch observed.
pub(crate) struct Observed {
    /// An error if the stage ended early, for example after a signal.
    requests: Result<BulkOutcome, Failure>,
    pending: u64,
    pub(crate) objects: Vec<WrittenObject>,
}

#[derive(Clone, Debug)]
pub struct StageResult {
    pub requests: BulkOutcome,
    /// Objects that had not reached the milestone when the last response arrived.
    pub pending: u64,
    /// `None` if no object has a latency.
    pub mean_seconds: Option<f64>,
    /// How much the latency rose during the stage. `None` unless it rose steadily, which shows a growing backlog.
    pub added_delay_seconds: Option<f64>,
}

impl Stages<'_> {
    pub(crate) fn labels(&self) -> Vec<Label> {
        self.part.iter().map(|part| label("part", *part)).collect()
    }

    /// Sends the operations, and waits until their objects have reached the milestone or the timeout has passed.
    pub(crate) fn observe(
        &mut self,
        stage: &Stage,
        operations: impl Iterator<Item = Result<Operation, Failure>>,
    ) -> Result<Observed, Failure> {
        let mut options =
            TrackerOptions::new(&self.kind.kind, self.kind.clone(), self.scope.clone());
        options.capture.clone_from(&stage.captures);
        let state_paths = stage.state_fields.iter().map(|(_, path)| path);
        let state_paths = state_paths.chain(&stage.condition_types).cloned().collect();
        let watch = Watch::start(
            options,
            stage.child.as_ref(),
            stage.milestone.clone(),
            state_paths,
        )?;
        let write = stage.write;
        // An abort must not cut the deletions of a step short, because the next step needs an idle controller.
        let part = self.part.filter(|_| write != Write::Delete);
        watch.tracker.monitor_latency(
            write.distribution(),
            part,
            write.verb(),
            &stage.milestone.name,
            self.count,
        )?;
        let mut pending = 0;
        let requests = self.send(stage.write, operations).and_then(|requests| {
            pending = count_pending(&watch, stage.write, requests.succeeded);
            self.wait(&watch, stage, requests.succeeded)?;
            Ok(requests)
        });
        watch.stop();
        let objects: Vec<_> = written_objects(&watch, stage.write).collect();

        if let Ok(requests) = &requests {
            let verb = stage.write.verb();
            self.problems
                .extend(bulk_operations::failure_message(verb, requests));
            let unseen = requests.succeeded.saturating_sub(objects.len() as u64);
            if unseen > 0 {
                self.problems.push(format!(
                    "{verb}: the watch did not observe the write to {unseen} of {} objects; check whether something else deletes them or removes their labels",
                    self.count
                ));
            }
        }
        Ok(Observed {
            requests,
            pending,
            objects,
        })
    }

    fn send(
        &self,
        write: Write,
        operations: impl Iterator<Item = Result<Operation, Failure>>,
    ) -> Result<BulkOutcome, Failure> {
        // The requests of a search step are those with its name.
        let name = match (self.part, write) {
            (None, _) => write.verb().to_owned(),
            (Some(part), Write::Create) => part.to_owned(),
            (Some(part), _) => format!("{part}: {}", write.verb()),
        };
        let options = if self.rate > 0.0 {
            let (min, max) = IN_FLIGHT_BOUNDS;
            let in_flight = (self.rate * IN_FLIGHT_SECONDS).clamp(min, max);
            BulkOptions::rate(&name, self.rate).in_flight(in_flight as u32)
        } else {
            BulkOptions::unpaced(&name, UNPACED_IN_FLIGHT)
        };
        bulk_operations::run_all(&Bulk::new(&options), &name, self.count, operations)
    }

    fn wait(&mut self, watch: &Watch, stage: &Stage, written: u64) -> Result<(), Failure> {
        let deadline_ns = run::now_ns().saturating_add(self.timeout_ns);
        let mut target = written;
        loop {
            let remaining_ms = ms(deadline_ns.saturating_sub(run::now_ns()));
            match watch.tracker.wait(
                &stage.milestone.name,
                target,
                remaining_ms.min(WAIT_SLICE_MS),
            ) {
                Err(failure) if failure.code == "timeout" && remaining_ms > WAIT_SLICE_MS => {
                    // The event of a child can arrive before that of its owner.
                    if watch.owners.is_some() && count_pending(watch, stage.write, written) == 0 {
                        return Ok(());
                    }
                }
                Err(failure) if failure.code == "timeout" => return Ok(()),
                Err(failure) if failure.code == "aborted" => {
                    self.is_aborted = true;
                    return self.wait_until_seen(watch, written);
                }
                Err(failure) => return Err(failure),
                Ok(()) => {
                    // The tracker's count includes other objects. It is read first, so that the target is never too high.
                    let reached = watch
                        .tracker
                        .counts()
                        .milestones
                        .first()
                        .map_or(0, |count| count.reached);
                    let pending = count_pending(watch, stage.write, written);
                    if pending == 0 || remaining_ms == 0 {
                        return Ok(());
                    }
                    target = reached + pending;
                }
            }
        }
    }

    /// Waits until the watch has observed the objects, so that they can be deleted.
    fn wait_until_seen(&self, watch: &Watch, written: u64) -> Result<(), Failure> {
        let deadline_ns = run::now_ns().saturating_add(self.timeout_ns);
        while (written_objects(watch, Write::Create).count() as u64) < written
            && run::now_ns() < deadline_ns
        {
            run::sleep(WAIT_SLICE_MS)?;
        }
        Ok(())
    }

    /// Reports the latencies and the throughput of a stage, and adds a problem for the objects that timed out. If the
    /// stage ended early, reports the latencies so far and returns the failure.
    pub(crate) fn report(
        &mut self,
        stage: &Stage,
        observed: &Observed,
    ) -> Result<StageResult, Failure> {
        let (verb, goal) = (stage.write.verb(), stage.write.goal());
        let (reached, late): (Vec<_>, Vec<_>) = observed
            .objects
            .iter()
            .partition(|object| object.stamp().is_some());
        let is_finished = !self.is_aborted || stage.write == Write::Delete;
        if is_finished && !late.is_empty() {
            self.problems.push(format!(
                "{} of {} objects were not {goal} {} after the last {verb}: {}",
                late.len(),
                self.count,
                kperf_text::time(self.timeout_ns),
                most_frequent_state(stage, &late)
            ));
        }
        let samples = reached.iter().map(|object| {
            let stamp = object.stamp().filter(|stamp| stamp.exact);
            let latency_ns = stamp.and_then(|stamp| stamp.received_ns.checked_sub(object.sent_ns));
            latency_ns.map_or(LatencySample::Untimed(None), LatencySample::Exact)
        });
        let latency = self.report_latencies(stage.write, samples);
        let timed = latency.count as usize;
        if timed < reached.len() {
            let message = format!(
                "{} of {} objects were {goal}, but have no latency because the watch was interrupted",
                reached.len() - timed,
                self.count
            );
            if timed == 0 {
                self.problems.push(message);
            } else {
                findings::warning(code::NOT_MEASURED, &message);
            }
        }
        if self.part.is_none() || stage.write == Write::Create {
            crate::object_counts::report(stage.write, &observed.objects, self.start_unix_us);
        }
        let requests = observed.requests.clone()?;

        if is_finished || late.is_empty() {
            self.report_throughput(verb, &observed.objects, !late.is_empty());
        }
        let times_ns = reached
            .iter()
            .filter_map(|object| Some((object.sent_ns, object.stamp()?.received_ns)));
        Ok(StageResult {
            requests,
            pending: observed.pending,
            mean_seconds: (timed > 0).then_some(latency.mean_ns / 1e9),
            added_delay_seconds: backlog::added_delay_seconds(times_ns.collect(), self.rate),
        })
    }

    /// A stage with unfinished objects has a value too, so that a threshold cannot pass on the other stages alone.
    fn report_throughput(&self, verb: &str, objects: &[WrittenObject], has_timed_out: bool) {
        let first_ns = objects.iter().map(|object| object.sent_ns).min();
        let stamps = objects.iter().filter_map(WrittenObject::stamp);
        let mut last_ns = stamps.map(|stamp| stamp.received_ns).max();
        let mut labels = [self.labels(), vec![label("operation", verb)]].concat();
        if has_timed_out {
            // At best, the remaining objects finish now.
            last_ns = last_ns.map(|_| run::now_ns());
            labels.push(label("bound", "at-most"));
        }
        let mut throughput = match first_ns.zip(last_ns) {
            Some((first, last)) if first >= last => return,
            Some((first, last)) => objects.len() as f64 * 1e9 / (last - first) as f64,
            None => 0.0,
        };
        // N paced requests span only N - 1 intervals, so a fast controller would seem to exceed the rate.
        if self.rate > 0.0 {
            throughput = throughput.min(self.rate);
        }
        run::report_metric(
            metric::RECONCILE_THROUGHPUT,
            throughput,
            "objects-per-second",
            &labels,
        );
    }

    /// The other objects of the measurement count as unfinished.
    pub(crate) fn report_latencies(
        &self,
        write: Write,
        finished: impl IntoIterator<Item = LatencySample>,
    ) -> Latency {
        let samples = LatencySamples::from_iter(finished).padded_to(self.count);
        tracking::report_latencies(write.distribution(), &self.labels(), &samples)
    }
}

/// Returns the objects that the stage wrote. The tracker also has the objects to which the controller copied their labels.
fn written_objects(watch: &Watch, write: Write) -> impl Iterator<Item = WrittenObject> {
    watch.objects().filter_map(move |(tracked, writes)| {
        let sent_ns = write.sent_ns(&tracked, &writes)?;
        Some(WrittenObject {
            tracked,
            writes,
            sent_ns,
        })
    })
}

/// Returns how many of the `written` objects have not reached the milestone.
fn count_pending(watch: &Watch, write: Write, written: u64) -> u64 {
    let reached = written_objects(watch, write).filter(|object| object.stamp().is_some());
    written.saturating_sub(reached.count() as u64)
}

/// Describes the state in which most of the objects are, with the name of one of them.
fn most_frequent_state(stage: &Stage, objects: &[&WrittenObject]) -> String {
    let mut by_state: BTreeMap<String, Vec<&ObjectRecord>> = BTreeMap::new();
    for object in objects {
        let values = object.tracked.captures.iter().skip(stage.captures.len());
        let fields = stage
            .state_fields
            .iter()
            .zip(values)
            .filter(|(_, value)| !value.is_empty());
        let fields: Vec<String> = fields
            .map(|((name, _), value)| format!("{name} {value}"))
            .collect();
        by_state
            .entry(fields.join(", "))
            .or_default()
            .push(&object.tracked);
    }
    let (state, objects) = by_state
        .into_iter()
        .max_by_key(|(_, objects)| objects.len())
        .unwrap_or_default();
    let name = objects.first().map_or("", |object| object.name.as_str());
    let name = match &stage.child {
        Some(child)
            if objects
                .iter()
                .all(|object| object.captures.len() == stage.captures.len()) =>
        {
            return format!(
                "no {} has an owner reference to {name}; check `child`, and that the controller is running",
                child.kind
            );
        }
        Some(child) => format!("the {} of {name}", child.kind),
        None => name.to_owned(),
    };
    let conditions: Vec<&str> = objects
        .iter()
        .take(1)
        .flat_map(|object| &object.captures)
        .skip(stage.captures.len() + stage.state_fields.len())
        .map(|json| json.trim_matches('"'))
        .filter(|condition| !condition.is_empty())
        .collect();
    match (stage.state_fields.first(), state.is_empty()) {
        (Some((field, _)), true) if !conditions.is_empty() => format!(
            "{name} has no {field}; its conditions are {}; check `ready.condition`",
            kperf_text::one_line(&conditions.join(", "), 400)
        ),
        (Some((field, _)), true) if stage.write != Write::Delete => format!(
            "{name} has no {field}; check that the controller is running and watches the objects' namespace"
        ),
        (_, true) => format!("{name} still exists"),
        (_, false) => format!("{name} has {}", kperf_text::one_line(&state, 400)),
    }
}
