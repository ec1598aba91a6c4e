use std::{
    collections::{BTreeMap, BTreeSet},
    time::UNIX_EPOCH,
};

use kperf_engine::{StopSignal, phase_result::Series};
use kperf_pods::{DirectoryStore, runner_group::Plan};

use super::{
    interval_sums::IntervalSums,
    message::{Message, TimedEvent},
    *,
};

fn interval(index: u32, sent: u64) -> TimedEvent {
    let interval = Interval {
        phase: "load".to_owned(),
        index,
        start: UNIX_EPOCH,
        length: Duration::from_secs(1),
        series: vec![Series {
            sent,
            ..Series::empty("get")
        }],
        workflows: Vec::new(),
        counters: BTreeMap::new(),
        in_flight: 0,
        max_send_lag: Duration::ZERO,
        sending: None,
        state: None,
    };
    TimedEvent {
        phase: "load".to_owned(),
        time: UNIX_EPOCH,
        event: PhaseEvent::Interval(interval),
    }
}

fn pop_sent(sums: &mut IntervalSums, awaited: &[u32]) -> Option<u64> {
    match sums
        .pop(&BTreeSet::from_iter(awaited.iter().copied()))?
        .event
    {
        PhaseEvent::Interval(sum) => Some(sum.series[0].sent),
        _ => None,
    }
}

#[test]
fn states_of_runners_are_transmitted_and_summed() {
    let state = |is_sending, backlog, is_first| kperf_engine::phase_result::LoadState {
        is_open_loop: true,
        is_sending,
        backlog,
        first_iterations: BTreeMap::from([("flow".to_owned(), is_first)]),
    };
    let mut sums = IntervalSums::default();
    let mut sum = |index, states: [Option<_>; 2]| {
        for (runner, state) in (0..).zip(states) {
            let mut timed = interval(index, 1);
            if let PhaseEvent::Interval(interval) = &mut timed.event {
                interval.state = state;
            }
            sums.add(
                runner,
                serde_json::from_value(serde_json::to_value(timed).unwrap()).unwrap(),
            );
        }
        match sums.pop(&BTreeSet::from([0, 1])).unwrap().event {
            PhaseEvent::Interval(sum) => sum.state,
            _ => panic!("the event is not an interval"),
        }
    };
    let states = [Some(state(true, 3, true)), Some(state(false, 4, false))];
    assert_eq!(sum(0, states), Some(state(true, 7, false)));
    assert_eq!(sum(1, [None, Some(state(true, 3, true))]), None);
}

#[test]
fn sum_waits_for_awaited_runners_and_keeps_late_requests() {
    let mut sums = IntervalSums::default();
    sums.add(0, interval(0, 1));
    assert_eq!(pop_sent(&mut sums, &[0, 1]), None);
    assert_eq!(pop_sent(&mut sums, &[0]), Some(1));
    sums.add(0, interval(1, 10));
    sums.add(1, interval(0, 100));
    assert_eq!(pop_sent(&mut sums, &[0, 1]), None);
    sums.add(1, interval(1, 1000));
    assert_eq!(pop_sent(&mut sums, &[0, 1]), Some(1110));
}

#[test]
fn pause_of_one_runner_lasts_until_it_has_caught_up() {
    let mut sums = IntervalSums::default();
    // The length and the send lag of the paused runner's interval, and the send lag of the sum, in milliseconds.
    let rows = [
        (2400, 1500, 1500),
        (0, 0, 1500),
        (600, 0, 1500),
        (1000, 0, 0),
    ];
    for (index, (length, lag, expected)) in (0..).zip(rows) {
        let mut paused = interval(index, 1);
        if let PhaseEvent::Interval(interval) = &mut paused.event {
            interval.length = Duration::from_millis(length);
            interval.max_send_lag = Duration::from_millis(lag);
        }
        sums.add(0, paused);
        sums.add(1, interval(index, 1));
        let PhaseEvent::Interval(sum) = sums.pop(&BTreeSet::from([0, 1])).unwrap().event else {
            panic!("expected an interval");
        };
        assert_eq!(sum.max_send_lag, Duration::from_millis(expected), "{index}");
    }
}

#[tokio::test]
async fn half_of_the_sample_stops_a_large_group() {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::Directory(DirectoryStore::new(directory.path()));
    let mut plan = Plan::new("g", "r", 2000, 0);
    plan.streams_intervals = true;
    plan.abort_thresholds = vec!["errors ratio < 1% abort".to_owned()];
    let failure = Message {
        has_failed: true,
        ..Message::default()
    };
    for runner in 0..SAMPLE_SIZE / 2 {
        store
            .enqueue(runner, 0, &failure.encode().unwrap())
            .await
            .unwrap();
    }
    let stopped = StopSignal::new();
    let on_command = |_| stopped.stop();
    let runners = async {
        tokio::select! {
            () = store.watch_commands(1, &on_command) => {}
            () = stopped.stopped() => {}
            () = tokio::time::sleep(Duration::from_secs(60)) => {}
        }
        Ok(true)
    };
    let coordinator = Coordinator {
        store: store.clone(),
        plan: &plan,
        classes: &Default::default(),
        warnings: &Default::default(),
        stop: &StopSignal::new(),
    };
    let (_, summary) = coordinator.run(async {}, runners, &mut |_, _| {}).await;
    assert!(stopped.is_stopped() && summary.finding().is_some());
}

#[tokio::test]
async fn lost_interval_with_only_responses_is_detected() {
    let directory = tempfile::tempdir().unwrap();
    let store = Store::Directory(DirectoryStore::new(directory.path()));
    let mut plan = Plan::new("g", "r", 1, 0);
    plan.streams_intervals = true;
    let message = Message {
        events: vec![interval(0, 5)],
        ..Message::default()
    };
    store
        .enqueue(0, 0, &message.encode().unwrap())
        .await
        .unwrap();
    let coordinator = Coordinator {
        store,
        plan: &plan,
        classes: &Default::default(),
        warnings: &Default::default(),
        stop: &StopSignal::new(),
    };
    let (_, summary) = coordinator
        .run(async {}, async { Ok(true) }, &mut |_, _| {})
        .await;
    let mut report = kperf_report::Report::default();
    report.overall.sent = 5;
    assert!(summary.covers(&report));
    report.overall.failed = 5;
    assert!(!summary.covers(&report));
}
