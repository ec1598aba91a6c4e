//! Opens connections on all shards, runs phases on them, and merges the results.
//!
//! All calls block, so make them from a thread without an async runtime. The shards and their connection pools live as
//! long as the engine and are shared by all phases of a run.

mod merge_measurements;

use std::{
    collections::BTreeMap,
    sync::{Arc, mpsc as std_mpsc},
    thread::JoinHandle,
    time::{Duration, Instant, SystemTime},
};

use tokio::sync::{mpsc, oneshot};

use crate::{
    config::{EngineConfig, Pacing, PhaseConfig, Protocol, Stage, Target},
    histogram::TimeHistogram,
    measure::watch_latency::LastWrites,
    net::{ConnectError, ConnectStage},
    phase_result::{Interval, PhaseResult},
    rate_limiter::clock::as_ns,
    request::{ShardContext, SourceError, SourceFactory},
    shard::{
        event_loop::{Assignment, Command, ShardMessage, spawn},
        outage_detection::OutageDetector,
    },
    stop_signal::StopSignal,
};
use merge_measurements::Merger;

#[derive(Debug)]
pub struct Engine {
    /// Client `i` belongs to the shard of connection `i % conns`, which is shard `i % conns % shards`.
    shards: Vec<ShardHandle>,
    config: Arc<EngineConfig>,
    report: ConnectReport,
}

#[derive(Debug)]
struct ShardHandle {
    commands: Option<mpsc::UnboundedSender<Command>>,
    thread: Option<JoinHandle<()>>,
}

/// The connections that were opened before the first phase.
#[derive(Clone, Debug)]
pub struct ConnectReport {
    pub count: u32,
    /// Number of shards; never more than the number of connections.
    pub shards: u32,
    pub protocol: Protocol,
    /// Time from dialling to the end of the last handshake, in nanoseconds.
    pub connect_time: TimeHistogram,
    /// The lowest concurrent stream limit that the server advertised on any connection; `None` for HTTP/1.1.
    pub max_streams: Option<u32>,
}

/// Delay between all shards being ready and their common start, so that every client is waiting for its first request
/// by then.
const START_MARGIN: Duration = Duration::from_millis(10);
/// How often the engine polls the stop signal while it waits for the start.
const STOP_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How often the engine checks that the shard threads are alive while no messages arrive.
const HEALTH_CHECK_INTERVAL: Duration = Duration::from_millis(500);

impl Engine {
    /// Opens all connections, including their handshakes. Returns the first error.
    pub fn connect(target: Target, config: EngineConfig) -> Result<Self, ConnectError> {
        let target = Arc::new(target);
        let conns = config.conns.max(1);
        let shards = config.shards.unwrap_or(1).clamp(1, conns);
        let config = Arc::new(EngineConfig { conns, ..config });
        let dial_error = |cause: &dyn std::fmt::Display| {
            ConnectError::other(target.url(), ConnectStage::Dial, cause)
        };
        let mut engine = Self {
            shards: Vec::with_capacity(shards as usize),
            report: ConnectReport {
                count: conns,
                shards,
                protocol: config.protocol,
                connect_time: TimeHistogram::default(),
                max_streams: None,
            },
            config,
        };
        let (reply, replies) = std_mpsc::channel();
        for shard in 0..shards {
            let (commands, receiver) = mpsc::unbounded_channel();
            let thread = spawn(shard, receiver).map_err(|error| dial_error(&error))?;
            // Connection `c` belongs to shard `c % shards`.
            let connections = (shard..conns).step_by(shards as usize).collect();
            let sent = commands.send(Command::Connect {
                target: Arc::clone(&target),
                config: Arc::clone(&engine.config),
                connections,
                reply: reply.clone(),
            });
            engine.shards.push(ShardHandle {
                commands: Some(commands),
                thread: Some(thread),
            });
            sent.map_err(|_| {
                dial_error(&"a load generator thread exited immediately after it started")
            })?;
        }
        drop(reply);
        for _ in 0..shards {
            let connected = replies
                .recv()
                .map_err(|_| dial_error(&"a load generator thread exited while connecting"))??;
            let report = &mut engine.report;
            report
                .connect_time
                .extend(connected.connect_times.into_iter().map(as_ns));
            report.max_streams = report
                .max_streams
                .into_iter()
                .chain(connected.max_streams)
                .min();
        }
        Ok(engine)
    }

    #[must_use]
    pub fn connections(&self) -> ConnectReport {
        self.report.clone()
    }

    /// Runs one phase to completion. Always returns a result; [`PhaseResult::end_reason`] shows whether the phase
    /// failed.
    pub fn run(
        &mut self,
        phase: &PhaseConfig,
        source: &SourceFactory,
        stop: &StopSignal,
        on_interval: &mut dyn FnMut(Interval),
    ) -> PhaseResult {
        self.run_at(None, phase, source, stop, on_interval)
    }

    /// Runs one phase that starts at a wall-clock time, or immediately if that time has passed. Sources are opened
    /// before the start.
    pub fn run_at(
        &mut self,
        start_at: Option<SystemTime>,
        phase: &PhaseConfig,
        source: &SourceFactory,
        stop: &StopSignal,
        on_interval: &mut dyn FnMut(Interval),
    ) -> PhaseResult {
        // Clients are assigned to shards round-robin, so with fewer clients than shards only the first shards take
        // part.
        let shards = self.report.shards.min(phase.clients.max(1));
        let mut merger = Merger::new(phase, &self.config, shards);
        if let Err(error) = validate(phase) {
            merger.fail(error);
            return merger.finish();
        }
        let stop_all = StopSignal::new();
        let (start_senders, receiver) =
            self.open_sources(phase, shards, source, stop, &stop_all, &mut merger);
        // No shard sends before the sources of all shards are open.
        let mut ready = BTreeMap::new();
        while ready.len() < shards as usize && !merger.has_failed() {
            let Some(message) = self.next_message(&receiver, shards, &mut merger) else {
                break;
            };
            if let ShardMessage::Ready {
                result,
                shard,
                recycle,
            } = message
            {
                match result {
                    Ok(keys) => {
                        ready.insert(shard, (keys, recycle));
                    }
                    Err(error) => merger.fail(error),
                }
            }
        }
        if merger.has_failed() {
            // Dropping `start_senders` ends the phase on the shards that are ready and waiting for the start.
            return merger.finish();
        }
        for (shard, (keys, recycle)) in ready {
            merger.add_shard(shard, keys, recycle);
        }
        if let Some(start_at) = start_at {
            wait_until(start_at, stop);
        }
        let start = Instant::now() + START_MARGIN;
        merger.set_start(SystemTime::now() + START_MARGIN);
        for sender in start_senders {
            // Sending fails if the shard has died, which `next_message` notices.
            let _ = sender.send(start);
        }
        while !merger.is_complete() {
            if let Some(message) = self.next_message(&receiver, shards, &mut merger) {
                merger.on_message(message, on_interval);
            }
            if merger.has_failed() {
                stop_all.stop();
            }
        }
        merger.finish()
    }

    /// Assigns a phase to its shards, which open their sources and wait for the start.
    fn open_sources(
        &self,
        phase: &PhaseConfig,
        shards: u32,
        source: &SourceFactory,
        stop: &StopSignal,
        stop_all: &StopSignal,
        merger: &mut Merger,
    ) -> (
        Vec<oneshot::Sender<Instant>>,
        std_mpsc::Receiver<ShardMessage>,
    ) {
        let (messages, receiver) = std_mpsc::channel();
        let phase = Arc::new(phase.clone());
        // `max_outage` applies only to phases without a duration. Other phases end on their own, and count the arrivals
        // that were scheduled during an outage.
        let outage = self
            .config
            .max_outage
            .filter(|_| phase.duration.is_none())
            .map(OutageDetector::new);
        let last_writes = LastWrites::new(shards);
        let mut start_senders = Vec::new();
        for (index, shard) in (0..shards).zip(&self.shards) {
            let (start_sender, start_receiver) = oneshot::channel();
            start_senders.push(start_sender);
            let clients = (0..phase.clients)
                .filter(|client| client % self.config.conns % self.report.shards == index)
                .collect();
            let assignment = Assignment {
                phase_config: Arc::clone(&phase),
                config: Arc::clone(&self.config),
                factory: Arc::clone(source),
                context: ShardContext {
                    shard: index,
                    shards,
                },
                clients,
                stop: stop.subscribe(),
                stop_all: stop_all.clone(),
                last_writes: last_writes.clone(),
                outage: outage.clone(),
                start_time: start_receiver,
                messages: messages.clone(),
            };
            let is_sent = shard
                .commands
                .as_ref()
                .is_some_and(|commands| commands.send(Command::Run(Box::new(assignment))).is_ok());
            if !is_sent {
                merger.fail(shard_died(index));
            }
        }
        (start_senders, receiver)
    }

    /// Receives the next shard message. Returns `None` if a shard has died, and reports the failure to `merger`.
    fn next_message(
        &self,
        receiver: &std_mpsc::Receiver<ShardMessage>,
        shards: u32,
        merger: &mut Merger,
    ) -> Option<ShardMessage> {
        loop {
            match receiver.recv_timeout(HEALTH_CHECK_INTERVAL) {
                Ok(message) => return Some(message),
                Err(std_mpsc::RecvTimeoutError::Disconnected) => {
                    (0..shards).for_each(|index| merger.on_shard_died(index, shard_died(index)));
                    return None;
                }
                Err(std_mpsc::RecvTimeoutError::Timeout) => {
                    for (index, shard) in (0..shards).zip(&self.shards) {
                        if shard.thread.as_ref().is_none_or(JoinHandle::is_finished)
                            && !merger.is_done(index)
                        {
                            merger.on_shard_died(index, shard_died(index));
                            return None;
                        }
                    }
                }
            }
        }
    }
}

impl Drop for Engine {
    fn drop(&mut self) {
        for shard in &mut self.shards {
            shard.commands = None;
        }
        for shard in &mut self.shards {
            if let Some(thread) = shard.thread.take()
                && thread.join().is_err()
            {
                tracing::error!("a load generator thread panicked");
            }
        }
    }
}

fn shard_died(shard: u32) -> SourceError {
    SourceError {
        code: "internal".to_owned(),
        message: format!(
            "load generator thread {shard} exited unexpectedly, which is a bug in kperf-host; results of the other threads are preserved"
        ),
    }
}

/// Sleeps until shortly before the wall-clock time `start_at`, or until the phase is stopped.
fn wait_until(start_at: SystemTime, stop: &StopSignal) {
    while !stop.is_stopped() {
        // The system clock may be adjusted during the wait, so read it again.
        let remaining = start_at
            .duration_since(SystemTime::now())
            .unwrap_or_default()
            .saturating_sub(START_MARGIN);
        if remaining.is_zero() {
            return;
        }
        std::thread::sleep(remaining.min(STOP_POLL_INTERVAL));
    }
}

/// Rejects an invalid phase configuration.
fn validate(phase: &PhaseConfig) -> Result<(), SourceError> {
    let invalid = |reason: &str| {
        Err(SourceError {
            code: "invalid-plan".to_owned(),
            message: format!("phase {:?}: {reason}", phase.name),
        })
    };
    if phase.clients == 0 {
        return invalid("at least one client is required");
    }
    if let Pacing::OpenLoop { rate_per_sec } = phase.pacing
        && !(rate_per_sec.is_finite() && rate_per_sec > 0.0)
    {
        return invalid(
            "the rate must be a finite number greater than 0; for unlimited load (a closed loop), set no rate",
        );
    }
    if let Pacing::Staged(stages) = &phase.pacing {
        let is_valid = |stage: Stage| stage.rate_per_sec.is_finite() && stage.rate_per_sec >= 0.0;
        if !stages.iter().all(is_valid) {
            return invalid("the rate of each stage must be a finite number and not negative");
        }
        if phase.duration.is_none() {
            return invalid("a phase with stages requires a duration");
        }
    }
    Ok(())
}
