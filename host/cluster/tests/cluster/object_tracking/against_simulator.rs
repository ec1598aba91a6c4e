//! Tests of the tracker against the simulator. All changes are made over HTTP, and the expected counts are exact.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use http::{Method, Request};
use kperf_cluster::{
    TargetSource,
    api::Cluster,
    object_tracking::{Check, Op, TrackOptions, Tracker},
    resolve,
};
use kperf_sim::{Sim, SimConfig};
use kube::core::{ApiResource, GroupVersionKind};
use serde_json::{Value, json};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
    sync::Notify,
};

use super::fixtures::{
    DELETED, READY, SEEN, configmap_spec, fast_options, start, target, test_deadline,
};

const PATH: &str = "/api/v1/namespaces/ns-0/configmaps";

fn sim() -> Sim {
    Sim::start(SimConfig {
        tls: false,
        open: true,
        seed_objects: "nodes=2,namespaces=2,pods=0,configmaps=3".parse().unwrap(),
        ..SimConfig::default()
    })
    .unwrap()
}

/// Writes to the simulator.
struct Writer(kube::Client);

impl Writer {
    fn new(sim: &Sim) -> Self {
        Self(kube::Client::try_from(kube::Config::new(sim.url().parse().unwrap())).unwrap())
    }

    async fn send(&self, method: Method, path: &str, content_type: &str, body: &Value) -> Value {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header("content-type", content_type)
            .body(body.to_string().into_bytes())
            .unwrap();
        let text = self.0.request_text(request).await.unwrap();
        serde_json::from_str(&text).unwrap()
    }

    async fn create(&self, path: &str, body: &Value) -> Value {
        self.send(Method::POST, path, "application/json", body)
            .await
    }

    async fn patch(&self, path: &str, body: &Value) {
        self.send(Method::PATCH, path, "application/merge-patch+json", body)
            .await;
    }

    async fn delete(&self, path: &str) {
        self.send(Method::DELETE, path, "application/json", &json!({}))
            .await;
    }
}

fn labelled_configmap(name: &str) -> Value {
    json!({"metadata": {"name": name, "labels": {"run": "mine"}}, "data": {"phase": "new"}})
}

#[tokio::test]
async fn counts_milestones_only_for_selected_objects() {
    let sim = sim();
    let writer = Writer::new(&sim);
    let mut spec = configmap_spec();
    spec.label_selector = "run=mine".into();
    spec.capture = vec!["/data/phase".into()];
    writer.create(PATH, &labelled_configmap("before")).await;
    let tracker = start(&sim.url(), &spec).await.unwrap();
    assert_eq!((tracker.counts().seen, tracker.counts().events), (1, 0));
    for i in 0..50 {
        writer
            .create(PATH, &labelled_configmap(&format!("t-{i}")))
            .await;
    }
    // Neither of these objects is selected.
    writer
        .create(
            "/api/v1/namespaces/ns-1/configmaps",
            &labelled_configmap("elsewhere"),
        )
        .await;
    writer
        .create(PATH, &json!({"metadata": {"name": "unlabelled"}}))
        .await;
    for i in 0..40 {
        writer
            .patch(
                &format!("{PATH}/t-{i}"),
                &json!({"data": {"phase": "ready"}}),
            )
            .await;
    }
    for i in 0..30 {
        writer.delete(&format!("{PATH}/t-{i}")).await;
    }
    // An object that no longer matches the selector counts as deleted.
    writer
        .patch(
            &format!("{PATH}/t-49"),
            &json!({"metadata": {"labels": {"run": "other"}}}),
        )
        .await;
    let counts = tracker
        .wait(DELETED, 31, test_deadline())
        .await
        .unwrap()
        .counts;
    assert_eq!(counts.reached, [51, 40, 31]);
    assert_eq!(counts.current, [20, 10, 31]);
    assert_eq!((counts.seen, counts.alive, counts.events), (51, 20, 121));
    assert_eq!(
        (counts.failures, counts.relists, counts.malformed),
        (0, 0, 0)
    );
    let objects = tracker.objects(0..100);
    let unready = objects
        .iter()
        .filter(|object| object.timestamps[READY].is_none());
    assert_eq!(unready.count(), 11);
    let latencies = objects
        .iter()
        .filter_map(|object| object.latency_ns(SEEN, READY));
    assert!(latencies.clone().count() > 0);
    assert!(latencies.clone().all(|ns| ns > 0));
    assert_eq!(objects[0].name, "before");
    assert!(objects[0].timestamps[SEEN].unwrap().initial);
    let first = &objects[1];
    assert_eq!(
        (first.name.as_str(), first.captures[0].as_deref()),
        ("t-0", Some("\"ready\""))
    );
    assert!(first.timestamps[SEEN].unwrap().api_unix_us.is_some());
    let waited = tracker.wait_for(test_deadline(), |counts| counts.current[READY] >= 10);
    assert!(waited.await.unwrap().reached);
    for i in 30..49 {
        writer.delete(&format!("{PATH}/t-{i}")).await;
    }
    writer.delete(&format!("{PATH}/before")).await;
    assert!(
        tracker
            .wait_all_deleted(test_deadline())
            .await
            .unwrap()
            .reached
    );
}

#[tokio::test]
async fn recreated_object_is_tracked_separately() {
    let sim = sim();
    let writer = Writer::new(&sim);
    let mut spec = configmap_spec();
    spec.label_selector = "run=mine".into();
    let tracker = start(&sim.url(), &spec).await.unwrap();
    let mut uids = Vec::new();
    for _ in 0..2 {
        let created = writer.create(PATH, &labelled_configmap("again")).await;
        uids.push(created["metadata"]["uid"].as_str().unwrap().to_owned());
        writer.delete(&format!("{PATH}/again")).await;
    }
    let counts = tracker
        .wait(DELETED, 2, test_deadline())
        .await
        .unwrap()
        .counts;
    assert_eq!((counts.seen, counts.alive), (2, 0));
    let tracked_uids: Vec<_> = tracker
        .objects(0..5)
        .into_iter()
        .map(|object| object.uid)
        .collect();
    assert_eq!(tracked_uids, uids);
}

#[tokio::test]
async fn relists_after_compaction() {
    let sim = sim();
    let writer = Writer::new(&sim);
    let mut spec = configmap_spec();
    spec.label_selector = "run=mine".into();
    // Watches end normally after one to two seconds.
    let options = TrackOptions {
        min_watch_timeout: Duration::from_secs(1),
        page_size: 7,
        ..fast_options()
    };
    for i in 0..20 {
        writer
            .create(PATH, &labelled_configmap(&format!("t-{i}")))
            .await;
    }
    let tracker = Tracker::start(target(&sim.url()), &spec, &options, Instant::now())
        .await
        .unwrap();
    assert_eq!(tracker.counts().seen, 20);
    let deadline = test_deadline();
    let mut unselected = 0;
    while tracker.counts().relists == 0 {
        assert!(Instant::now() < deadline);
        // An unselected object advances the resource version, and compaction expires the tracker's version.
        let other = json!({"data": {"n": unselected.to_string()}});
        writer.patch(&format!("{PATH}/cm-0"), &other).await;
        sim.compact();
        unselected += 1;
    }
    for i in 0..20 {
        writer
            .patch(
                &format!("{PATH}/t-{i}"),
                &json!({"data": {"phase": "ready"}}),
            )
            .await;
        writer.delete(&format!("{PATH}/t-{i}")).await;
        writer
            .create(PATH, &labelled_configmap(&format!("t-{i}")))
            .await;
        sim.compact();
    }
    let counts = tracker
        .wait_for(deadline, |counts| counts.seen == 40 && counts.alive == 20)
        .await
        .unwrap()
        .counts;
    assert_eq!((counts.reached[SEEN], counts.reached[DELETED]), (40, 20));
    assert_eq!((counts.current[SEEN], counts.malformed), (20, 0));
    assert!(counts.reached[READY] <= 20);
}

#[tokio::test]
async fn injected_faults_do_not_affect_counts() {
    let sim = sim();
    let writer = Writer::new(&sim);
    let mut spec = configmap_spec();
    spec.label_selector = "run=mine".into();
    let options = TrackOptions {
        min_watch_timeout: Duration::from_secs(1),
        page_size: 3,
        ..fast_options()
    };
    for i in 0..10 {
        writer
            .create(PATH, &labelled_configmap(&format!("t-{i}")))
            .await;
    }
    sim.faults().set(
        "429=0.1:0s,5xx=0.2,reset=0.2,truncate=0.2,seed=3"
            .parse()
            .unwrap(),
    );
    let tracker = Tracker::start(target(&sim.url()), &spec, &options, Instant::now())
        .await
        .unwrap();
    assert_eq!(tracker.counts().seen, 10);
    sim.faults().set("".parse().unwrap());
    for i in 0..10 {
        writer
            .patch(
                &format!("{PATH}/t-{i}"),
                &json!({"data": {"phase": "ready"}}),
            )
            .await;
    }
    let counts = tracker
        .wait(READY, 10, test_deadline())
        .await
        .unwrap()
        .counts;
    assert_eq!(counts.reached, [10, 10, 0]);
}

#[test]
fn works_on_current_thread_runtime() {
    let sim = sim();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    runtime.block_on(async {
        let mut spec = configmap_spec();
        spec.namespace = None;
        let tracker = Tracker::start(target(&sim.url()), &spec, &fast_options(), Instant::now())
            .await
            .unwrap();
        let before = tracker.counts().seen;
        let created = Writer::new(&sim)
            .create(PATH, &json!({"metadata": {"generateName": "t-"}}))
            .await;
        let outcome = tracker
            .wait_for(test_deadline(), |counts| counts.seen == before + 1)
            .await
            .unwrap();
        assert!(outcome.reached);
        let objects = tracker.objects(0..1000);
        assert_eq!(
            objects.last().unwrap().name,
            created["metadata"]["name"].as_str().unwrap()
        );
    });
}

#[tokio::test]
async fn pods_reach_milestones_in_order() {
    let sim = sim();
    let writer = Writer::new(&sim);
    let mut spec = configmap_spec();
    spec.resource = ApiResource::from_gvk(&GroupVersionKind::gvk("", "v1", "Pod"));
    let condition = |name: &str| {
        Check::new(
            format!("/status/conditions/[type={name}]/status"),
            Op::Equals,
            "True",
        )
    };
    spec.milestones[1].checks = vec![condition("Ready")];
    spec.milestones[1].api_time = Some("/status/conditions/[type=Ready]/lastTransitionTime".into());
    let mut scheduled = spec.milestones[1].clone();
    scheduled.checks = vec![condition("PodScheduled")];
    spec.milestones.push(scheduled);
    let tracker = start(&sim.url(), &spec).await.unwrap();
    let path = "/api/v1/namespaces/ns-0/pods";
    for i in 0..20 {
        let pod = json!({
            "metadata": {"name": format!("p-{i}")},
            "spec": {"containers": [{"name": "c", "image": "i"}]},
        });
        writer.create(path, &pod).await;
    }
    assert!(
        tracker
            .wait(READY, 20, test_deadline())
            .await
            .unwrap()
            .reached
    );
    for i in 0..20 {
        writer.delete(&format!("{path}/p-{i}")).await;
    }
    let counts = tracker
        .wait_all_deleted(test_deadline())
        .await
        .unwrap()
        .counts;
    assert_eq!(counts.reached, [20, 20, 20, 20]);
    assert_eq!(counts.current, [0, 0, 20, 0]);
    for pod in tracker.objects(0..20) {
        let timestamp = |milestone: usize| pod.timestamps[milestone].unwrap();
        let order = [SEEN, 3, READY, DELETED].map(|milestone| timestamp(milestone).received_ns);
        assert!(order.is_sorted(), "{order:?}");
        assert!(timestamp(READY).api_unix_us.is_some());
    }
}

/// Relays connections. When `blackhole` is notified, the open connections stay open but stop forwarding data.
async fn relay(listener: TcpListener, server: String, blackhole: Arc<Notify>) {
    loop {
        let (mut client, _) = listener.accept().await.unwrap();
        let mut upstream = TcpStream::connect(&server).await.unwrap();
        let blackhole = Arc::clone(&blackhole);
        tokio::spawn(async move {
            tokio::select! {
                _ = copy_bidirectional(&mut client, &mut upstream) => {}
                () = blackhole.notified() => std::future::pending().await,
            }
        });
    }
}

#[tokio::test]
async fn http2_ping_detects_dead_connection_without_bookmarks() {
    let sim = Sim::start(SimConfig::default()).unwrap();
    let source = TargetSource::from_kubeconfig_text(&sim.kubeconfig()).unwrap();
    let mut target = resolve(&source).await.unwrap().target;
    let cluster = Cluster::new(&target).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = format!("{}:{}", target.host, target.port);
    target.port = listener.local_addr().unwrap().port();
    let blackhole = Arc::new(Notify::new());
    tokio::spawn(relay(listener, server, Arc::clone(&blackhole)));

    let options = TrackOptions {
        ping_interval: Duration::from_millis(200),
        ..fast_options()
    };
    let tracker = Tracker::start(target, &configmap_spec(), &options, Instant::now())
        .await
        .unwrap();
    let before = tracker.counts().seen;
    blackhole.notify_waiters();
    let resource = cluster.resolve_kind("v1", "ConfigMap").await.unwrap();
    let created = cluster
        .create(&resource, "ns-0", &labelled_configmap("late"))
        .await;
    created.unwrap();
    let waited = tracker.wait_for(test_deadline(), |counts| counts.seen > before);
    assert!(waited.await.unwrap().reached);
}
