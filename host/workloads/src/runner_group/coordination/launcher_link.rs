//! A runner's side of the coordination: it posts its intervals, and follows the launcher's commands.
//!
//! The launcher normally decides on an abort, from the intervals of all runners. A runner also evaluates the thresholds on
//! its own requests, and aborts by itself if one fails while the launcher is unreachable.

use std::{
    pin::pin,
    sync::Arc,
    time::{Duration, SystemTime},
};

use kperf_engine::{StopSignal, config::PhaseConfig, phase_result::Interval};
use kperf_monitoring::server_metrics::request_labels::SeriesClasses;
use kperf_pods::{Command, Store, runner_group::Plan};
use kperf_process::{blocking_runtime::BlockingRuntime, terminal::print_message};
use kperf_results::{report_builder::MeasuredPhase, threshold::ThresholdSpec};
use kperf_run::{LiveThresholds, LoadFeed};
use tokio::{
    sync::{Notify, mpsc, watch},
    time::{Instant, sleep, sleep_until, timeout},
};

use super::{
    PhaseEvent, SAMPLE_SIZE,
    message::{Message, TimedEvent},
    post_period,
};
use crate::load::phases::PhaseListener;

/// A runner whose message takes longer cannot rely on the launcher for an abort.
const MAX_POST_TIME: Duration = Duration::from_secs(3);
/// A server that has just restarted denies requests until it has read the roles.
const POST_ATTEMPTS: u32 = 3;
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Further events are dropped while the store is unavailable. The launcher detects the gap.
const MAX_BUFFERED_EVENTS: usize = 10_000;
/// With more unread messages, the launcher is gone. Each further message would rewrite an ever larger ConfigMap.
const MAX_UNREAD_MESSAGES: usize = 150;

pub(crate) struct LauncherLink<'a> {
    store: &'a Store,
    plan: &'a Plan,
    runner: u32,
    stop: &'a StopSignal,
    pub(crate) classes: Arc<SeriesClasses>,
    /// Notified by [`Command::Start`].
    start: Notify,
    /// The number of the latest [`Command::Heartbeat`].
    heartbeat: watch::Sender<u64>,
    /// Triggered when a threshold fails on the runner's own requests.
    failure: StopSignal,
    /// Triggered when the queue exceeds [`MAX_UNREAD_MESSAGES`].
    abandoned: StopSignal,
}

impl<'a> LauncherLink<'a> {
    pub(crate) fn new(store: &'a Store, plan: &'a Plan, runner: u32, stop: &'a StopSignal) -> Self {
        Self {
            store,
            plan,
            runner,
            stop,
            classes: Arc::default(),
            start: Notify::new(),
            heartbeat: watch::Sender::new(0),
            failure: StopSignal::new(),
            abandoned: StopSignal::new(),
        }
    }

    /// Runs `load`, and returns once its last interval is posted. The load gets no listener if the plan needs no intervals.
    pub(crate) fn serve<T>(
        &self,
        runtime: &BlockingRuntime,
        interval: Duration,
        load: impl FnOnce(Option<&mut dyn PhaseListener>) -> T,
    ) -> T {
        if !self.plan.streams_intervals {
            return load(None);
        }
        // One runner's share of a rate or a count says nothing about a lower bound.
        let specs = self
            .plan
            .abort_thresholds
            .iter()
            .filter_map(|text| ThresholdSpec::parse(text).ok());
        let specs: Vec<_> = specs.filter(ThresholdSpec::is_upper_bound).collect();
        let thresholds =
            LiveThresholds::new(&specs, interval, Arc::clone(&self.classes), &self.failure);
        let (events, receiver) = mpsc::channel(MAX_BUFFERED_EVENTS);
        std::thread::scope(|scope| {
            scope.spawn(|| runtime.block_on(self.exchange_messages(receiver)));
            load(Some(&mut EventSender {
                plan: self.plan,
                feed: thresholds.feed(&self.failure),
                events,
            }))
        })
    }

    /// Waits on standby. Returns false if the launcher has gone.
    pub(crate) async fn wait_for_start(&self) -> bool {
        let launcher_gone = async {
            let Some(limit) = self.plan.standby_timeout() else {
                return std::future::pending().await;
            };
            let mut heartbeats = self.heartbeat.subscribe();
            while timeout(limit, heartbeats.changed()).await.is_ok() {}
        };
        tokio::select! {
            () = self.start.notified() => true,
            () = launcher_gone => false,
        }
    }

    async fn exchange_messages(&self, events: mpsc::Receiver<TimedEvent>) {
        let on_command = |command| match command {
            // A renewed watch repeats the latest command.
            Command::Heartbeat(number) => {
                self.heartbeat
                    .send_if_modified(|latest| std::mem::replace(latest, number) != number);
            }
            Command::Start => self.start.notify_one(),
            Command::End => self.stop.end(),
            Command::Stop => self.stop.stop(),
        };
        tokio::select! {
            () = self.store.watch_commands(self.plan.count, &on_command), if self.plan.accepts_commands() => {}
            () = self.post_events(events) => {}
        }
    }

    async fn post_events(&self, mut events: mpsc::Receiver<TimedEvent>) {
        let Some(first) = events.recv().await else {
            return;
        };
        let period = post_period(self.store, self.runner, self.plan.count);
        let stagger = self.store.delivery_delay(self.runner);
        // Spread the messages of all runners over the period.
        let mut due = Instant::now() + period * self.runner / self.plan.count;
        let mut message = Message {
            events: vec![first],
            ..Message::default()
        };
        let (mut number, mut posted_classes) = (0, Vec::new());
        loop {
            tokio::select! {
                biased;
                // Post a failure early, because that post shows whether the launcher is reachable.
                () = self.failure.stopped(), if !message.has_failed => {
                    message.has_failed = true;
                    due = due.min(Instant::now() + stagger);
                }
                event = events.recv(), if !message.is_last => {
                    message.is_last = event.is_none();
                    let ends_phase = event.as_ref().is_some_and(|timed| matches!(timed.event, PhaseEvent::End));
                    if message.is_last || ends_phase && self.runner < SAMPLE_SIZE {
                        due = due.min(Instant::now() + stagger);
                    }
                    message.events.extend(event);
                }
                () = sleep_until(due) => {
                    let classes = self.classes.export();
                    if classes != posted_classes {
                        message.classes.clone_from(&classes);
                        posted_classes = classes;
                    }
                    message.has_aborted |= self.post_or_abort(number, &message).await;
                    if message.is_last {
                        return;
                    }
                    message.events.clear();
                    message.classes.clear();
                    number += 1;
                    due = Instant::now() + period;
                }
            }
        }
    }

    /// Returns true if the runner has stopped its load, because a threshold failed while the launcher was unreachable.
    async fn post_or_abort(&self, number: u64, message: &Message) -> bool {
        if self.abandoned.is_stopped() {
            if message.has_failed {
                self.abort();
            }
            return message.has_failed;
        }
        let mut post = pin!(self.post(number, message));
        if timeout(MAX_POST_TIME, &mut post).await.is_ok() {
            return false;
        }
        // The post is overdue, so a failure before it completes aborts the load.
        tokio::select! {
            () = &mut post => return false,
            () = self.failure.stopped(), if !self.stop.is_stopped() => self.abort(),
        }
        post.await;
        true
    }

    fn abort(&self) {
        if !self.stop.is_stopped() {
            self.stop.stop();
            print_message("a threshold failed, and the launcher is unreachable: aborting the load");
        }
    }

    async fn post(&self, number: u64, message: &Message) {
        // Writing to memory cannot fail.
        let bytes = message.encode().unwrap_or_default();
        for _ in 0..POST_ATTEMPTS {
            match self.store.enqueue(self.runner, number, &bytes).await {
                Ok(unread) if unread > MAX_UNREAD_MESSAGES => {
                    print_message(
                        "the launcher has stopped reading: no further intervals are sent",
                    );
                    return self.abandoned.stop();
                }
                Ok(_) => return,
                Err(error) => tracing::warn!("cannot post the intervals: {error}"),
            }
            sleep(RETRY_DELAY).await;
        }
    }
}

struct EventSender<'a> {
    plan: &'a Plan,
    feed: LoadFeed,
    events: mpsc::Sender<TimedEvent>,
}

impl EventSender<'_> {
    fn send(&mut self, phase: &str, mut event: PhaseEvent) {
        let phase = self
            .plan
            .phase_names
            .get(phase)
            .map_or(phase, String::as_str)
            .to_owned();
        if let PhaseEvent::Interval(interval) = &mut event {
            interval.phase.clone_from(&phase);
        }
        event.apply_to(&mut self.feed, &phase);
        let time = SystemTime::now();
        self.events.try_send(TimedEvent { phase, time, event }).ok();
    }
}

impl PhaseListener for EventSender<'_> {
    fn on_start(&mut self, phase: &PhaseConfig) {
        self.send(&phase.name, PhaseEvent::Start);
    }

    fn on_interval(&mut self, phase: &PhaseConfig, interval: Interval) {
        self.send(&phase.name, PhaseEvent::Interval(interval));
    }

    fn on_end(&mut self, phase: &MeasuredPhase) {
        self.send(&phase.report.name, PhaseEvent::End);
    }
}
