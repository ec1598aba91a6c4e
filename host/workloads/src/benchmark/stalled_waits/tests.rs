use kperf_cluster::api::Scope;

use super::*;

fn pods(namespace: &str) -> Arc<Selection> {
    Arc::new(Selection {
        api_version: "v1".to_owned(),
        kind: "Pod".to_owned(),
        scope: Scope::namespace(namespace),
    })
}

/// Makes the calls that `calls_at` returns for each of 8 seconds. Returns the namespaces of the resulting stall.
fn stalled_namespaces(calls_at: impl Fn(u64) -> Vec<(Call, u64)>) -> Vec<String> {
    let (mut state, start) = (State::default(), Instant::now());
    let instant = |second| start + Duration::from_secs(second);
    for second in 0..=8 {
        for (call, progress) in calls_at(second) {
            state.record(call, progress, instant(second));
        }
    }
    let selections = state
        .stall(instant(8))
        .into_iter()
        .flat_map(|(_, selections)| selections);
    selections
        .map(|selection| selection.scope.namespace.clone())
        .collect()
}

fn step() -> Call {
    Call::Progress("wait".to_owned())
}

#[test]
fn tracker_wait_covers_only_its_own_objects() {
    let calls = |_| {
        vec![
            (Call::TrackerWait(pods("a")), 0),
            (Call::Read(pods("b")), 0),
        ]
    };
    assert_eq!(stalled_namespaces(calls), ["a"]);
}

#[test]
fn polling_wait_covers_the_objects_that_are_still_read() {
    let calls = |second| {
        let namespace = if second < 2 { "earlier" } else { "current" };
        vec![(Call::Read(pods(namespace)), 0), (step(), 0)]
    };
    assert_eq!(stalled_namespaces(calls), ["current"]);
}

#[test]
fn progress_and_reads_without_a_wait_are_no_stall() {
    let read = |progress| (Call::Read(pods("a")), progress);
    assert!(stalled_namespaces(|second| vec![read(0), (step(), second / 4)]).is_empty());
    assert!(stalled_namespaces(|second| vec![read(second / 4), (step(), 0)]).is_empty());
    assert!(stalled_namespaces(|_| vec![read(0)]).is_empty());
}

#[test]
fn only_the_sleep_of_a_stalled_polling_loop_fails() {
    let stalls = StalledWaits::default();
    stalls.on_progress("wait", 0, 1);
    let mut state = stalls.0.lock();
    (state.reason, state.is_permanent) = (Some("denied".to_owned()), true);
    drop(state);
    assert!(stalls.on_sleep().is_ok());
    stalls.on_progress("wait", 0, 1);
    assert_eq!(stalls.on_sleep().unwrap_err().code, PODS_CANNOT_START);
    assert!(stalls.on_sleep().is_ok());
}

#[test]
fn tracker_wait_continues_while_it_can_do_without_the_blocked_pods() {
    let (stalls, selection) = (StalledWaits::default(), pods("a"));
    assert!(stalls.on_tracker_wait(&selection, 0, 0).is_none());
    let mut state = stalls.0.lock();
    (state.reason, state.is_permanent, state.blocked) = (Some("denied".to_owned()), true, 2);
    drop(state);
    assert!(stalls.on_tracker_wait(&selection, 0, 2).is_none());
    assert!(stalls.on_tracker_wait(&selection, 0, 1).is_some());
}
