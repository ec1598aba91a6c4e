//! The thread of a shard, which runs each phase from opening the source to sending the report.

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

use super::{
    credentials::Credentials,
    feed::{Feed, MAX_PREFETCH, guarded},
    intervals::{Intervals, Piece},
    outage::Outage,
    park,
    phase::{Phase, Progress, Signals, Work, call},
    templates::{Templates, base_headers},
    thread_time::ThreadTime,
};
use crate::{
    histogram::TimeHistogram,
    measure::recorder::{KeptExchanges, Recorder},
    net::{ConnectError, connection::Connection, exchange::Clients, pool::Pool},
    pace::{
        clock::as_ns,
        dispatch::{Dispatch, Limits},
        schedule::{Arrivals, ConstantRate, Replay, Share},
        timer::{Timer, sharpen_thread_timers},
    },
    plan::{EngineConfig, Pace, PhasePlan, Target},
    request::{ShardContext, SourceError, SourceFactory},
    result::{Ended, ShardReport},
    stop::{Stop, StopState},
};

/// Commands from the engine to a shard, between phases.
pub(crate) enum Command {
    Connect {
        target: Arc<Target>,
        config: Arc<EngineConfig>,
        connections: Vec<u32>,
        reply: std_mpsc::Sender<Result<Connected, ConnectError>>,
    },
    Run(Box<Assignment>),
}

/// Statistics of the connection pool that a shard has opened.
pub(crate) struct Connected {
    pub(crate) connect_times: Vec<Duration>,
    pub(crate) max_streams: Option<u32>,
}

/// One shard's part of a phase.
pub(crate) struct Assignment {
    pub(crate) plan: Arc<PhasePlan>,
    pub(crate) config: Arc<EngineConfig>,
    pub(crate) factory: SourceFactory,
    /// Counts only the shards that have clients in this phase.
    pub(crate) context: ShardContext,
    pub(crate) clients: Vec<u32>,
    /// Stops the phase at the user's request.
    pub(crate) stop: watch::Receiver<StopState>,
    /// Stops the phase on all shards when it fails on any shard.
    pub(crate) all_shards: Stop,
    /// Ends the phase when the server has been unreachable for too long; `None` means never.
    pub(crate) outage: Option<Outage>,
    /// Receives the common start time of all shards. The sender is dropped if a shard cannot start.
    pub(crate) go: oneshot::Receiver<Instant>,
    pub(crate) messages: std_mpsc::Sender<ShardMessage>,
}

/// Messages from a shard to the engine during a phase.
pub(crate) enum ShardMessage {
    /// The source is open and the clients are connected, or one of these steps failed.
    Ready {
        result: Result<Vec<Arc<str>>, SourceError>,
        shard: u32,
        /// Returns merged recorders to the shard, which reuses their memory.
        recycle: std_mpsc::Sender<Box<Recorder>>,
    },
    Interval {
        shard: u32,
        piece: Piece,
    },
    /// The phase is over; contains the last, shorter interval.
    Done {
        shard: u32,
        piece: Piece,
        report: Box<ShardReport>,
        ended: Ended,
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
                tracing::error!(shard, "shard thread panicked");
            }
        })
}

fn serve(shard: u32, commands: mpsc::UnboundedReceiver<Command>) {
    sharpen_thread_timers();
    let runtime = runtime::Builder::new_current_thread()
        .enable_all()
        .on_thread_park(park::before_park)
        .build_local(LocalOptions::default());
    match runtime {
        Ok(runtime) => runtime.block_on(obey(commands)),
        Err(error) => tracing::error!(shard, %error, "cannot create the shard's runtime"),
    }
}

/// Executes commands until the engine is dropped.
async fn obey(mut commands: mpsc::UnboundedReceiver<Command>) {
    let mut pool: Option<Pool> = None;
    while let Some(command) = commands.recv().await {
        match command {
            Command::Connect {
                target,
                config,
                connections,
                reply,
            } => {
                let result = Pool::open(target, &config, &connections).await;
                let result = result.map(|(opened, connect_times)| Connected {
                    connect_times,
                    max_streams: pool.insert(opened).max_streams(),
                });
                // Sending fails if the engine has already returned because another shard failed to connect.
                let _ = reply.send(result);
            }
            Command::Run(assignment) => {
                if let Some(pool) = &pool {
                    phase(*assignment, pool).await;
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
async fn phase(mut assignment: Assignment, pool: &Pool) {
    let shard = assignment.context.shard;
    let (recycle, recycled) = std_mpsc::channel();
    let (result, prepared) = match prepare(&assignment, pool).await {
        Ok((work, connections)) => (Ok(work.templates.names.clone()), Some((work, connections))),
        Err(error) => (Err(error), None),
    };
    let ready = ShardMessage::Ready {
        result,
        shard,
        recycle,
    };
    // Sending fails if the engine has abandoned this phase.
    let is_heard = assignment.messages.send(ready).is_ok();
    let Some((mut work, connections)) = prepared.filter(|_| is_heard) else {
        return;
    };
    let Ok(start) = (&mut assignment.go).await else {
        return;
    };
    let is_replay = work.feed.owns_arrivals();
    let base = base_headers(&assignment.config);
    let mut credentials = Credentials::new(pool, base, start);
    credentials.prepare(&mut work.templates);
    let phase = Phase::new(start, &assignment, work, connections);
    let phase = Rc::new(RefCell::new(phase));
    let mut intervals = Intervals::new(
        &pool.counts,
        recycled,
        KeptExchanges::of(&assignment.config),
    );
    pool.set_clients(Some(Rc::clone(&phase) as Rc<dyn Clients>));
    let timer = Timer::new();
    while Instant::now() < start {
        timer.sleep_until(start).await;
    }
    let thread_before = ThreadTime::now();
    let pile_up = assignment.config.usable_pile_up();
    park::configure(pile_up, pool.used_by(assignment.clients.len()));
    let ended = drive(
        &assignment,
        &phase,
        start,
        pool,
        &mut credentials,
        &mut intervals,
    )
    .await;
    pool.set_clients(None);
    park::configure(Duration::ZERO, 1);
    let mut phase = phase.borrow_mut();
    let heard = phase.feed.send_outcomes();
    let ended = match phase.take_failure().or(heard.err()) {
        Some(error) => Ended::Failed(error),
        None => ended,
    };
    let piece = intervals.take(&mut phase, &pool.counts);
    let end = phase.progress();
    let (sending, length_ns) = sending(&phase, &assignment.plan, end);
    let report = Box::new(ShardReport {
        shard,
        cpu: (end.thread - thread_before).cpu,
        sending: Duration::from_nanos(sending.at_ns),
        sending_cpu: (sending.thread - thread_before).cpu,
        sending_without_core: (sending.thread - thread_before).without_core,
        longest_wait: Duration::from_nanos(phase.totals.longest_wait_ns),
        // Left empty: `Merger` sums it from the intervals.
        send_lag: TimeHistogram::default(),
        streams: phase.totals.streams.take_usage(),
    });
    let _ = assignment.messages.send(ShardMessage::Done {
        shard,
        piece,
        report,
        ended,
        length_ns,
        is_replay,
    });
}

/// Runs the phase until all its requests have finished. Returns the end reason; the caller checks for a source failure.
async fn drive(
    assignment: &Assignment,
    phase: &Rc<RefCell<Phase>>,
    start: Instant,
    pool: &Pool,
    credentials: &mut Credentials<'_>,
    intervals: &mut Intervals,
) -> Ended {
    let plan = &assignment.plan;
    let signals = Rc::clone(&phase.borrow().signals);
    call(phase, |phase| match phase.reschedule() {
        Ok(()) => phase.release(),
        Err(error) => phase.fail(error),
    });
    let pacer = spawn_local(pacer(Rc::clone(phase), Rc::clone(&signals)));
    let interval = assignment.config.interval.max(SHORTEST_INTERVAL);
    let mut next_interval = start + interval;
    let grace = match plan.pace {
        Pace::Open { .. } => END_GRACE,
        Pace::Closed => Duration::ZERO,
    };
    let mut end = plan.duration.map(|duration| start + duration + grace);
    let mut stop = Some(assignment.stop.clone());
    let mut ended = Ended::Completed;
    // Reset the outage timer: opening the sources may already have taken longer than the maximum outage.
    if let Some(outage) = &assignment.outage {
        outage.is_too_long(start, true);
    }
    while !phase.borrow().is_done() {
        let alarm = phase.borrow().alarms.next();
        let (is_over, is_stopped) = (phase.borrow().is_over(), phase.borrow().is_stopped());
        let next_look = credentials.next_look(&phase.borrow());
        tokio::select! {
            biased;
            () = signals.runner.notified() => {}
            state = stopped(&mut stop) => match state {
                Some(StopState::Aborted) => {
                    ended = Ended::Interrupted;
                    call(phase, Phase::abort);
                    stop = None;
                }
                Some(state) => {
                    if !is_over {
                        ended = Ended::Interrupted;
                    }
                    let is_hurried = state == StopState::Stopped;
                    call(phase, if is_hurried { Phase::hurry } else { Phase::stop });
                }
                None => stop = None,
            },
            () = assignment.all_shards.stopped(), if !is_stopped => call(phase, Phase::stop),
            () = sleep_until(end) => {
                end = None;
                call(phase, Phase::time_is_up);
            }
            () = sleep_until(alarm) => call(phase, Phase::ring),
            () = sleep_until(Some(next_interval)) => {
                next_interval += interval;
                let piece = intervals.take(&mut phase.borrow_mut(), &pool.counts);
                let shard = assignment.context.shard;
                let _ = assignment.messages.send(ShardMessage::Interval { shard, piece });
            }
            () = sleep_until(Some(next_look)) => {
                let now = Instant::now();
                credentials.look(&mut phase.borrow_mut(), now);
                if let Some(outage) = assignment.outage.as_ref().filter(|_| !is_over)
                    && outage.is_too_long(now, pool.is_connected())
                {
                    ended = Ended::Away(outage.longest);
                    call(phase, Phase::stop);
                    assignment.all_shards.stop();
                }
            }
        }
    }
    pacer.abort();
    ended
}

/// Drives the rate limiter: wakes the phase whenever an arrival is released, or more requests should be fetched.
async fn pacer(phase: Rc<RefCell<Phase>>, signals: Rc<Signals>) {
    let timer = Timer::new();
    // The number of sends that the connections have had the opportunity to write.
    let mut written = 0;
    while !phase.borrow().is_over() {
        let next = call(&phase, Phase::release_and_refill);
        if next.is_some_and(|next| next <= Instant::now()) {
            yield_now().await;
            continue;
        }
        if let Some(next) = next.filter(|next| phase.borrow().may_doze(*next)) {
            if phase.borrow().totals.sends == written {
                thread::sleep(next.saturating_duration_since(Instant::now()));
                call(&phase, Phase::release_after_doze);
            }
            written = phase.borrow().totals.sends;
            // Let the connections write their requests and read the responses that have arrived.
            yield_now().await;
            continue;
        }
        park::set_next_due(next);
        tokio::select! {
            () = signals.pacer.notified() => {}
            () = timer.sleep_until(next.unwrap_or_else(Instant::now)), if next.is_some() => {}
        }
        park::set_next_due(None);
    }
}

/// The progress at the end of the shard's sending period, and the length of that period in nanoseconds. A last response
/// may take another minute, which must not distort the rate or the CPU usage.
fn sending(phase: &Phase, plan: &PhasePlan, end: Progress) -> (Progress, u64) {
    let closed = phase.progress_at_close().unwrap_or(end);
    let closed_ns = closed.at_ns.min(plan.duration.map_or(u64::MAX, as_ns));
    let is_replay = phase.feed.owns_arrivals();
    match plan.pace {
        Pace::Open { .. } if !is_replay => (closed, closed_ns),
        // A burst: most responses arrived after the last request had been sent.
        _ if closed.answered < end.answered - closed.answered => (end, phase.totals.last_answer_ns),
        _ if is_replay => (closed, closed_ns),
        // In a closed loop, assume that the requests still in flight took as long as the others on average.
        _ => {
            let share = end.answered as f64 / closed.answered.max(1) as f64;
            (closed, (closed_ns as f64 * share) as u64)
        }
    }
}

/// Requests scheduled just before the end of a phase may be sent up to this much later, because such a delay is caused
/// by the load generator and not by the server.
const END_GRACE: Duration = Duration::from_millis(20);
/// With shorter intervals, rotating the recorder would itself take a noticeable part of each interval.
const SHORTEST_INTERVAL: Duration = Duration::from_millis(10);

async fn sleep_until(moment: Option<Instant>) {
    match moment {
        Some(moment) => tokio::time::sleep_until(moment.into()).await,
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

/// Opens the source and connects the clients.
async fn prepare(
    assignment: &Assignment,
    pool: &Pool,
) -> Result<(Work, Vec<Rc<Connection>>), SourceError> {
    let source = guarded(|| (assignment.factory)(assignment.context))?;
    let path_prefix = &pool.target().path_prefix;
    let templates = Templates::new(source.templates(), path_prefix)?;
    let share = if source.owns_arrivals() {
        // A source that provides arrival times has already divided them among the shards.
        Share::new(assignment.context.shards, vec![assignment.context.shard])
    } else {
        Share::new(assignment.plan.clients, assignment.clients.clone())
    };
    let total = assignment
        .plan
        .total
        .map_or(u64::MAX, |total| share.of(total));
    let mut feed = Feed::new(source, path_prefix, total);
    let wanted = assignment.clients.len().min(MAX_PREFETCH);
    feed.refill()?;
    while feed.is_below(wanted) {
        feed.refill()?;
    }
    let replay = feed.owns_arrivals().then(|| feed.fetch_first_burst());
    let replay = replay.transpose()?;
    let connections = pool.connections_of(&assignment.clients).await;
    let connections = connections.map_err(|error| SourceError {
        code: "connect".to_owned(),
        message: error.to_string(),
    })?;
    let work = Work {
        dispatch: dispatch(assignment, share, replay),
        feed,
        templates,
    };
    Ok((work, connections))
}

fn dispatch(assignment: &Assignment, share: Share, replay: Option<Replay>) -> Dispatch {
    let Assignment { plan, config, .. } = assignment;
    let limits = Limits {
        total: plan.total.map_or(u64::MAX, |total| share.of(total)),
        duration_ns: plan.duration.map_or(u64::MAX, as_ns),
        tick_ns: as_ns(config.tick),
        max_backlog: share.of(config.max_backlog_of(plan)),
    };
    let arrivals = match plan.pace {
        _ if replay.is_some() => replay.map(Arrivals::Replay),
        Pace::Closed => None,
        Pace::Open { rate_per_sec } => Some(Arrivals::Rate(ConstantRate::new(rate_per_sec, share))),
    };
    Dispatch::new(arrivals, limits)
}
