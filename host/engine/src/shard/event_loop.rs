//! The thread of a shard, which runs each phase from opening the source to sending the report.
//!
//! Two tasks run a [`Phase`]. [`drive`] handles the timers, the stops and the ends of the intervals, and [`pacer`] releases the
//! arrivals. A phase is *closed* once it sends no more requests, and *done* once all its requests have finished.

mod pending_stop;
mod preparation;

use std::{
    cell::RefCell,
    panic::{AssertUnwindSafe, catch_unwind},
    rc::Rc,
    sync::{Arc, mpsc as std_mpsc},
    thread,
    time::{Duration, Instant},
};

use tokio::{
    runtime::{self, LocalOptions},
    sync::{mpsc, oneshot, watch},
    task::{spawn_local, yield_now},
};

use self::pending_stop::PendingStop;
use super::{
    measurement_intervals::{IntervalSplitter, ShardInterval},
    outage_detection::OutageDetector,
    phase::{Phase, Progress, Signals, with_phase},
    read_coalescing,
    thread_cpu_time::ThreadTime,
};
use crate::{
    config::{EngineConfig, Growth, Pacing, PhaseConfig, Target},
    histogram::TimeHistogram,
    measure::{
        recorder::{RawMode, RecordKey, Recorder},
        watch_latency::LastWrites,
    },
    net::{ConnectError, connection_pool::ConnectionPool, in_flight_request::Clients},
    phase_result::{EndReason, ShardReport},
    rate_limiter::{
        clock::as_ns,
        timer::{Timer, reduce_timer_slack},
    },
    request::{ShardContext, SourceError, SourceFactory},
    stop_signal::{StopSignal, StopState},
};

/// Commands from the engine to a shard, between phases.
pub(crate) enum Command {
    Connect {
        target: Arc<Target>,
        config: Arc<EngineConfig>,
        connections: Vec<u32>,
        reply: std_mpsc::Sender<Result<ConnectStats, ConnectError>>,
    },
    Run(Box<Assignment>),
}

/// Statistics of the connection pool that a shard has opened.
pub(crate) struct ConnectStats {
    pub(crate) connect_times: Vec<Duration>,
    pub(crate) max_streams: Option<u32>,
}

/// One shard's part of a phase.
pub(crate) struct Assignment {
    pub(crate) phase_config: Arc<PhaseConfig>,
    pub(crate) config: Arc<EngineConfig>,
    pub(crate) factory: SourceFactory,
    /// Counts only the shards that have clients in this phase.
    pub(crate) context: ShardContext,
    pub(crate) clients: Vec<u32>,
    /// Stops the phase at the user's request.
    pub(crate) stop: watch::Receiver<StopState>,
    /// Stops the phase on all shards when it fails on any shard.
    pub(crate) stop_all: StopSignal,
    pub(crate) last_writes: LastWrites,
    /// Ends the phase when the server has been unreachable for too long; `None` means never.
    pub(crate) outage: Option<OutageDetector>,
    /// Receives the common start time of all shards. The sender is dropped if a shard cannot start.
    pub(crate) start_time: oneshot::Receiver<Instant>,
    pub(crate) messages: std_mpsc::Sender<ShardMessage>,
}

impl Assignment {
    /// The clients that exist at the start. If clients are added on demand, each connection starts with one client.
    fn initial_clients(&self) -> &[u32] {
        let is_fixed = self.phase_config.growth == Growth::Fixed;
        let is_initial = |client: &u32| is_fixed || *client < self.config.conns;
        self.clients
            .split_at(self.clients.partition_point(is_initial))
            .0
    }
}

/// Messages from a shard to the engine during a phase.
pub(crate) enum ShardMessage {
    /// The source is open and the clients are connected, or one of these steps failed.
    Ready {
        result: Result<Vec<RecordKey>, SourceError>,
        shard: u32,
        /// Returns merged recorders to the shard, which reuses their memory.
        recycle: std_mpsc::Sender<Box<Recorder>>,
    },
    Interval {
        shard: u32,
        interval: ShardInterval,
    },
    /// The phase is over; contains the last, shorter interval.
    Done {
        shard: u32,
        interval: ShardInterval,
        report: Box<ShardReport>,
        end_reason: EndReason,
        /// How long the shard sent requests, excluding the drain period.
        length_ns: u64,
        /// True if the source provided the arrival times.
        is_replay: bool,
    },
}

/// Starts the thread of a shard.
pub(crate) fn spawn(
    shard: u32,
    commands: mpsc::UnboundedReceiver<Command>,
) -> std::io::Result<thread::JoinHandle<()>> {
    thread::Builder::new()
        .name(format!("kperf-shard-{shard}"))
        .spawn(move || {
            if catch_unwind(AssertUnwindSafe(|| serve(shard, commands))).is_err() {
                tracing::error!(shard, "load generator thread panicked");
            }
        })
}

fn serve(shard: u32, commands: mpsc::UnboundedReceiver<Command>) {
    reduce_timer_slack();
    let runtime = runtime::Builder::new_current_thread()
        .enable_all()
        .on_thread_park(read_coalescing::before_park)
        .build_local(LocalOptions::default());
    match runtime {
        Ok(runtime) => runtime.block_on(command_loop(commands)),
        Err(error) => {
            tracing::error!(shard, %error, "cannot create the async runtime of a load generator thread")
        }
    }
}

/// Executes commands until the engine is dropped.
async fn command_loop(mut commands: mpsc::UnboundedReceiver<Command>) {
    let mut pool: Option<ConnectionPool> = None;
    while let Some(command) = commands.recv().await {
        match command {
            Command::Connect {
                target,
                config,
                connections,
                reply,
            } => {
                let result = ConnectionPool::open(target, &config, &connections).await;
                let result = result.map(|(opened, connect_times)| ConnectStats {
                    connect_times,
                    max_streams: pool.insert(opened).max_streams(),
                });
                // Sending fails if the engine has already returned because another shard failed to connect.
                let _ = reply.send(result);
            }
            Command::Run(assignment) => {
                if let Some(pool) = &pool {
                    run_phase(*assignment, pool).await;
                }
            }
        }
    }
    if let Some(pool) = &pool {
        pool.close();
        // Give the connections' tasks time to send GOAWAY.
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
}

/// Runs one phase, and always reports how it ended.
async fn run_phase(mut assignment: Assignment, pool: &ConnectionPool) {
    let shard = assignment.context.shard;
    let (recycle, recycled) = std_mpsc::channel();
    let (result, prepared) = match preparation::prepare(&assignment, pool).await {
        Ok((workload, connections)) => (
            Ok(workload.templates.keys.clone()),
            Some((workload, connections)),
        ),
        Err(error) => (Err(error), None),
    };
    let ready = ShardMessage::Ready {
        result,
        shard,
        recycle,
    };
    // Sending fails if the engine has abandoned this phase.
    let is_sent = assignment.messages.send(ready).is_ok();
    let Some((workload, connections)) = prepared.filter(|_| is_sent) else {
        return;
    };
    let Ok(start) = (&mut assignment.start_time).await else {
        return;
    };
    let is_replay = workload.feed.owns_arrivals();
    // Discard the times of the dials before the phase, because no request has waited for them.
    pool.take_slowest_dial();
    let phase = Phase::new(start, &assignment, workload, pool, connections);
    let phase = Rc::new(RefCell::new(phase));
    let mut intervals = IntervalSplitter::new(
        &pool.counters,
        recycled,
        RawMode::from_config(&assignment.config),
    );
    pool.set_clients(Some(Rc::clone(&phase) as Rc<dyn Clients>));
    let timer = Timer::new();
    while Instant::now() < start {
        timer.sleep_until(start).await;
    }
    let thread_start = ThreadTime::now();
    // In an open loop, a delayed read would delay the next step of a workflow, and so inflate the workflow's latency.
    let is_open_loop = assignment.phase_config.pacing.is_open_loop();
    let coalescing_window = if is_open_loop && phase.borrow().templates.has_workflows() {
        Duration::ZERO
    } else {
        assignment.config.effective_coalescing_window()
    };
    let observed_phase = Rc::clone(&phase);
    read_coalescing::start(
        coalescing_window,
        pool.active_connections(assignment.clients.len()),
        Box::new(move || observed_phase.borrow().traffic()),
    );
    let end_reason = drive(&assignment, &phase, start, pool, &mut intervals).await;
    pool.set_clients(None);
    read_coalescing::stop();
    let mut phase = phase.borrow_mut();
    let concurrency = phase.release_connections();
    let flushed = phase.feed.flush_outcomes();
    let end_reason = match phase.take_failure().or(flushed.err()) {
        Some(error) => EndReason::Failed(error),
        None => end_reason,
    };
    let interval = intervals.end_interval(&mut phase, &pool.counters);
    let end = phase.progress();
    let (sending, mut length_ns) = sending_period(&phase, &assignment.phase_config, end);
    let max_length_ns = assignment.phase_config.duration.map_or(u64::MAX, as_ns);
    let last_watch_end_ns = phase.totals.last_watch_end_ns.min(max_length_ns);
    // A closed loop has no schedule, so its rates follow from the time for which its clients were busy.
    if !is_open_loop && !is_replay {
        length_ns = length_ns.max(last_watch_end_ns);
    }
    let report = Box::new(ShardReport {
        shard,
        cpu: (end.thread - thread_start).cpu,
        sending: Duration::from_nanos(sending.at_ns),
        sending_cpu: (sending.thread - thread_start).cpu,
        sending_cpu_wait: (sending.thread - thread_start).cpu_wait,
        max_client_wait: Duration::from_nanos(phase.totals.max_client_wait_ns),
        max_gap: Duration::from_nanos(phase.totals.gaps.max_ns(end.at_ns)),
        first_success: phase
            .totals
            .gaps
            .first_success_ns()
            .map(Duration::from_nanos),
        final_gap: Duration::from_nanos(phase.totals.gaps.open_ns(end.at_ns)),
        overrun_until: Some(Duration::from_nanos(phase.totals.last_send_ns))
            .filter(|last_send| *last_send > Duration::from_nanos(sending.at_ns) + END_GRACE),
        last_success: Duration::from_nanos(phase.totals.last_success_ns),
        last_watch_end: Duration::from_nanos(last_watch_end_ns),
        // Left empty: `Merger` sums it from the intervals.
        send_lag: TimeHistogram::default(),
        streams: phase.totals.waits.take_stream_usage(),
        connection_waits: phase.totals.waits.connections,
        credential_waits: phase.totals.waits.credentials,
        slowest_dial: pool.take_slowest_dial(),
        concurrency,
        held_watches: phase.totals.held_watches,
        has_uncounted_drops: phase.totals.has_uncounted_drops,
    });
    let _ = assignment.messages.send(ShardMessage::Done {
        shard,
        interval,
        report,
        end_reason,
        length_ns,
        is_replay,
    });
}

/// Runs the phase until all its requests have finished. Returns the end reason; the caller checks for a source failure.
async fn drive(
    assignment: &Assignment,
    phase: &Rc<RefCell<Phase>>,
    start: Instant,
    pool: &ConnectionPool,
    intervals: &mut IntervalSplitter,
) -> EndReason {
    let phase_config = &assignment.phase_config;
    let signals = Rc::clone(&phase.borrow().signals);
    with_phase(phase, |phase| match phase.reschedule() {
        Ok(()) => phase.release(),
        Err(error) => phase.fail(error),
    });
    let pacer = spawn_local(pacer(Rc::clone(phase), Rc::clone(&signals)));
    let interval = assignment.config.interval.max(MIN_INTERVAL);
    let mut next_interval = start + interval;
    let mut next_heartbeat = Instant::now() + HEARTBEAT;
    let has_schedule = phase.borrow().rate_limiter.has_schedule();
    let grace = if has_schedule {
        END_GRACE
    } else {
        Duration::ZERO
    };
    let mut end = phase_config
        .duration
        .map(|duration| start + duration + grace);
    let mut stop = Some(assignment.stop.clone());
    let mut pending_stop: Option<PendingStop> = None;
    let mut end_reason = EndReason::Completed;
    // Reset the outage timer: opening the sources may already have taken longer than the maximum outage.
    if let Some(outage) = &assignment.outage {
        let is_connected = true;
        outage.is_exceeded(start, is_connected);
    }
    loop {
        if let Some(due) = pending_stop.take_if(|pending| pending.is_due(&phase.borrow())) {
            with_phase(phase, |phase| due.apply(phase));
        }
        phase
            .borrow_mut()
            .publish_last_writes(assignment.context.shard);
        if phase.borrow().is_done() {
            break;
        }
        let next_timer = phase.borrow().timers.next_expiry();
        let (is_closed, is_stopped) = (phase.borrow().is_closed(), phase.borrow().is_stopped());
        let next_poll = phase.borrow().next_credentials_poll();
        let stop_deadline = pending_stop.as_ref().map(|pending| pending.deadline);
        let timers = [next_timer, end, stop_deadline, Some(next_interval)];
        read_coalescing::set_next_timer(timers.into_iter().flatten().min());
        tokio::select! {
            biased;
            () = sleep_until(Some(next_heartbeat)) => {
                let pause = next_heartbeat.elapsed();
                next_heartbeat = Instant::now() + HEARTBEAT;
                if pause >= HEARTBEAT {
                    phase.borrow_mut().record_pause(pause);
                }
            }
            () = signals.runner.notified() => {}
            state = stopped(&mut stop) => match state {
                Some(StopState::Aborted) => {
                    end_reason = EndReason::Interrupted;
                    with_phase(phase, Phase::abort);
                    stop = None;
                }
                Some(state) => {
                    let is_interrupt = state == StopState::Stopped;
                    // After the last arrival, an interruption still cuts requests and iterations short.
                    if !is_closed || is_interrupt && end_reason == EndReason::Completed {
                        end_reason = EndReason::Interrupted;
                    }
                    with_phase(phase, Phase::end_schedule);
                    pending_stop = Some(PendingStop { deadline: Instant::now() + grace, is_interrupt });
                }
                None => stop = None,
            },
            () = sleep_until(stop_deadline) => {}
            () = assignment.stop_all.stopped(), if !is_stopped => with_phase(phase, Phase::stop),
            () = sleep_until(end) => {
                end = None;
                with_phase(phase, Phase::on_duration_elapsed);
            }
            () = sleep_until(next_timer) => with_phase(phase, Phase::fire_timers),
            () = sleep_until(Some(next_interval)) => {
                next_interval += interval;
                let last_response = Duration::from_nanos(phase.borrow().totals.last_response_ns);
                if start.elapsed() > last_response + MIN_SILENCE {
                    read_pending_responses().await;
                }
                let finished_interval = intervals.end_interval(&mut phase.borrow_mut(), &pool.counters);
                let shard = assignment.context.shard;
                let _ = assignment.messages.send(ShardMessage::Interval { shard, interval: finished_interval });
            }
            () = sleep_until(Some(next_poll)) => {
                let now = Instant::now();
                with_phase(phase, Phase::poll_credentials);
                if let Some(outage) = assignment.outage.as_ref().filter(|_| !is_closed)
                    && outage.is_exceeded(now, pool.is_connected())
                {
                    end_reason = EndReason::Unreachable(outage.max_duration);
                    with_phase(phase, Phase::stop);
                    assignment.stop_all.stop();
                }
            }
        }
    }
    pacer.abort();
    end_reason
}

/// The period of the timer that detects a pause of the process, and the shortest delay of that timer that counts as one.
const HEARTBEAT: Duration = Duration::from_millis(100);

/// An interval that ends this long after the last response may have ended in a pause of the process.
const MIN_SILENCE: Duration = Duration::from_millis(20);

/// Lets the runtime poll the sockets, and then lets the connections read from them. After a pause, the timers fire
/// first, so an interval would otherwise show its requests as stalled, without the send lag that reveals the pause.
async fn read_pending_responses() {
    yield_now().await;
    yield_now().await;
}

/// Drives the rate limiter: wakes the phase whenever an arrival is released, or more requests should be fetched.
async fn pacer(phase: Rc<RefCell<Phase>>, signals: Rc<Signals>) {
    let timer = Timer::new();
    // The number of sends that the connections have had the opportunity to write.
    let mut written = 0;
    while !phase.borrow().is_closed() {
        let next = with_phase(&phase, Phase::release_and_refill);
        if next.is_some_and(|next| next <= Instant::now()) {
            yield_now().await;
            continue;
        }
        // A sleep of the thread blocks the connections too, so it is skipped until they have written the latest sends.
        if let Some(next) = next.filter(|next| phase.borrow().can_idle_sleep(*next)) {
            if phase.borrow().totals.sends == written {
                thread::sleep(next.saturating_duration_since(Instant::now()));
                with_phase(&phase, Phase::release_after_idle_sleep);
            }
            written = phase.borrow().totals.sends;
            // Let the connections write their requests and read the responses that have arrived.
            yield_now().await;
            continue;
        }
        read_coalescing::set_next_arrival(next, phase.borrow().awaits_arrival());
        tokio::select! {
            () = signals.pacer.notified() => {}
            () = timer.sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
        }
        read_coalescing::set_next_arrival(None, false);
    }
}

/// The progress at the end of the shard's sending period, and the length of that period in nanoseconds. A last response
/// may take another minute, which must not distort the rate or the CPU usage.
fn sending_period(phase: &Phase, phase_config: &PhaseConfig, end: Progress) -> (Progress, u64) {
    let closed = phase.progress_at_close().unwrap_or(end);
    let closed_ns = closed.at_ns.min(phase.rate_limiter.schedule_end_ns());
    let is_replay = phase.feed.owns_arrivals();
    match phase_config.pacing {
        Pacing::OpenLoop { .. } | Pacing::Staged(_) if !is_replay => (closed, closed_ns),
        // A burst: most responses arrived after the last request had been sent.
        _ if closed.finished < end.finished - closed.finished => {
            (end, phase.totals.last_response_ns)
        }
        _ if is_replay => (closed, closed_ns),
        // In a closed loop, assume that the requests still in flight took as long as the others on average, within the
        // bounds that were measured.
        _ => {
            let scale = end.finished as f64 / closed.finished.max(1) as f64;
            let estimate_ns =
                ((closed_ns as f64 * scale) as u64).min(phase.totals.last_response_ns);
            (
                closed,
                estimate_ns.max(closed_ns).max(phase.totals.last_send_ns),
            )
        }
    }
}

/// Requests scheduled just before the planned end of a phase, or before a stop, may be sent up to this much later,
/// because such a delay is caused by the load generator and not by the server.
const END_GRACE: Duration = Duration::from_millis(20);
/// With shorter intervals, rotating the recorder would itself take a noticeable part of each interval.
const MIN_INTERVAL: Duration = Duration::from_millis(10);

async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline.into()).await,
        None => std::future::pending().await,
    }
}

/// Waits until the user stops the phase, or escalates the stop. Returns `None` if no further stop can arrive.
async fn stopped(stop: &mut Option<watch::Receiver<StopState>>) -> Option<StopState> {
    let Some(receiver) = stop else {
        return std::future::pending().await;
    };
    // A stop that was requested before the phase also counts.
    if *receiver.borrow() != StopState::Running && receiver.has_changed().unwrap_or(false) {
        return Some(*receiver.borrow_and_update());
    }
    match receiver.changed().await {
        Ok(()) => Some(*receiver.borrow_and_update()),
        Err(_) => None,
    }
}
