use std::{
    sync::{
        Arc,
        atomic::{AtomicI32, Ordering},
    },
    time::{Duration, Instant},
};

use kperf_cluster::{
    Operation, OperationType, Session, TargetSource,
    api::{Cluster, Code, PatchType, Scope},
    resolve,
    session::bulk::{Action, Bulk, BulkOptions},
};
use kperf_engine::{
    StopSignal,
    config::HeaderProvider,
    phase_result::{EndReason, counter},
};

use crate::harness::{TestCluster, configmap, session_on};

fn options() -> BulkOptions {
    BulkOptions {
        name: "create".into(),
        rate_per_sec: 0.0,
        burst: 0,
        in_flight: 20,
        scheduled: false,
        stop_on_failure: false,
    }
}

fn create_action(namespace: &str, name: &str) -> Action {
    Action {
        at_ns: 0,
        operations: vec![Operation::from_manifest(
            OperationType::Create,
            configmap(namespace, name).to_string(),
        )],
    }
}

fn create_actions(count: usize) -> Vec<Action> {
    (0..count)
        .map(|i| create_action("mine", &format!("m-{i}")))
        .collect()
}

async fn session_with_namespace(
    test: &TestCluster,
    grants: &str,
    stop: StopSignal,
) -> Arc<Session> {
    let session = test.session_with_stop("r1", grants, stop);
    session.create_namespace("mine", &[]).await.unwrap();
    session
}

async fn count_run_objects(session: &Session) -> usize {
    let scope = Scope {
        namespace: "mine".into(),
        label_selector: session.run().selector(),
        ..Scope::default()
    };
    session.list("v1", "ConfigMap", &scope).await.unwrap().len()
}

async fn get_uid(session: &Session, name: &str) -> String {
    let object = session.get("v1", "ConfigMap", "mine", name).await.unwrap();
    object["metadata"]["uid"].as_str().unwrap().to_owned()
}

#[tokio::test]
async fn request_timing_is_kept_on_apply_and_separate_for_recreated_object() {
    let test = TestCluster::start().await;
    let session = session_with_namespace(&test, "", StopSignal::new()).await;
    let config_maps = session
        .cluster()
        .resolve_kind("v1", "ConfigMap")
        .await
        .unwrap();
    let manifest = configmap("mine", "x").to_string();
    session.create(&manifest).await.unwrap();
    let first = get_uid(&session, "x").await;
    let created = session
        .timings()
        .get(&config_maps, "mine", "x", &first)
        .unwrap();
    session.apply(&manifest).await.unwrap();
    let applied = session.timings().get(&config_maps, "mine", "x", &first);
    assert_eq!(applied, Some(created));

    session
        .delete("v1", "ConfigMap", "mine", "x")
        .await
        .unwrap();
    session.apply(&manifest).await.unwrap();
    let second = get_uid(&session, "x").await;
    assert_ne!(first, second);
    let later = session
        .timings()
        .get(&config_maps, "mine", "x", &second)
        .unwrap();
    assert!(later.sent_ns >= created.response_ns);
    assert_eq!(
        session.timings().get(&config_maps, "mine", "x", &first),
        Some(created)
    );
}

#[tokio::test]
async fn rate_limited_bulk_operation_creates_and_records_all_objects() {
    let test = TestCluster::start().await;
    let session = session_with_namespace(&test, "", StopSignal::new()).await;
    let bulk = Bulk::start(
        &session,
        &BulkOptions {
            rate_per_sec: 1000.0,
            burst: 100,
            ..options()
        },
    )
    .unwrap();
    let started = Instant::now();
    bulk.push(create_actions(500)).await.unwrap();
    let outcome = bulk.finish().await;
    // 400 actions exceed the burst and are rate-limited. The lower bound holds however slow the machine is.
    assert!(started.elapsed() >= Duration::from_millis(400));
    assert_eq!(
        (outcome.actions, outcome.succeeded, outcome.failed),
        (500, 500, 0),
        "{:?}",
        outcome.messages
    );
    assert_eq!(outcome.error, None);
    assert_eq!(outcome.phase.end_reason, EndReason::Completed);
    let [series] = outcome.phase.series.as_slice() else {
        panic!("{:?}", outcome.phase.series);
    };
    assert_eq!(series.name, "POST /api/v1/namespaces/:namespace/configmaps");
    assert_eq!(series.service_time.len(), 500);
    assert!(series.response_time.max() >= series.service_time.min());
    assert_eq!(outcome.phase.counters[counter::SCHEDULED], 500);
    assert_eq!(outcome.phase.counters[counter::DROPPED], 0);
    assert_eq!(count_run_objects(&session).await, 500);

    let config_maps = session
        .cluster()
        .resolve_kind("v1", "ConfigMap")
        .await
        .unwrap();
    let uid = get_uid(&session, "m-499").await;
    let timing = session
        .timings()
        .get(&config_maps, "mine", "m-499", &uid)
        .unwrap();
    assert!(timing.sent_ns >= 400_000_000 && timing.response_ns > timing.sent_ns);
    assert_eq!(
        session.timings().get(&config_maps, "mine", "m-498", &uid),
        None
    );
}

#[tokio::test]
async fn actions_run_concurrently_up_to_in_flight_limit() {
    let test = TestCluster::start().await;
    let session = session_with_namespace(&test, "", StopSignal::new()).await;
    // Run discovery first, so that only the create requests are delayed.
    session
        .cluster()
        .resolve_kind("v1", "ConfigMap")
        .await
        .unwrap();
    test.sim.faults().set("latency=200ms".parse().unwrap());
    let bulk = Bulk::start(
        &session,
        &BulkOptions {
            in_flight: 50,
            ..options()
        },
    )
    .unwrap();
    bulk.push(create_actions(100)).await.unwrap();
    let outcome = bulk.finish().await;
    assert_eq!(outcome.succeeded, 100);
    let config_maps = session
        .cluster()
        .resolve_kind("v1", "ConfigMap")
        .await
        .unwrap();
    test.sim.faults().set("".parse().unwrap());
    let mut timings = Vec::new();
    for i in 0..100 {
        let name = format!("m-{i}");
        let uid = get_uid(&session, &name).await;
        timings.extend(session.timings().get(&config_maps, "mine", &name, &uid));
    }
    assert_eq!(timings.len(), 100);
    let max_concurrency = timings
        .iter()
        .map(|timing| {
            let in_flight = timings.iter().filter(|other| {
                other.sent_ns <= timing.sent_ns && timing.sent_ns < other.response_ns
            });
            in_flight.count()
        })
        .max();
    assert_eq!(max_concurrency, Some(50));
}

#[tokio::test]
async fn actions_delayed_by_in_flight_limit_count_as_late() {
    let test = TestCluster::start().await;
    let session = session_with_namespace(&test, "", StopSignal::new()).await;
    session
        .cluster()
        .resolve_kind("v1", "ConfigMap")
        .await
        .unwrap();
    test.sim.faults().set("latency=100ms".parse().unwrap());
    let bulk = Bulk::start(
        &session,
        &BulkOptions {
            rate_per_sec: 1000.0,
            in_flight: 1,
            ..options()
        },
    )
    .unwrap();
    bulk.push(create_actions(5)).await.unwrap();
    let outcome = bulk.finish().await;
    assert_eq!(outcome.late, 4);
    let series = &outcome.phase.series[0];
    // The last action was scheduled at 4 ms and completed after 500 ms.
    assert!(series.response_time.max() >= 480_000_000);
    assert!(series.response_time.max() > series.service_time.max());
}

#[tokio::test]
async fn operations_within_action_run_sequentially() {
    let test = TestCluster::start().await;
    let session = session_with_namespace(&test, "", StopSignal::new()).await;
    let operation = |change, name: &str, body: &str| Operation {
        api_version: "v1".into(),
        kind: "ConfigMap".into(),
        namespace: "mine".into(),
        name: name.into(),
        ..Operation::from_manifest(change, body)
    };
    let bulk = Bulk::start(
        &session,
        &BulkOptions {
            scheduled: true,
            ..options()
        },
    )
    .unwrap();
    let actions = (0..50)
        .map(|i| {
            let name = format!("m-{i}");
            let mut action = create_action("mine", &name);
            action.at_ns = i * 1_000_000;
            action.operations.extend([
                operation(
                    OperationType::Patch(PatchType::Merge),
                    &name,
                    r#"{"data":{"x":"y"}}"#,
                ),
                Operation::from_manifest(
                    OperationType::Apply,
                    configmap("mine", &name).to_string(),
                ),
                operation(OperationType::Delete, &name, ""),
                // Deleting an object that is already deleted is not a failure.
                operation(OperationType::Delete, &name, ""),
            ]);
            action
        })
        .collect();
    bulk.push(actions).await.unwrap();
    let out_of_order = bulk
        .push(vec![create_action("mine", "x")])
        .await
        .unwrap_err();
    assert_eq!(out_of_order.code, Code::Invalid);
    let outcome = bulk.finish().await;
    assert_eq!(
        (outcome.actions, outcome.succeeded, outcome.failed),
        (50, 250, 0),
        "{:?}",
        outcome.messages
    );
    assert_eq!(outcome.phase.series.len(), 3);
    assert_eq!(count_run_objects(&session).await, 0);
}

#[tokio::test]
async fn retries_transient_failures_and_counts_retries() {
    let test = TestCluster::start().await;
    let session = session_with_namespace(&test, "", StopSignal::new()).await;
    test.sim
        .faults()
        .set("429=0.2:0s,reset=0.1,seed=5".parse().unwrap());
    let bulk = Bulk::start(&session, &options()).unwrap();
    bulk.push(create_actions(300)).await.unwrap();
    let outcome = bulk.finish().await;
    test.sim.faults().set("".parse().unwrap());
    assert_eq!(
        (outcome.succeeded, outcome.failed),
        (300, 0),
        "{:?}",
        outcome.messages
    );
    assert!(outcome.retries > 30, "{}", outcome.retries);
    assert_eq!(outcome.phase.counters[counter::RETRIES], outcome.retries);
    assert_eq!(count_run_objects(&session).await, 300);
}

#[tokio::test]
async fn groups_failures_by_class_and_caps_stored_messages() {
    let test = TestCluster::start().await;
    let session = session_with_namespace(&test, "", StopSignal::new()).await;
    session
        .create(&configmap("mine", "same").to_string())
        .await
        .unwrap();
    let bulk = Bulk::start(&session, &options()).unwrap();
    let actions = (0..30).map(|_| create_action("mine", "same")).collect();
    bulk.push(actions).await.unwrap();
    let broken = Operation::from_manifest(OperationType::Create, "{");
    bulk.push(vec![Action {
        at_ns: 0,
        operations: vec![broken],
    }])
    .await
    .unwrap();
    let outcome = bulk.finish().await;
    assert_eq!((outcome.succeeded, outcome.failed), (0, 31));
    assert_eq!(outcome.messages["http/409"].len(), 20);
    assert_eq!(outcome.messages["unknown/invalid"].len(), 1);
    let series = outcome
        .phase
        .series
        .iter()
        .find(|series| series.name.starts_with("POST"))
        .unwrap();
    assert_eq!(series.errors["http/409"], 30);
}

#[tokio::test]
async fn denied_request_aborts_bulk_operation() {
    let test = TestCluster::start().await;
    let session = session_with_namespace(&test, "", StopSignal::new()).await;
    let bulk = Bulk::start(&session, &options()).unwrap();
    bulk.push(vec![create_action("ns-0", "x")]).await.unwrap();
    let denied = loop {
        // The operation is denied asynchronously, so only a later push reports the error.
        if let Err(denied) = bulk.push(vec![create_action("ns-0", "x")]).await {
            break denied;
        }
        tokio::task::yield_now().await;
    };
    assert_eq!(denied.code, Code::Denied);
    let outcome = bulk.finish().await;
    assert_eq!(outcome.error, Some(denied.clone()));
    assert!(
        denied.message.contains("create:configmaps@ns-0"),
        "{denied}"
    );
    assert!(matches!(outcome.phase.end_reason, EndReason::Failed(_)));
    assert_eq!(outcome.succeeded, 0);
    assert_eq!(test.names("v1", "ConfigMap").await, ["cm-0"]);
}

#[tokio::test]
async fn stop_on_failure_option_aborts_bulk_operation_at_first_failure() {
    let test = TestCluster::start().await;
    let session = session_with_namespace(&test, "", StopSignal::new()).await;
    let bulk = Bulk::start(
        &session,
        &BulkOptions {
            in_flight: 1,
            stop_on_failure: true,
            ..options()
        },
    )
    .unwrap();
    let mut actions = create_actions(3);
    actions.insert(1, create_action("mine", "m-0"));
    bulk.push(actions).await.unwrap();
    let outcome = bulk.finish().await;
    assert_eq!((outcome.succeeded, outcome.failed), (1, 1));
    assert_eq!(outcome.error.unwrap().code, Code::AlreadyExists);
    assert_eq!(outcome.phase.counters[counter::DROPPED], 2);
}

#[tokio::test]
async fn stop_signal_interrupts_bulk_operation_with_partial_results() {
    let test = TestCluster::start().await;
    let stop = StopSignal::new();
    let session = session_with_namespace(&test, "", stop.clone()).await;
    let bulk = Bulk::start(
        &session,
        &BulkOptions {
            scheduled: true,
            ..options()
        },
    )
    .unwrap();
    let mut actions = create_actions(4);
    actions[3].at_ns = 3_600_000_000_000;
    bulk.push(actions).await.unwrap();
    while session.timings().len() < 4 {
        // Wait for three objects of the bulk, plus the namespace.
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    stop.stop();
    let outcome = bulk.finish().await;
    assert_eq!(outcome.succeeded, 3);
    assert_eq!(outcome.phase.end_reason, EndReason::Interrupted);
    assert_eq!(outcome.phase.counters[counter::DROPPED], 1);
    assert_eq!(outcome.error.unwrap().code, Code::Interrupted);
    let interrupted = session.create_namespace("other", &[]).await.unwrap_err();
    assert_eq!(interrupted.code, Code::Interrupted);
}

#[tokio::test]
async fn abort_cancels_in_flight_requests() {
    let test = TestCluster::start().await;
    let stop = StopSignal::new();
    let session = session_with_namespace(&test, "", stop.clone()).await;
    session
        .cluster()
        .resolve_kind("v1", "ConfigMap")
        .await
        .unwrap();
    test.sim.faults().set("latency=10m".parse().unwrap());
    let bulk = Bulk::start(&session, &options()).unwrap();
    bulk.push(create_actions(3)).await.unwrap();
    tokio::time::sleep(Duration::from_millis(50)).await;
    stop.abort();
    let outcome = bulk.finish().await;
    assert_eq!(outcome.succeeded, 0);
    assert_eq!(outcome.phase.end_reason, EndReason::Interrupted);
}

/// Credentials whose renewal lasts for a number of polls, which are 20 ms apart.
#[derive(Debug)]
struct SlowRenewal {
    headers: http::HeaderMap,
    remaining_polls: AtomicI32,
}

impl HeaderProvider for SlowRenewal {
    fn headers(&self) -> http::HeaderMap {
        self.headers.clone()
    }

    fn is_renewing(&self) -> bool {
        self.remaining_polls.fetch_sub(1, Ordering::Relaxed) > 0
    }
}

#[tokio::test]
async fn wait_for_credentials_is_not_service_time() {
    let test = TestCluster::start().await;
    let source = TargetSource::from_kubeconfig_text(&test.sim.kubeconfig()).unwrap();
    let mut target = resolve(&source).await.unwrap().target;
    let credentials = Arc::new(SlowRenewal {
        headers: target.headers.headers(),
        remaining_polls: AtomicI32::new(0),
    });
    target.headers = credentials.clone();
    let cluster = Cluster::new(&target).unwrap();
    let session = session_on(&cluster, "r1", "", StopSignal::new());
    session.create_namespace("mine", &[]).await.unwrap();

    // The first bulk is the control, and fills the discovery cache.
    for (name, polls, waits) in [("a", 0, 0), ("b", 25, 1)] {
        credentials.remaining_polls.store(polls, Ordering::Relaxed);
        let bulk = Bulk::start(&session, &options()).unwrap();
        bulk.push(vec![create_action("mine", name)]).await.unwrap();
        let phase = bulk.finish().await.phase;
        assert_eq!(phase.credential_waits.count, waits);
        let series = &phase.series[0];
        let excluded_ms = (series.response_time.max() - series.service_time.max()) / 1_000_000;
        assert_eq!(excluded_ms >= 490, waits > 0, "{excluded_ms} ms");
    }
}
