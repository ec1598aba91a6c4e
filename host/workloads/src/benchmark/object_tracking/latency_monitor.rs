//! Polls the latencies of tracked objects for the thresholds that can abort a run.

use std::{
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use kperf_cluster::{
    OperationType, Session, api::Resource, object_tracking::ObjectRecord,
    session::pending_operations::PendingOperation,
};
use kperf_engine::{StopSignal, histogram::TimeHistogram};
use kperf_results::threshold::ObjectProgress;
use kperf_run::LiveThresholds;
use kperf_runtime::{Failure, failure};
use parking_lot::Mutex;
use tokio::task::JoinSet;

use super::{NamedTracker, PluginTracker};
use crate::benchmark::pause_detector::PauseDetector;

/// Per tracker.
const MAX_MONITORS: usize = 16;
/// A poll reads every object. The pause after it is at least this many times as long, which limits its CPU usage.
const PAUSE_FACTOR: u32 = 20;

/// The monitors of one tracker.
pub(super) struct LatencyMonitors {
    thresholds: LiveThresholds,
    pauses: Arc<PauseDetector>,
    /// The origin of the timestamps.
    epoch: Instant,
    tasks: Mutex<JoinSet<()>>,
    part_abort: StopSignal,
}

impl LatencyMonitors {
    pub(super) fn new(
        thresholds: LiveThresholds,
        pauses: Arc<PauseDetector>,
        epoch: Instant,
    ) -> Self {
        Self {
            thresholds,
            pauses,
            epoch,
            tasks: Mutex::default(),
            part_abort: StopSignal::new(),
        }
    }

    pub(super) async fn unless_aborted(
        &self,
        wait: impl Future<Output = Result<(), Failure>>,
    ) -> Result<(), Failure> {
        tokio::select! {
            biased;
            () = self.part_abort.stopped() => Err(failure("aborted", "a threshold aborted this part of the run")),
            result = wait => result,
        }
    }

    pub(super) fn stop(&self) {
        self.tasks.lock().abort_all();
    }
}

#[derive(Clone, Copy)]
enum Request {
    Create,
    Update,
    Delete,
}

/// The latency from each object's request to a milestone.
#[derive(Clone)]
struct Transition {
    named: Arc<NamedTracker>,
    resource: Arc<Resource>,
    session: Arc<Session>,
    request: Request,
    milestone: usize,
}

impl Transition {
    /// Returns the latency of each finished object, and the age of each other object.
    fn times(&self, now: Duration) -> TimeHistogram {
        let now_ns = u64::try_from(now.as_nanos()).unwrap_or(u64::MAX);
        let mut values = Vec::new();
        self.named
            .for_each(|object| values.extend(self.value_ns(object, now_ns)));
        // An object has no timing until the response to its request arrives.
        for pending in self.session.pending_operations() {
            if self.starts_with(&pending) {
                values.push(now_ns.saturating_sub(self.session.ns_since_start(pending.sent_at())));
            }
        }
        values.into_iter().collect()
    }

    fn starts_with(&self, operation: &PendingOperation) -> bool {
        operation
            .resource
            .is(&self.resource.group, &self.resource.plural)
            && match self.request {
                Request::Create => operation.may_create,
                Request::Update => matches!(
                    operation.op_type,
                    OperationType::Apply | OperationType::Update | OperationType::Patch(_)
                ),
                Request::Delete => operation.op_type == OperationType::Delete,
            }
    }

    fn value_ns(&self, object: &ObjectRecord, now_ns: u64) -> Option<u64> {
        let ObjectRecord {
            namespace,
            name,
            uid,
            ..
        } = object;
        let timings = self.session.timings();
        let writes = || timings.writes(&self.resource, namespace, name, uid);
        let timing = match self.request {
            Request::Create => timings.get(&self.resource, namespace, name, uid)?,
            Request::Update => writes().updated?.timing,
            Request::Delete => writes().deleted?.timing,
        };
        let end_ns = match object
            .timestamps
            .get(self.milestone)
            .and_then(Option::as_ref)
        {
            Some(stamp) => stamp.is_exact().then_some(stamp.received_ns)?,
            None => now_ns,
        };
        end_ns.checked_sub(timing.sent_ns)
    }
}

impl PluginTracker {
    pub(super) fn start_monitor(
        &self,
        name: String,
        part: Option<String>,
        request: &str,
        milestone: &str,
        planned: u64,
    ) -> Result<(), Failure> {
        let transition = Transition {
            named: Arc::clone(&self.named),
            resource: Arc::clone(&self.resource),
            session: Arc::clone(&self.session),
            request: match request {
                "create" => Request::Create,
                "update" => Request::Update,
                "delete" => Request::Delete,
                _ => {
                    return Err(failure(
                        "invalid",
                        format!("unknown request `{request}`; expected create, update or delete"),
                    ));
                }
            },
            milestone: self.named.milestone_index(milestone)?,
        };
        let mut tasks = self.monitors.tasks.lock();
        if tasks.len() >= MAX_MONITORS {
            return Err(failure(
                "invalid",
                format!("a tracker can monitor at most {MAX_MONITORS} latencies"),
            ));
        }
        let (thresholds, part_abort) = (
            self.monitors.thresholds.clone(),
            self.monitors.part_abort.clone(),
        );
        if !thresholds.is_live() {
            return Ok(());
        }
        let (epoch, start) = (self.monitors.epoch, Instant::now());
        let (pauses, start_time) = (Arc::clone(&self.monitors.pauses), SystemTime::now());
        tasks.spawn(async move {
            loop {
                let poll_start = Instant::now();
                let mut progress = ObjectProgress {
                    name: &name,
                    labels: &kperf_report::Labels::new(),
                    times: TimeHistogram::default(),
                    unfinished: 0,
                    planned,
                    pause: Duration::ZERO,
                };
                if thresholds.monitors(&name, part.as_deref()) {
                    let transition = transition.clone();
                    let values =
                        tokio::task::spawn_blocking(move || transition.times(epoch.elapsed()));
                    progress.times = values.await.unwrap_or_default();
                    progress.pause = pauses.max_since(start_time);
                }
                if thresholds.observe_objects(&progress, part.as_deref(), start.elapsed()) {
                    return part_abort.stop();
                }
                tokio::time::sleep(
                    thresholds
                        .interval()
                        .max(poll_start.elapsed() * PAUSE_FACTOR),
                )
                .await;
            }
        });
        Ok(())
    }
}
