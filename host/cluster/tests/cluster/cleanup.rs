use std::time::{Duration, Instant};

use kperf_cluster::{
    OUTER_RUN_LABEL, RUN_LABEL, RunId,
    api::{Cluster, Code},
    session::cleanup::{CleanReport, clean, runs, started_groups},
};
use kperf_load::Stop;
use serde_json::{Value, json};
use tokio::sync::mpsc;

use crate::{
    cluster::{TestCluster, configmap, session_on, widget, widget_definition},
    rights::{Verdict, judged},
};

const LONG: Duration = Duration::from_secs(60);
const GRANTS: &str = "create:*.* create:customresourcedefinitions.apiextensions.k8s.io";

/// Creates objects of several kinds inside and outside the run's namespaces, and some objects that do not belong to the
/// run.
async fn fill(test: &TestCluster) -> kperf_cluster::session::cleanup::RunObjects {
    let session = test.session("r1", GRANTS);
    session.create_namespace("mine-a", &[]).await.unwrap();
    session.create_namespace("mine-b", &[]).await.unwrap();
    session
        .create(&widget_definition().to_string())
        .await
        .unwrap();
    for manifest in [
        configmap("mine-a", "one"),
        configmap("mine-b", "two"),
        configmap("ns-0", "outside"),
        widget("mine-a", "w"),
        widget("ns-0", "w"),
        json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "pv-of-r1"},
            "spec": {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/x"}}}),
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"namespace": "mine-a", "name": "d"},
            "spec": {"selector": {"matchLabels": {"a": "b"}}, "template": {
                "metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}}}}),
    ] {
        session.create(&manifest.to_string()).await.unwrap();
    }
    // Objects that belong to another run, or to no run.
    let other = test.session("r1-other", GRANTS);
    other.create_namespace("theirs", &[]).await.unwrap();
    other
        .create(&configmap("theirs", "x").to_string())
        .await
        .unwrap();
    other
        .create(&configmap("ns-0", "of-other-run").to_string())
        .await
        .unwrap();
    let maps = test.cluster.kind("v1", "ConfigMap").await.unwrap();
    test.cluster
        .create(&maps, "ns-0", &configmap("ns-0", "no-run"))
        .await
        .unwrap();
    session.objects()
}

async fn assert_only_others_left(test: &TestCluster) {
    assert_eq!(
        test.names("v1", "ConfigMap").await,
        ["cm-0", "no-run", "of-other-run", "x"]
    );
    let namespaces = test.names("v1", "Namespace").await;
    assert!(
        namespaces.contains(&"theirs".to_owned()) && namespaces.contains(&"ns-0".to_owned()),
        "{namespaces:?}"
    );
    assert!(!namespaces.iter().any(|name| name.starts_with("mine")));
    assert_eq!(test.names("v1", "Node").await.len(), 2);
    let definitions = test
        .names("apiextensions.k8s.io/v1", "CustomResourceDefinition")
        .await;
    assert!(!definitions.contains(&"widgets.example.io".to_owned()));
    assert!(test.names("v1", "PersistentVolume").await.is_empty());
}

fn run() -> RunId {
    "r1".parse().unwrap()
}

#[tokio::test]
async fn by_record_and_by_discovery_come_to_the_same() {
    let mut reports: Vec<CleanReport> = Vec::new();
    for is_recorded in [true, false] {
        let test = TestCluster::start().await;
        let objects = fill(&test).await;
        let mut last = None;
        let report = clean(
            &test.cluster,
            &run(),
            is_recorded.then_some(&objects),
            LONG,
            |progress| last = Some(progress.clone()),
        )
        .await;
        assert!(report.is_complete(), "{report:?}");
        assert_only_others_left(&test).await;
        assert_eq!(last.map(|p| (p.deleted, p.left)), Some((10, 0)));
        reports.push(report);
    }
    assert_eq!(reports[0], reports[1]);
    let deleted: Value = json!(reports[0].deleted);
    assert_eq!(
        deleted,
        json!({
            "configmaps": 3, "customresourcedefinitions.apiextensions.k8s.io": 1, "deployments.apps": 1,
            "namespaces": 2, "persistentvolumes": 1, "widgets.example.io": 2,
        })
    );
}

#[tokio::test]
async fn a_second_clean_up_finds_nothing() {
    let test = TestCluster::start().await;
    let objects = fill(&test).await;
    for _ in 0..2 {
        let report = clean(&test.cluster, &run(), Some(&objects), LONG, |_| {}).await;
        assert!(report.is_complete(), "{report:?}");
    }
    let report = clean(&test.cluster, &run(), None, LONG, |_| {}).await;
    assert_eq!(report, CleanReport::default());
}

#[tokio::test]
async fn what_hangs_is_named_and_the_rest_goes() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "create:configmaps@ns-0");
    session.create_namespace("mine", &[]).await.unwrap();
    session
        .create(&configmap("mine", "free").to_string())
        .await
        .unwrap();
    let mut held = configmap("ns-0", "held");
    held["metadata"]["finalizers"] = json!(["example.io/guard"]);
    session.create(&held.to_string()).await.unwrap();
    let report = clean(
        &test.cluster,
        &run(),
        Some(&session.objects()),
        Duration::from_secs(6),
        |_| {},
    )
    .await;
    assert!(!report.is_complete());
    assert_eq!(report.errors, Vec::<String>::new());
    assert_eq!(report.left_count, 1);
    assert_eq!(
        report.left[0].to_string(),
        "configmaps ns-0/held: waits for finalizer example.io/guard"
    );
    assert_eq!(
        json!(report.deleted),
        json!({"configmaps": 1, "namespaces": 1})
    );
}

#[tokio::test]
async fn faults_are_lived_through() {
    let test = TestCluster::start().await;
    let objects = fill(&test).await;
    test.sim
        .faults()
        .set("429=0.2:0s,5xx=0.1,reset=0.1,seed=3".parse().unwrap());
    let report = clean(&test.cluster, &run(), Some(&objects), LONG, |_| {}).await;
    assert!(report.is_complete(), "{report:?}");
    test.sim.faults().set("".parse().unwrap());
    assert_only_others_left(&test).await;
}

#[tokio::test]
async fn a_server_that_is_gone_is_an_error_in_time() {
    let test = TestCluster::start().await;
    let objects = fill(&test).await;
    let TestCluster { sim, cluster } = test;
    sim.stop();
    for recorded in [Some(&objects), None] {
        let began = Instant::now();
        let within = Duration::from_secs(2);
        let report = clean(&cluster, &run(), recorded, within, |_| {}).await;
        // The margin allows for a busy machine, but is below the one-minute timeout of a single request.
        assert!(began.elapsed() < Duration::from_secs(30));
        assert!(!report.is_complete());
        assert!(
            report.errors[0].contains("connection refused"),
            "{report:?}"
        );
    }
}

#[tokio::test]
async fn a_server_that_is_silent_is_an_error_in_time() {
    let test = TestCluster::start().await;
    let objects = fill(&test).await;
    test.sim.faults().set("latency=10m".parse().unwrap());
    let report = clean(
        &test.cluster,
        &run(),
        Some(&objects),
        Duration::from_secs(2),
        |_| {},
    )
    .await;
    assert!(!report.errors.is_empty());
}

#[tokio::test]
async fn runs_are_listed() {
    let test = TestCluster::start().await;
    fill(&test).await;
    let found = runs(&test.cluster, Duration::from_secs(60)).await.unwrap();
    let names: Vec<_> = found
        .runs
        .iter()
        .map(|(id, run)| (id.as_str(), run.namespaces.join(" ")))
        .collect();
    assert_eq!(
        names,
        [
            ("r1", "mine-a mine-b".to_owned()),
            ("r1-other", "theirs".to_owned())
        ]
    );
    assert!(found.runs.values().all(|run| run.age.is_some()));
}

#[tokio::test]
async fn a_runner_group_that_goes_with_its_namespace_meanwhile_is_none() {
    let test = TestCluster::start_plain().await;
    let namespaces = test.cluster.kind("v1", "Namespace").await.unwrap();
    let leaving = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "doomed"}});
    test.cluster
        .create(&namespaces, "", &leaving)
        .await
        .unwrap();
    let jobs = test.cluster.kind("batch/v1", "Job").await.unwrap();
    for namespace in ["doomed", "ns-0"] {
        let labels = json!({OUTER_RUN_LABEL: "r1", RUN_LABEL: format!("of-{namespace}")});
        let job = json!({
            "apiVersion": "batch/v1", "kind": "Job",
            "metadata": {"namespace": namespace, "name": "group", "labels": labels},
            "spec": {"suspend": true, "template": {"spec": {
                "restartPolicy": "Never", "containers": [{"name": "c", "image": "i"}]}}},
        });
        test.cluster.create(&jobs, namespace, &job).await.unwrap();
    }
    let (hold, mut held) = mpsc::unbounded_channel();
    let cluster = behind(&test, move |request| {
        if request.starts_with("GET /apis/batch/v1/jobs?") {
            Verdict::Hold(hold.clone())
        } else {
            Verdict::Pass
        }
    })
    .await;
    let delete = async {
        let listed = held.recv().await.unwrap();
        test.cluster
            .delete(&namespaces, "", "doomed", &Default::default())
            .await
            .unwrap();
        while test
            .names("v1", "Namespace")
            .await
            .contains(&"doomed".to_owned())
        {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        listed.send(()).unwrap();
    };
    let (groups, ()) = tokio::join!(started_groups(&cluster, None), delete);
    let found: Vec<String> = groups
        .unwrap()
        .into_iter()
        .map(|one| one.namespace)
        .collect();
    assert_eq!(found, ["ns-0"]);
}

/// Returns a client that reaches the test cluster through the fault-injecting proxy.
async fn behind(
    test: &TestCluster,
    judge: impl Fn(&str) -> Verdict + Send + Sync + 'static,
) -> Cluster {
    judged(test.sim.address(), &test.sim.kubeconfig(), judge).await
}

fn secret(namespace: &str) -> String {
    json!({
        "apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": namespace, "name": "of-r1"},
    })
    .to_string()
}

#[tokio::test]
async fn what_may_not_be_listed_goes_with_its_namespace() {
    for is_recorded in [true, false] {
        let test = TestCluster::start_plain().await;
        let session = test.session("r1", "");
        session.create_namespace("mine", &[]).await.unwrap();
        session.create(&secret("mine")).await.unwrap();
        let objects = session.objects();
        let cluster = behind(&test, |request| {
            if request.starts_with("GET") && request.contains("/secrets") {
                Verdict::Forbid
            } else {
                Verdict::Pass
            }
        })
        .await;
        let recorded = is_recorded.then_some(&objects);
        // In the second cleanup, the namespace no longer exists.
        for _ in 0..2 {
            let report = clean(&cluster, &run(), recorded, LONG, |_| {}).await;
            assert!(report.is_complete(), "{report:?}");
            assert_eq!(report.notes.len(), 1, "{report:?}");
            assert!(report.notes[0].starts_with("secrets: "), "{report:?}");
        }
        let left = test.names("v1", "Secret").await;
        assert!(!left.contains(&"of-r1".to_owned()), "{left:?}");
    }
}

#[tokio::test]
async fn what_may_not_be_listed_outside_is_an_error() {
    let test = TestCluster::start_plain().await;
    let session = test.session("r1", "create:secrets@ns-0");
    session.create_namespace("mine", &[]).await.unwrap();
    // The namespace belongs to another user, although the run tried to create it.
    session.create_namespace("ns-0", &[]).await.unwrap_err();
    session.create(&secret("ns-0")).await.unwrap();
    let cluster = behind(&test, |request| {
        if request.starts_with("GET") && request.contains("/secrets") {
            Verdict::Forbid
        } else {
            Verdict::Pass
        }
    })
    .await;
    let report = clean(&cluster, &run(), Some(&session.objects()), LONG, |_| {}).await;
    assert_eq!(report.errors, ["secrets: forbidden by the test proxy"]);
    assert!(!report.is_complete());
}

#[tokio::test]
async fn rights_that_went_with_a_namespace_are_not_missed() {
    let test = TestCluster::start_plain().await;
    let session = test.session("r1", "create:secrets@ns-0");
    session.create_namespace("mine", &[]).await.unwrap();
    session.create(&secret("mine")).await.unwrap();
    session.create(&secret("ns-0")).await.unwrap();
    let cluster = behind(&test, |request| {
        let is_elsewhere = request.contains("/secrets") && !request.contains("/ns-0/");
        if request.starts_with("GET") && is_elsewhere {
            Verdict::Forbid
        } else {
            Verdict::Pass
        }
    })
    .await;
    let report = clean(&cluster, &run(), Some(&session.objects()), LONG, |_| {}).await;
    assert!(report.is_complete(), "{report:?}");
    let left = test.names("v1", "Secret").await;
    assert!(!left.contains(&"of-r1".to_owned()), "{left:?}");
}

#[tokio::test]
async fn namespaces_that_may_not_be_listed_are_deleted_by_name() {
    let test = TestCluster::start_plain().await;
    let session = test.session("r1", "");
    session.create_namespace("mine", &[]).await.unwrap();
    session.create_namespace("ns-0", &[]).await.unwrap_err();
    let cluster = behind(&test, |request| {
        if request.starts_with("GET /api/v1/namespaces?") {
            Verdict::Forbid
        } else {
            Verdict::Pass
        }
    })
    .await;
    let report = clean(&cluster, &run(), Some(&session.objects()), LONG, |_| {}).await;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(json!(report.deleted), json!({"namespaces": 1}));
    let left = test.names("v1", "Namespace").await;
    assert!(left.contains(&"ns-0".to_owned()), "{left:?}");
    assert!(!left.contains(&"mine".to_owned()), "{left:?}");
}

#[tokio::test]
async fn what_comes_after_the_first_look_is_found() {
    let test = TestCluster::start_plain().await;
    // The create request gets no response. The first list is empty, but the object is created before the list response
    // arrives.
    let (hold, mut held) = mpsc::unbounded_channel();
    let first = std::sync::Mutex::new(Some(hold));
    let cluster = behind(&test, move |request| {
        if request.starts_with("POST /api/v1/namespaces/ns-0/configmaps") {
            Verdict::Lose
        } else if request.starts_with("GET /api/v1/configmaps?")
            && let Some(hold) = first.lock().unwrap().take()
        {
            Verdict::Hold(hold)
        } else {
            Verdict::Pass
        }
    })
    .await;
    let session = session_on(&cluster, "r1", "create:configmaps@ns-0", Stop::new());
    let mut late = configmap("ns-0", "late");
    let lost = session.create(&late.to_string()).await.unwrap_err();
    assert_eq!(lost.code, Code::Unreachable, "{lost}");
    let direct = test.cluster.clone();
    let late = tokio::spawn(async move {
        let done = held.recv().await.unwrap();
        late["metadata"]["labels"] = json!({RUN_LABEL: "r1"});
        let maps = direct.kind("v1", "ConfigMap").await.unwrap();
        direct.create(&maps, "ns-0", &late).await.unwrap();
        done.send(()).unwrap();
    });
    let report = clean(&cluster, &run(), Some(&session.objects()), LONG, |_| {}).await;
    late.await.unwrap();
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(json!(report.deleted), json!({"configmaps": 1}));
    assert_eq!(test.names("v1", "ConfigMap").await, ["cm-0"]);
}

#[tokio::test]
async fn what_only_has_the_label_is_left_alone() {
    let test = TestCluster::start().await;
    let session = test.session("r1", "create:configmaps@ns-0");
    session.create_namespace("mine", &[]).await.unwrap();
    for name in ["ours", "replaced"] {
        let manifest = configmap("ns-0", name).to_string();
        session.create(&manifest).await.unwrap();
    }
    let maps = test.cluster.kind("v1", "ConfigMap").await.unwrap();
    test.cluster
        .delete(&maps, "ns-0", "replaced", &Default::default())
        .await
        .unwrap();
    // Every object in the run's own namespace belongs to the run.
    for (namespace, name) in [("ns-0", "replaced"), ("ns-0", "theirs"), ("mine", "x")] {
        let mut object = configmap(namespace, name);
        object["metadata"]["labels"] = json!({RUN_LABEL: "r1"});
        test.cluster
            .create(&maps, namespace, &object)
            .await
            .unwrap();
    }
    let report = clean(
        &test.cluster,
        &run(),
        Some(&session.objects()),
        LONG,
        |_| {},
    )
    .await;
    assert!(report.is_complete(), "{report:?}");
    assert_eq!(
        json!(report.deleted),
        json!({"configmaps": 2, "namespaces": 1})
    );
    assert_eq!(
        test.names("v1", "ConfigMap").await,
        ["cm-0", "replaced", "theirs"]
    );
    let [note] = report.notes.as_slice() else {
        panic!("{report:?}");
    };
    assert!(note.contains("ns-0/replaced, ns-0/theirs;"), "{note}");
    assert!(note.contains(RUN_LABEL), "{note}");
}
