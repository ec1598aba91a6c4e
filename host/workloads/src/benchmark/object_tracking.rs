//! `kperf:benchmark/tracking`: starts the trackers of `kperf_cluster::object_tracking` for a plugin.
//!
//! A tracker watches objects, and timestamps their *milestones*, such as a pod being scheduled. A wait also accepts two
//! reserved names: `present` waits until at most a number of objects exist, and `gone` until that many have been deleted.

mod handle;
mod latency;
mod latency_monitor;
mod spec;

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::{Duration, Instant, SystemTime},
};

use kperf_cluster::{
    Session,
    access::grant::Verb,
    api::Resource,
    object_tracking::{self, ObjectRecord, TrackError, TrackOptions, Tracker},
    session::stall_diagnosis::Selection,
};
use kperf_engine::config::Target;
use kperf_report::{Check, LoadGeneratorStatus, Severity};
use kperf_results::names::code;
use kperf_run::{LiveThresholds, Run};
use kperf_runtime::{
    Failure, Label,
    benchmark::{
        Latency, LatencySamples, LatencyThreshold, ObjectResult, OpenLatencyRecorder,
        ThresholdResult, TrackerHandle, TrackerOptions,
    },
    failure,
};
use parking_lot::Mutex;
use tokio::sync::watch;

use self::{latency::TrackingPeriod, latency_monitor::LatencyMonitors};
use super::{
    call_failure::{to_plugin_failure, unless_stopped},
    change_guard::ChangeGuard,
    cluster_operations::{to_api_scope, to_selection},
    object_latencies::{LatencyReporter, ObjectLatencies},
    progress::ProgressDisplay,
    raw_object_file::RawObjectFile,
    result_recorder::Recorder,
    shared::Shared,
    stalled_waits::{StalledWaits, TICK},
};

/// The number of objects that one call returns, and that are read under one lock.
const PAGE_SIZE: usize = 1000;
/// A page ends once its captures have this size, so that it fits into the plugin's memory.
const PAGE_CAPTURE_BYTES: usize = 2 << 20;
/// How long pods may be unschedulable before the reason is shown to the user.
const UNSCHEDULABLE_WARNING_DELAY: Duration = Duration::from_secs(10);
/// Longer timeouts are clamped to this value, because adding them to an `Instant` could overflow.
const MAX_TIMEOUT: Duration = Duration::from_secs(30 * 86_400);

pub(super) struct Tracking {
    session: Arc<Session>,
    recorder: Arc<Recorder>,
    progress: Arc<ProgressDisplay>,
    stalls: Arc<StalledWaits>,
    guard: Arc<ChangeGuard>,
    latencies: LatencyReporter,
    raw_objects: Option<Arc<RawObjectFile>>,
    thresholds: LiveThresholds,
    target: Target,
    track_options: TrackOptions,
    /// The origin of the timestamps that the plugin sees.
    epoch: Instant,
    /// The same instant on the clock of the report.
    start: SystemTime,
}

impl Tracking {
    pub(super) fn new(run: &Run, shared: &Shared) -> Self {
        Self {
            session: Arc::clone(&shared.session),
            recorder: Arc::clone(&shared.recorder),
            progress: Arc::clone(&shared.progress),
            stalls: Arc::clone(&shared.stalls),
            guard: Arc::clone(&shared.guard),
            latencies: LatencyReporter::new(
                Arc::clone(&shared.recorder),
                run.thresholds.clone(),
                run.start,
            ),
            raw_objects: shared.raw_objects.clone(),
            thresholds: run.thresholds.clone(),
            target: run.target.server.clone(),
            track_options: TrackOptions::default(),
            epoch: run.epoch,
            start: run.start,
        }
    }

    pub(super) async fn report_latencies(
        &self,
        name: String,
        labels: Vec<Label>,
        samples: LatencySamples,
    ) -> Latency {
        self.latencies.report(name, labels, samples, &[])
    }

    pub(super) async fn report_latencies_by_arrival(
        &self,
        name: String,
        labels: Vec<Label>,
        samples: LatencySamples,
        arrivals_ns: Vec<u64>,
    ) -> Latency {
        self.latencies.report(name, labels, samples, &arrivals_ns)
    }

    pub(super) async fn record_latencies(
        &self,
        name: String,
        labels: Vec<Label>,
    ) -> Result<OpenLatencyRecorder, Failure> {
        Ok(Box::new(self.latencies.start(name, labels)?))
    }

    pub(super) async fn report_object_results(&self, objects: Vec<ObjectResult>) {
        self.recorder.add_object_results(&objects, self.start);
        if let Some(file) = &self.raw_objects {
            file.append(&objects);
        }
    }

    pub(super) async fn evaluate_latencies(
        &self,
        samples: LatencySamples,
        thresholds: Vec<LatencyThreshold>,
    ) -> Vec<ThresholdResult> {
        ObjectLatencies::new(samples, &self.recorder, self.start)
            .evaluate(&thresholds, &self.recorder)
    }

    pub(super) async fn track(
        &self,
        options: TrackerOptions,
    ) -> Result<Box<dyn TrackerHandle>, Failure> {
        let namespace = &options.within.namespace;
        self.guard
            .declare_access(&[Verb::List, Verb::Watch], &options.of, namespace);
        let resource = self.authorize_watch(&options).await?;
        let spec = spec::from_options(&options, &resource)?;
        let listed_ns = self.session.ns_since_start(std::time::Instant::now());
        let started = Tracker::start(self.target.clone(), &spec, &self.track_options, self.epoch);
        let started = async { started.await.map_err(to_failure) };
        let tracker = unless_stopped(self.session.stop(), started).await?;
        self.session
            .retries()
            .add("list-watch", tracker.counts().failures);
        tokio::spawn(record_backlog(
            tracker.backlog(),
            resource.plural.clone(),
            Arc::clone(&self.recorder),
        ));
        let deletions = spec.milestones.iter().filter(|milestone| milestone.deleted);
        let selection = to_selection(&options.of, to_api_scope(options.within.clone()));
        let named = Arc::new(NamedTracker {
            tracker,
            selection: Arc::clone(&selection),
            creation_milestone: (spec.milestones.iter())
                .position(|milestone| milestone.checks.is_empty() && !milestone.deleted),
            deletion_milestones: deletions.map(|milestone| milestone.name.clone()).collect(),
            milestones: spec
                .milestones
                .into_iter()
                .map(|milestone| milestone.name)
                .collect(),
            name: spec.name,
            has_event_reader: AtomicBool::new(false),
        });
        self.progress.add_tracker(&named);
        Ok(Box::new(PluginTracker {
            named,
            listed_ns,
            latencies: self.latencies.clone(),
            raw_objects: Mutex::new(self.raw_objects.clone()),
            resource,
            selection,
            stalls: Arc::clone(&self.stalls),
            period: TrackingPeriod::start(self.epoch),
            monitors: LatencyMonitors::new(
                self.thresholds.clone(),
                Arc::clone(&self.recorder.pauses),
                self.epoch,
            ),
            session: Arc::clone(&self.session),
            recorder: Arc::clone(&self.recorder),
            progress: Arc::clone(&self.progress),
        }))
    }

    /// Resolves the resource and checks the permissions here, because a tracker lists and watches outside the session.
    async fn authorize_watch(&self, options: &TrackerOptions) -> Result<Arc<Resource>, Failure> {
        let (version, kind) = (&options.of.api_version, &options.of.kind);
        let discovered = self.session.resource(version, kind).await;
        let resource = discovered.map_err(to_plugin_failure)?;
        for verb in [Verb::List, Verb::Watch] {
            let namespace = &options.within.namespace;
            let allowed = self
                .session
                .authorize_resource(verb, &resource, "", namespace, "");
            allowed.map_err(to_plugin_failure)?;
        }
        Ok(resource)
    }

    /// Warns once about unschedulable pods, regardless of how the benchmark waits for them. Never returns.
    pub(super) async fn warn_if_unschedulable(&self) {
        let mut since = Instant::now();
        loop {
            tokio::time::sleep(Duration::from_secs(1)).await;
            match self.progress.unschedulable_reason() {
                None => since = Instant::now(),
                Some(_) if since.elapsed() < UNSCHEDULABLE_WARNING_DELAY => {}
                Some(reason) => {
                    self.progress.warn(&reason);
                    self.recorder
                        .add_finding(Severity::Warning, code::BENCHMARK_NO_NODE, reason);
                    return std::future::pending().await;
                }
            }
        }
    }
}

/// Checks the watches of a stalled wait with a list, so that the wait does not time out only because they are silent. A
/// plugin that reads the events follows the objects itself, and lists them at their timeouts.
pub(super) async fn recover_stalled_watches(
    progress: &ProgressDisplay,
    selections: &[Arc<Selection>],
) {
    for named in progress.trackers() {
        if selections.contains(&named.selection) && !named.has_event_reader.load(Relaxed) {
            named.tracker.recover_if_stalled().await;
        }
    }
}

/// Returns when the tracker's thread ends.
async fn record_backlog(
    mut backlog: watch::Receiver<Duration>,
    resource: String,
    recorder: Arc<Recorder>,
) {
    let message = format!(
        "the load generator could not keep up with the watch events of {resource}, so their latencies include its own delay; \
         lower the rate, or use a faster or idle machine"
    );
    while backlog.changed().await.is_ok() {
        recorder.pauses.add_backlog(*backlog.borrow());
        recorder.update_facts(|facts| {
            facts.record_self_check(Check::TrackerCpu, LoadGeneratorStatus::Degraded);
        });
        recorder.add_finding_once(Severity::Warning, code::SELF_CHECK_TRACKER_CPU, &message);
    }
}

/// A tracker with the names that the plugin gave to it and to its milestones. Shared by the plugin and the progress
/// display.
pub(super) struct NamedTracker {
    name: String,
    milestones: Vec<String>,
    /// The milestone that an object reaches with its first watch event.
    creation_milestone: Option<usize>,
    deletion_milestones: Vec<String>,
    /// True once the plugin reads the events.
    has_event_reader: AtomicBool,
    selection: Arc<Selection>,
    tracker: Tracker,
}

impl NamedTracker {
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the number of objects seen, and a summary such as `created 120, scheduled 100, running 80`.
    pub(super) fn progress(&self) -> (u64, String) {
        let counts = self.tracker.counts();
        let reached = self.milestones.iter().zip(&counts.reached);
        let reached: Vec<String> = reached
            .map(|(name, reached)| format!("{name} {reached}"))
            .collect();
        (counts.seen, reached.join(", "))
    }

    /// A plugin that reads the events gives them its own meaning, so the counts of its milestones do not show its progress.
    pub(super) fn shows_progress(&self) -> bool {
        !self.has_event_reader.load(Relaxed)
    }

    pub(super) fn unschedulable_reason(&self) -> Option<String> {
        self.tracker.counts().unschedulable_summary()
    }

    fn is_deletion(&self, milestone: &str) -> bool {
        matches!(milestone, "present" | "gone")
            || self
                .deletion_milestones
                .iter()
                .any(|name| name == milestone)
    }

    fn milestone_index(&self, milestone: &str) -> Result<usize, Failure> {
        let index = self.milestones.iter().position(|name| name == milestone);
        index.ok_or_else(|| {
            let message = format!(
                "tracker `{}` has no milestone `{milestone}`; its milestones are {}",
                self.name,
                self.milestones.join(", ")
            );
            failure("invalid", message)
        })
    }

    fn page(&self, offset: u64) -> Vec<ObjectRecord> {
        let first = usize::try_from(offset).unwrap_or(usize::MAX);
        let objects = self.tracker.objects(first..first.saturating_add(PAGE_SIZE));
        let (mut page, mut bytes) = (Vec::new(), 0);
        for object in objects {
            bytes += object
                .captures
                .iter()
                .flatten()
                .map(|json| json.len())
                .sum::<usize>();
            page.push(object);
            if bytes >= PAGE_CAPTURE_BYTES {
                break;
            }
        }
        page
    }

    /// Calls `visit` for every object, one page at a time.
    fn for_each(&self, mut visit: impl FnMut(&ObjectRecord)) {
        for first in (0..).step_by(PAGE_SIZE) {
            let page = self.tracker.objects(first..first + PAGE_SIZE);
            page.iter().for_each(&mut visit);
            if page.len() < PAGE_SIZE {
                return;
            }
        }
    }

    async fn wait(&self, milestone: &str, count: u64, timeout: Duration) -> Result<(), Failure> {
        let deadline = Instant::now() + timeout.min(MAX_TIMEOUT);
        let tracker = &self.tracker;
        let result = match milestone {
            "present" => {
                let at_most_present = |counts: &object_tracking::Counts| counts.alive <= count;
                tracker.wait_for(deadline, at_most_present).await
            }
            "gone" => {
                let at_least_gone =
                    |counts: &object_tracking::Counts| counts.seen - counts.alive >= count;
                tracker.wait_for(deadline, at_least_gone).await
            }
            name => {
                tracker
                    .wait(self.milestone_index(name)?, count, deadline)
                    .await
            }
        }
        .map_err(to_failure)?;
        if result.reached {
            return Ok(());
        }
        let counts = result.counts;
        let mut message = format!(
            "tracker `{}`: timed out after {:.1} s waiting for the number of objects at milestone `{milestone}` to reach {count}; object counts: {} seen in total, {} still present",
            self.name,
            timeout.as_secs_f64(),
            counts.seen,
            counts.alive
        );
        for (name, reached) in self.milestones.iter().zip(&counts.reached) {
            message.push_str(&format!(", {name} {reached}"));
        }
        if let Some(reason) = counts.unschedulable_summary() {
            message.push_str(&format!("; {reason}"));
        }
        if let Some(last) = &counts.last_failure {
            message.push_str(&format!("; last watch error: {last}"));
        }
        Err(failure("timeout", message))
    }
}

fn to_failure(error: TrackError) -> Failure {
    let code = match error {
        TrackError::InvalidSpec { .. } | TrackError::UnknownMilestone { .. } => "invalid",
        TrackError::Rejected { status: 401, .. } => "unauthorized",
        TrackError::Rejected { status: 403, .. } => "forbidden",
        TrackError::Rejected { status: 404, .. } => "not-found",
        TrackError::Unavailable { .. } => "unreachable",
        TrackError::TooManyObjects { .. } | TrackError::TooManyEvents { .. } => "too-large",
        TrackError::Stopped => "interrupted",
        _ => "failed",
    };
    failure(code, error.to_string())
}

/// A tracker owned by the plugin. Its progress is shown until the plugin stops or drops it.
struct PluginTracker {
    named: Arc<NamedTracker>,
    /// When the initial list was requested.
    listed_ns: u64,
    latencies: LatencyReporter,
    /// `None` without `--raw-data`, and once the objects are in the file.
    raw_objects: Mutex<Option<Arc<RawObjectFile>>>,
    resource: Arc<Resource>,
    selection: Arc<Selection>,
    stalls: Arc<StalledWaits>,
    period: TrackingPeriod,
    monitors: LatencyMonitors,
    session: Arc<Session>,
    recorder: Arc<Recorder>,
    progress: Arc<ProgressDisplay>,
}

impl PluginTracker {
    /// Returns a number that grows while the tracked objects make progress. The events of pods do not count, because
    /// the kubelet also reports each failed attempt.
    fn progress_counter(&self) -> u64 {
        let counts = self.named.tracker.counts();
        if self.selection.is_pods() {
            let deleted = counts.seen - counts.alive;
            counts.seen + deleted + counts.reached.iter().sum::<u64>()
        } else {
            counts.events
        }
    }

    fn record_read(&self) {
        self.stalls
            .on_read(&self.selection, self.progress_counter());
    }

    /// Returns once the pods that a wait depends on cannot start.
    async fn wait_for_permanent_stall(&self, count: u64) -> Failure {
        loop {
            // The number of pods that the wait can do without.
            let spare = match self.named.tracker.counts().seen.saturating_sub(count) {
                // The diagnosis counts pods, and a spare workload may own any number of them.
                1.. if !self.selection.is_pods() => u64::MAX,
                spare => spare,
            };
            if let Some(failure) =
                self.stalls
                    .on_tracker_wait(&self.selection, self.progress_counter(), spare)
            {
                return failure;
            }
            tokio::time::sleep(TICK).await;
        }
    }

    /// Returns the timestamps of the request that created an object, or `None` if the run did not create it.
    fn creation_timestamps(&self, object: &ObjectRecord) -> Option<kperf_cluster::RequestTiming> {
        let stamps = self.session.timings();
        stamps.get(&self.resource, &object.namespace, &object.name, &object.uid)
    }
}

impl Drop for PluginTracker {
    fn drop(&mut self) {
        self.progress.remove_tracker(&self.named);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn backlog_causes_a_warning_and_counts_as_a_pause() {
        for seconds in [None, Some(3)] {
            let (start, recorder) = (std::time::SystemTime::now(), Arc::<Recorder>::default());
            let (sender, receiver) = watch::channel(Duration::ZERO);
            let backlog = seconds.map(Duration::from_secs);
            if let Some(backlog) = backlog {
                sender.send_replace(backlog);
            }
            drop(sender);
            record_backlog(receiver, "pods".to_owned(), Arc::clone(&recorder)).await;
            assert_eq!(
                recorder.pauses.max_since(start),
                backlog.unwrap_or_default()
            );
            assert_eq!(recorder.warnings().len(), usize::from(backlog.is_some()));
        }
    }
}
