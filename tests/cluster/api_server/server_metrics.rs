//! Server-side metrics of a real API server match the requests that the client sent.

use std::{
    net::TcpListener,
    thread,
    time::{Duration, Instant},
};

use kperf_control_plane::{Client, ControlPlane, Options};
use kperf_tests::{
    Kperf, kperf,
    report_assertions::{assert_matches_schema, finding, metric, metrics},
    send_signal,
};
use serde_json::{Value, json};

use super::{path_str, run_args};

fn run(kperf: &Kperf, kubeconfig: &str, generator: &str, flags: &str) -> Value {
    run_with_exit_code(0, kperf, kubeconfig, generator, flags)
}

fn run_with_exit_code(
    code: i32,
    kperf: &Kperf,
    kubeconfig: &str,
    generator: &str,
    flags: &str,
) -> Value {
    let output = kperf
        .run(&run_args(generator, &["--kubeconfig", kubeconfig], flags))
        .assert_exit_code(code);
    let report = kperf.json("r.json");
    assert_matches_schema(&report);
    if finding(&report, "server/metrics-forbidden").is_none() {
        let mentions_server_metrics = output.stdout.contains("\nAPI server ");
        assert!(mentions_server_metrics, "{}", output.stdout);
    }
    report
}

#[test]
#[ignore = "needs a control plane"]
fn server_metrics_match_requests_sent() {
    let kperf = kperf!();
    let options = Options::api_server().dedicated();
    let mut plane = ControlPlane::start(options).unwrap();
    let kubeconfig = plane.kubeconfig();
    let kubeconfig = path_str(&kubeconfig);

    // No other client lists pod templates.
    let list = [("verb", "LIST"), ("resource", "podtemplates")];
    let report = run(
        &kperf,
        kubeconfig,
        "quorum_list version=v1 resource=podtemplates",
        "--total 500 --conns 4 --client 16 --server-metrics=ends",
    );
    assert_eq!(report["overall"]["succeeded"], 500);
    assert_eq!(
        metric(&report, "server_requests", &list),
        Some(500.0),
        "{report:#}"
    );
    for name in ["server_cores", "server_cpu", "server_cores_used"] {
        assert!(
            metric(&report, name, &[]).is_some_and(|value| value > 0.0),
            "{name}: {report:#}"
        );
    }
    for when in ["before", "after", "max"] {
        let bytes = metric(&report, "server_memory", &[("when", when)]);
        assert!(bytes.is_some_and(|bytes| bytes > 50e6), "{when}: {bytes:?}");
    }
    let p99 = [&list[..], &[("quantile", "0.99")]].concat();
    assert!(metric(&report, "server_latency", &p99).is_some());
    assert!(
        metric(&report, "server_etcd_requests", &[]).is_some(),
        "{report:#}"
    );
    for code in [
        "server/fewer-requests",
        "server/instance-changed",
        "server/instance-restarted",
    ] {
        assert_eq!(finding(&report, code), None);
    }

    // Failures are counted by status code: get an object that does not exist.
    kperf.write(
        "none.yaml",
        "version: 1\nspecs:\n- {total: 100, conns: 2, client: 4, requests: [{shares: 1, staleGet: \
         {version: v1, resource: podtemplates, namespace: default, name: none}}]}\n",
    );
    let flags = ["--kubeconfig", kubeconfig, "--output=json=r.json"];
    let _ = kperf
        .run(&[&["run", "none.yaml"], &flags[..]].concat())
        .assert_exit_code(3);
    let report = kperf.json("r.json");
    let get = [("verb", "GET"), ("resource", "podtemplates")];
    assert_eq!(report["overall"]["errors"]["http/404"], 100, "{report:#}");
    assert_eq!(metric(&report, "server_requests", &get), Some(100.0));
    let not_found = [&get[..], &[("code", "404")]].concat();
    assert_eq!(
        metric(&report, "server_requests_failed", &not_found),
        Some(100.0)
    );

    // A mutating verb.
    let client = plane.client().unwrap();
    let configmap = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "map-0"}});
    client
        .post("/api/v1/namespaces/default/configmaps", &configmap)
        .unwrap()
        .error_for_status()
        .unwrap();
    let report = run(
        &kperf,
        kubeconfig,
        "put version=v1 resource=configmaps namespace=default name=map keySpaceSize=1 payloadSize=64",
        "--total 50 --yes",
    );
    assert_eq!(report["overall"]["succeeded"], 50, "{report:#}");
    let put = [("verb", "PUT"), ("resource", "configmaps")];
    assert_eq!(
        metric(&report, "server_requests", &put),
        Some(50.0),
        "{report:#}"
    );

    // Deletes of collections are counted too. The server does not count requests for unknown resources.
    let deletes = "0 DELETE /api/v1/namespaces/default/podtemplates\n".repeat(5);
    kperf.write("trace.log", &(deletes + "0 GET /api/v1/podtemplate\n"));
    let trace = [&["run", "trace.log", "--set=writes=true"], &flags[..]].concat();
    let _ = kperf.run(&trace).assert_exit_code(0);
    let report = kperf.json("r.json");
    let delete = [("verb", "DELETE"), ("resource", "podtemplates")];
    assert_eq!(
        metric(&report, "server_requests", &delete),
        Some(5.0),
        "{report:#}"
    );
    assert_eq!(finding(&report, "server/fewer-requests"), None);

    check_webhook_and_apf_metrics(&kperf, &plane);

    check_metrics_forbidden(
        &kperf,
        path_str(&plane.kubeconfig_for_user("nobody", &[]).unwrap()),
    );

    // A restart during the run is reported, and the request counts are not compared.
    let mut load = kperf.start_load(&run_args(
        "quorum_list version=v1 resource=podtemplates",
        &["--kubeconfig", kubeconfig],
        "--rate 20 --total 200 --client 1 --server-metrics-interval=1s",
    ));
    plane.kill_api_server().unwrap();
    // The run sees an outage of one scrape interval. It is then paused, so that it outlasts even a slow restart.
    thread::sleep(Duration::from_secs(1));
    send_signal(load.id(), "STOP");
    plane.start_api_server().unwrap();
    send_signal(load.id(), "CONT");
    // The result depends on the length of the outage.
    let output = load.wait();
    assert!(matches!(output.code, Some(0 | 3)), "{}", output.text());
    let report = kperf.json("r.json");
    assert_matches_schema(&report);
    let message =
        finding(&report, "server/instance-restarted").unwrap_or_else(|| panic!("{report:#}"));
    assert!(message.contains("reset its counters"), "{message}");
    assert_eq!(metric(&report, "server_restarted", &[]), Some(1.0));
    assert_eq!(finding(&report, "server/fewer-requests"), None);
}

/// Checks the webhook and APF metrics. The writes come from a user who is not exempt from APF, and the webhook never
/// responds.
fn check_webhook_and_apf_metrics(kperf: &Kperf, plane: &ControlPlane) {
    let unresponsive = TcpListener::bind("127.0.0.1:0").unwrap();
    let webhook = "slow.example.com";
    let client = plane.client().unwrap();
    let create = |path: &str, object: Value| {
        client
            .post(path, &object)
            .unwrap()
            .error_for_status()
            .unwrap();
    };
    create(
        "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations",
        json!({
            "metadata": {"name": "slow"},
            "webhooks": [{
                "name": webhook,
                "clientConfig": {"url": format!("https://{}", unresponsive.local_addr().unwrap())},
                "timeoutSeconds": 1,
                "failurePolicy": "Ignore",
                "sideEffects": "None",
                "admissionReviewVersions": ["v1"],
                "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["*"], "resources": ["configmaps"]}],
                // The control plane writes ConfigMaps of its own in kube-system.
                "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "default"}},
            }],
        }),
    );
    create(
        "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings",
        json!({
            "metadata": {"name": "tenant"},
            "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": "cluster-admin"},
            "subjects": [{"apiGroup": "rbac.authorization.k8s.io", "kind": "User", "name": "tenant"}],
        }),
    );
    let tenant = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant_client = Client::from_kubeconfig(&tenant).unwrap();
    let deadline = Instant::now() + Duration::from_secs(60);
    // The webhook and the role binding take effect after a short delay.
    while !tenant_client
        .get("/metrics")
        .unwrap()
        .text
        .contains(webhook)
    {
        assert!(Instant::now() < deadline, "the webhook was not called");
        let configmap = json!({"metadata": {"generateName": "tried-"}});
        let path = "/api/v1/namespaces/default/configmaps?dryRun=All";
        tenant_client.post(path, &configmap).unwrap();
    }

    // The webhook fails open, which makes the run inconclusive.
    let report = run_with_exit_code(
        3,
        kperf,
        path_str(&tenant),
        "put version=v1 resource=configmaps namespace=default name=map keySpaceSize=1 payloadSize=64",
        "--total 3 --client 1 --yes",
    );
    let webhook_labels = [("webhook", webhook), ("type", "validating")];
    let metric_value = |name: &str, labels: &[(&str, &str)]| {
        let value = metric(&report, name, labels);
        value.unwrap_or_else(|| panic!("{name}: {report:#}"))
    };
    // The server calls the webhook again if it first tried the write with a stale object from its cache.
    let calls = metric_value("server_webhook_calls", &webhook_labels);
    assert!((3.0..=6.0).contains(&calls), "{calls}");
    let seconds = metric_value("server_webhook_time", &webhook_labels);
    assert!(seconds >= 3.0, "{seconds}");
    assert!(metric_value("server_time_in_webhooks_p99", &[]) >= 0.5);
    let level = [("priority_level", "global-default")];
    assert!(metric_value("server_seats", &level) >= 1.0);
    assert!(metric_value("server_seats_used", &level) > 0.0);
    assert!(metric_value("server_storage_size", &[]) > 0.0);

    let path = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/slow";
    client.delete(path).unwrap().error_for_status().unwrap();
}

/// Checks a user who may neither list objects nor read metrics. The rejected requests and the forbidden scrape both
/// appear in the report.
fn check_metrics_forbidden(kperf: &Kperf, kubeconfig: &str) {
    for flag in ["", "--server-metrics=ends"] {
        let report = run_with_exit_code(
            3,
            kperf,
            kubeconfig,
            "quorum_list version=v1 resource=podtemplates",
            &format!("--total 20 {flag}"),
        );
        assert_eq!(report["overall"]["errors"]["http/403"], 20, "{report:#}");
        let message = finding(&report, "server/metrics-forbidden").expect("a finding");
        assert!(
            message.contains("`get` on the non-resource URL `/metrics`")
                && message.contains("nobody"),
            "{message}"
        );
        assert_eq!(metric(&report, "server_cores", &[]), None);
    }
}

#[test]
#[ignore = "needs a control plane"]
fn threshold_on_peak_memory_uses_samples_from_during_the_load() {
    let kperf = kperf!();
    let options = Options::api_server().dedicated();
    let plane = ControlPlane::start(options).unwrap();
    let client = plane.client().unwrap();
    for _ in 0..20 {
        let object =
            json!({"metadata": {"generateName": "large-"}, "data": {"a": "x".repeat(500_000)}});
        let response = client.post("/api/v1/namespaces/default/configmaps", &object);
        response.unwrap().error_for_status().unwrap();
    }
    let kubeconfig = plane.kubeconfig();
    let run = |code, flags: &str| {
        let generator = "quorum_list version=v1 resource=configmaps";
        run_with_exit_code(code, &kperf, path_str(&kubeconfig), generator, flags)
    };
    let bound = [("when", "max"), ("bound", "at-least")];
    assert!(metric(&run(0, "--total 1"), "server_memory", &bound).is_some());
    let unsampled = run(
        3,
        "--total 1 --server-metrics-interval 1h --threshold server_memory<100GiB",
    );
    assert_eq!(unsampled["answer"]["outcome"], "no-answer");

    let report = run(
        3,
        r#"--duration 4s --client 4 --threshold server_memory{when="max"}<50MiB"#,
    );
    let samples = metrics(&report, "server_interval_memory");
    assert!(samples.len() > 1, "{samples:?}");
    let peak = samples
        .iter()
        .filter_map(|sample| sample["value"].as_f64())
        .chain(metric(&report, "server_memory", &[("when", "before")]))
        .reduce(f64::max);
    assert_eq!(report["thresholds"][0]["measured"].as_f64(), peak);
}
