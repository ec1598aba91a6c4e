//! Tests which arrivals count as dropped when a phase with a schedule ends.

use kperf_engine::config::{ArrivalProcess, Growth};

use super::*;

const RATE: f64 = 2000.0;
const ENDINGS: [fn(&StopSignal); 2] = [StopSignal::end, StopSignal::stop];

/// A phase that lasts until it is stopped, and always has an idle client.
fn endless(pacing: Pacing) -> PhaseConfig {
    PhaseConfig {
        pacing,
        total: None,
        duration: Some(Duration::from_secs(60)),
        growth: Growth::Clients,
        ..closed_loop(0, 50_000)
    }
}

/// A replay of `RATE` requests per second for 20 seconds.
fn steady_replay(path: &'static str) -> SourceFactory {
    replay(path, (0..40_000).map(|index| index * 500_000).collect())
}

/// Calls `ending` after each interval, which lasts 100 ms.
fn run_with_ending(
    ending: fn(&StopSignal),
    tick: Duration,
    phase: &PhaseConfig,
    source: &SourceFactory,
) -> PhaseResult {
    let server = Server::start(Options::default());
    let config = EngineConfig {
        tick,
        drain: Some(Duration::from_millis(100)),
        ..config(2, Protocol::Http2)
    };
    let mut engine = Engine::connect(server.target(), config).unwrap();
    let stop = StopSignal::new();
    engine.run(phase, source, &stop, &mut |_| ending(&stop))
}

/// Ends the phase after its first interval.
fn run_until(
    ending: fn(&StopSignal),
    tick: Duration,
    phase: &PhaseConfig,
    source: &SourceFactory,
) -> PhaseResult {
    let result = run_with_ending(ending, tick, phase, source);
    assert_eq!(result.end_reason, EndReason::Interrupted);
    result
}

fn scheduled_and_dropped(result: &PhaseResult) -> (u64, u64) {
    (
        count(result, counter::SCHEDULED),
        count(result, counter::DROPPED),
    )
}

#[test]
fn early_end_drops_nothing_while_clients_are_idle() {
    let uniform = endless(Pacing::new(RATE));
    let poisson = PhaseConfig {
        arrivals: ArrivalProcess::Poisson { seed: 1 },
        ..uniform.clone()
    };
    let source = repeat(vec![template("/a")]);
    let loads = [
        ("uniform", uniform, source.clone()),
        ("Poisson", poisson, source),
        ("replay", endless(Pacing::ClosedLoop), steady_replay("/a")),
    ];
    for (name, phase, source) in &loads {
        for ending in ENDINGS {
            for tick in [Duration::ZERO, Duration::from_millis(70)] {
                let result = run_until(ending, tick, phase, source);
                let sent = result.series[0].sent;
                assert!(sent > 0, "{name}, {tick:?}");
                assert_eq!(
                    scheduled_and_dropped(&result),
                    (sent, 0),
                    "{name}, {tick:?}"
                );
            }
        }
    }
}

#[test]
fn early_end_drops_the_backlog_of_a_stalled_server() {
    let loads = [
        (Pacing::new(RATE), repeat(vec![template("/stall")])),
        (Pacing::ClosedLoop, steady_replay("/stall")),
    ];
    for (pacing, source) in loads {
        let phase = PhaseConfig {
            clients: 2,
            growth: Growth::Fixed,
            ..endless(pacing)
        };
        for ending in ENDINGS {
            let result = run_until(ending, Duration::ZERO, &phase, &source);
            let dropped = count(&result, counter::DROPPED);
            assert_eq!(dropped, count(&result, counter::SCHEDULED) - 2);
            // The first interval has 200 arrivals.
            assert!(dropped >= 198, "{dropped}");
        }
    }
}

/// The backlog grows until the stop, so the first interval reports arrivals that are later dropped.
#[test]
fn early_end_accounts_for_every_arrival_of_a_slow_server() {
    let phase = PhaseConfig {
        clients: 2,
        growth: Growth::Fixed,
        ..endless(Pacing::new(RATE))
    };
    let source = repeat(vec![template("/slow")]);
    for ending in ENDINGS {
        let result = run_until(ending, Duration::ZERO, &phase, &source);
        let dropped = count(&result, counter::DROPPED);
        assert!(dropped > 0);
        let sent = result.series[0].sent;
        assert_eq!(count(&result, counter::SCHEDULED), sent + dropped);
    }
}

/// Runs a replay of two requests at `scheduled_ns`, for one client that needs 5 ms per request.
fn sends_both_requests(scheduled_ns: u64, stop: &StopSignal) -> bool {
    let phase = PhaseConfig {
        total: None,
        duration: Some(Duration::from_millis(100)),
        ..closed_loop(0, 1)
    };
    let source = replay("/slow", vec![scheduled_ns; 2]);
    let server = Server::start(Options::default());
    let mut engine = Engine::connect(server.target(), config(1, Protocol::Http2)).unwrap();
    // A busy machine can delay the first response beyond the grace period.
    (0..50)
        .any(|_| scheduled_and_dropped(&engine.run(&phase, &source, stop, &mut |_| {})) == (2, 0))
}

#[test]
fn early_end_has_a_grace_period() {
    for ending in ENDINGS {
        let stop = StopSignal::new();
        ending(&stop);
        assert!(sends_both_requests(0, &stop));
    }
}

#[test]
fn planned_end_of_a_replay_has_a_grace_period() {
    assert!(sends_both_requests(99_000_000, &StopSignal::new()));
}

/// Runs before each call for arrival times, and receives the number of that call, starting at 1.
type ScheduleHook = fn(u32) -> Result<(), SourceError>;

/// A replay that can pause or fail when it is asked for arrival times.
struct FaultyReplay {
    replay: Box<dyn Source>,
    calls: u32,
    hook: ScheduleHook,
}

impl Source for FaultyReplay {
    fn templates(&self) -> &[Template] {
        self.replay.templates()
    }
    fn next(&mut self, _: u32) -> Result<Batch, SourceError> {
        // The requests run out together with a batch of arrival times.
        self.replay.next(1)
    }
    fn owns_arrivals(&self) -> bool {
        true
    }
    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, SourceError> {
        self.calls += 1;
        (self.hook)(self.calls)?;
        self.replay.schedule(limit)
    }
}

fn with_hook(replay: SourceFactory, hook: ScheduleHook) -> SourceFactory {
    Arc::new(move |context| {
        Ok(Box::new(FaultyReplay {
            replay: replay(context)?,
            calls: 0,
            hook,
        }) as Box<dyn Source>)
    })
}

fn trap() -> SourceError {
    SourceError {
        code: "trap".to_owned(),
        message: "unreachable".to_owned(),
    }
}

fn pause_in_third_call(call: u32) -> Result<(), SourceError> {
    if call == 3 {
        std::thread::sleep(Duration::from_secs(1));
    }
    Ok(())
}

fn run_for_one_second(hook: ScheduleHook) -> PhaseResult {
    let phase = PhaseConfig {
        duration: Some(Duration::from_secs(1)),
        ..endless(Pacing::ClosedLoop)
    };
    let source = with_hook(steady_replay("/a"), hook);
    run_with(Options::default(), 1, &phase, &source).0
}

#[test]
fn replay_drops_nothing_after_a_pause_across_its_planned_end() {
    let result = run_for_one_second(pause_in_third_call);
    assert_eq!(scheduled_and_dropped(&result), (2000, 0));
}

#[test]
fn source_error_while_sending_overdue_arrivals_fails_the_phase() {
    let result = run_for_one_second(|call| match call {
        ..=3 => pause_in_third_call(call),
        _ => Err(trap()),
    });
    let counts = scheduled_and_dropped(&result);
    assert_eq!(result.end_reason, EndReason::Failed(trap()), "{counts:?}");
}

/// The only client is stalled, so the later batches of arrival times are first needed to count the dropped arrivals.
#[test]
fn backlog_that_cannot_be_counted_is_reported() {
    let healthy: ScheduleHook = |_| Ok(());
    let failing: ScheduleHook = |call| if call == 1 { Ok(()) } else { Err(trap()) };
    let phase = PhaseConfig {
        total: None,
        duration: Some(Duration::from_millis(300)),
        ..closed_loop(0, 1)
    };
    let planned_end: fn(&StopSignal) = |_| {};
    for (hook, is_counted, has_failed) in [
        (healthy, true, false),
        (pause_in_third_call, false, false),
        (failing, false, true),
    ] {
        let source = with_hook(replay("/stall", vec![0; 1000]), hook);
        for ending in [planned_end, StopSignal::end] {
            let result = run_with_ending(ending, Duration::ZERO, &phase, &source);
            let (counts, codes) = (
                scheduled_and_dropped(&result),
                finding_codes(&result, &phase),
            );
            assert_eq!(counts == (1000, 999), is_counted, "{counts:?}");
            assert_eq!(codes.contains(&"uncounted-drops"), !is_counted, "{codes:?}");
            assert_eq!(result.end_reason == EndReason::Failed(trap()), has_failed);
        }
    }
}
