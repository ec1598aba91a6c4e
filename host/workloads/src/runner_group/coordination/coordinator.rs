//! The launcher's side of the coordination: it sums the runners' intervals, and stops the runners.
//!
//! The launcher and the runners exchange messages through a [`Store`]. The first [`SAMPLE_SIZE`] runners are the *sample*,
//! which posts at the shortest period in a group of any size. Each runner also evaluates the aborting thresholds on its own
//! requests. That *estimate* stops the load if the sums of the whole group would arrive too late.

use std::{collections::BTreeSet, pin::pin, time::Duration};

use kperf_engine::StopSignal;
use kperf_monitoring::server_metrics::request_labels::SeriesClasses;
use kperf_pods::{Command, Store, runner_group::Plan};
use kperf_process::{exit_code::ExitError, terminal::warnings::WarningPrinter};
use kperf_report::{Finding, Report};
use kperf_results::names::code;
use tokio::{
    sync::mpsc,
    task::JoinSet,
    time::{sleep, timeout},
};

use super::{PhaseEvent, SAMPLE_SIZE, interval_sums::IntervalSums, message::Message, post_period};

/// If runners post less often, their sums are too late for an abort, and the estimates of the sample decide.
const MAX_TIMELY_PERIOD: Duration = Duration::from_secs(3);
/// The sums do not wait for a runner whose message is this long overdue, although the store works.
const MAX_SILENCE: Duration = Duration::from_secs(4);
const HEARTBEATS_PER_TIMEOUT: u32 = 20;

pub(crate) struct Coordinator<'a> {
    pub store: Store,
    pub plan: &'a Plan,
    /// Receives the classes of the runners' series.
    pub(crate) classes: &'a SeriesClasses,
    /// Passed on to runners that accept commands.
    pub stop: &'a StopSignal,
    pub warnings: &'a WarningPrinter,
}

/// What the launcher has learned from the messages, apart from the intervals.
#[derive(Default)]
pub struct StreamSummary {
    sent: u64,
    finished: u64,
    /// Triggered if the runners' own estimates stop the load.
    estimated_abort: StopSignal,
}

impl StreamSummary {
    /// Returns whether the intervals had all requests and responses of the merged report. The last intervals may have
    /// only responses, which are the slowest.
    pub fn covers(&self, report: &Report) -> bool {
        let all = &report.overall;
        self.sent >= all.sent && self.finished >= all.succeeded.saturating_add(all.failed)
    }

    pub fn finding(&self) -> Option<Finding> {
        let message = "the load was stopped because a threshold failed on the requests of single runners, before the data of the whole group had arrived";
        self.estimated_abort
            .is_stopped()
            .then(|| Finding::warning(code::RUNNER_GROUP_ESTIMATED_ABORT, message))
    }
}

impl Coordinator<'_> {
    /// Passes the events of the whole group to `on_event`, from `started` until `finished`. Also returns the result of
    /// `finished`, which is false if reports may still arrive.
    pub(crate) async fn run(
        &self,
        started: impl Future,
        finished: impl Future<Output = Result<bool, ExitError>>,
        on_event: &mut (dyn FnMut(&str, PhaseEvent) + Send),
    ) -> (Result<bool, ExitError>, StreamSummary) {
        let (mut summary, done) = (StreamSummary::default(), StopSignal::new());
        let estimated_abort = summary.estimated_abort.clone();
        let wait = async {
            let status = finished.await;
            match status {
                Ok(_) => done.stop(),
                Err(_) => done.abort(),
            }
            status
        };
        let receive = async {
            tokio::select! {
                _ = started => {}
                () = done.stopped() => {}
            }
            if self.plan.streams_intervals {
                self.receive(&done, &mut summary, on_event).await;
            }
            done.stopped().await;
        };
        let coordinate = async {
            tokio::select! {
                () = receive => {}
                () = self.forward_stop(&estimated_abort) => {}
                () = done.aborted() => {}
            }
        };
        let (status, ()) = tokio::join!(wait, coordinate);
        (status, summary)
    }

    /// Never returns.
    async fn forward_stop(&self, estimated_abort: &StopSignal) {
        if self.plan.accepts_commands() {
            tokio::select! {
                biased;
                () = self.stop.interrupted() => {}
                () = estimated_abort.stopped() => {}
                () = self.stop.stopped() => {
                    self.send(Command::End).await;
                    self.stop.interrupted().await;
                }
            }
            self.send(Command::Stop).await;
        } else {
            // Without commands, runners can only be terminated, so a regular end becomes an interruption.
            self.stop.stopped().await;
            self.stop.stop();
        }
        std::future::pending().await
    }

    /// Keeps runners on standby waiting until `release` is ready.
    pub(crate) async fn send_heartbeats_until<T>(&self, release: impl Future<Output = T>) -> T {
        let Some(limit) = self.plan.standby_timeout() else {
            return release.await;
        };
        let (mut release, mut number) = (pin!(release), 0);
        loop {
            if let Ok(released) = timeout(limit / HEARTBEATS_PER_TIMEOUT, &mut release).await {
                return released;
            }
            // A heartbeat must replace no other command, and must not conflict with the proposal of the start time.
            if matches!(self.store.read_start().await, Ok(Some(_))) && !self.stop.is_stopped() {
                number += 1;
                // The next heartbeat makes up for a lost one.
                self.store
                    .send_command(Command::Heartbeat(number))
                    .await
                    .ok();
            }
        }
    }

    /// Retries until the store has the command.
    pub(crate) async fn send(&self, command: Command) {
        while let Err(error) = self.store.send_command(command).await {
            self.warnings
                .warn(format_args!("runner group {}: {error}", self.plan.name));
            sleep(MAX_TIMELY_PERIOD).await;
        }
    }

    async fn receive(
        &self,
        done: &StopSignal,
        summary: &mut StreamSummary,
        on_event: &mut (dyn FnMut(&str, PhaseEvent) + Send),
    ) {
        let count = self.plan.count;
        let (sender, mut messages) = mpsc::channel(1);
        let read = |runner| {
            read_queue(
                self.store.clone(),
                (runner, count),
                done.clone(),
                sender.clone(),
            )
        };
        let _readers: JoinSet<()> = (0..count).map(read).collect();
        drop(sender);
        let is_timely = post_period(&self.store, count - 1, count) <= MAX_TIMELY_PERIOD;
        let (mut awaited, mut failed) = (BTreeSet::from_iter(0..count), BTreeSet::new());
        let mut sums = IntervalSums::default();
        while let Some((runner, message)) = messages.recv().await {
            if message.is_last {
                awaited.remove(&runner);
            } else {
                awaited.insert(runner);
            }
            if message.has_failed && runner < SAMPLE_SIZE {
                failed.insert(runner);
            }
            let has_half_of_sample_failed = 2 * failed.len() >= SAMPLE_SIZE as usize;
            let sample_decides = !is_timely && has_half_of_sample_failed && !message.is_last;
            if message.has_aborted || sample_decides {
                summary.estimated_abort.stop();
            }
            self.classes.import(message.classes);
            for event in message.events {
                sums.add(runner, event);
            }
            while let Some(sum) = sums.pop(&awaited) {
                if let PhaseEvent::Interval(interval) = &sum.event {
                    for series in &interval.series {
                        summary.sent += series.sent;
                        summary.finished += series.succeeded + series.failed;
                    }
                }
                on_event(&sum.phase, sum.event);
            }
        }
    }
}

/// Passes on the messages of a runner. For a silent runner, it passes on an empty last message, and keeps reading.
async fn read_queue(
    store: Store,
    (runner, count): (u32, u32),
    done: StopSignal,
    messages: mpsc::Sender<(u32, Message)>,
) {
    let post_period = post_period(&store, runner, count);
    let period = if runner < SAMPLE_SIZE {
        post_period / 2
    } else {
        post_period
    };
    let (mut acknowledged, mut next, mut silence) = (Vec::new(), 0, Duration::ZERO);
    // Spread the reads of all runners over the period.
    let mut delay = period * runner / count;
    loop {
        let is_done = timeout(delay, done.stopped()).await.is_ok();
        if is_done {
            sleep(store.delivery_delay(runner)).await;
        }
        // The wait for the runners reports a broken store.
        if let Ok(queue) = store.read_queue(runner, &acknowledged).await {
            silence += period;
            acknowledged = queue.keys().copied().collect();
            for (number, bytes) in queue.range(next..) {
                (next, silence) = (number.saturating_add(1), Duration::ZERO);
                // The requests of a corrupt message are missing from the summary.
                let message = Message::decode(bytes).unwrap_or_default();
                let is_last = message.is_last;
                if messages.send((runner, message)).await.is_err() || is_last {
                    return;
                }
            }
        }
        if is_done || silence > post_period + MAX_SILENCE {
            messages
                .send((
                    runner,
                    Message {
                        is_last: true,
                        ..Message::default()
                    },
                ))
                .await
                .ok();
        }
        if is_done {
            return;
        }
        delay = period;
    }
}
