//! Observes pods with known resource usage, as a user who has only the roles in `docs/reference/rbac.md`.

use std::{thread, time::Duration};

use kperf_tests::{
    ChildProcess, Kperf, kperf,
    rbac::{OBSERVE_ENDPOINTS, OBSERVE_PODS, Roles},
    report_assertions::metric,
};
use serde_json::{Value, json};

use crate::{
    cluster::{self, ClusterGuard, images},
    polling::eventually,
};

const MIB: f64 = 1_048_576.0;

struct Fixture {
    cluster: ClusterGuard,
    namespace: String,
    kperf: Kperf,
    roles: Roles,
    kubeconfig: String,
}

impl Fixture {
    fn new(role: &str) -> Self {
        let cluster = cluster::restricted();
        let roles = Roles::for_command(role);
        let mut rules = roles.cluster_rules();
        // The permission of the load.
        rules.push(json!({"apiGroups": [""], "resources": ["configmaps"], "verbs": ["list"]}));
        let namespace = cluster.create_namespace("observe");
        let kubeconfig = cluster.kubeconfig_with_rules("observer", &rules, &[]);
        Self {
            cluster,
            namespace,
            kperf: kperf!(),
            roles,
            kubeconfig,
        }
    }

    fn path(&self, rest: &str) -> String {
        format!("/api/v1/namespaces/{}/{rest}", self.namespace)
    }

    fn start_pods(&self, pods: &[Value]) {
        for pod in pods {
            self.cluster.create(&self.path("pods"), pod);
        }
        for pod in pods {
            self.wait_for_container(pod["metadata"]["name"].as_str().unwrap(), "/ready", true);
        }
    }

    fn wait_for_container(&self, pod: &str, pointer: &str, expected: impl Into<Value>) {
        let expected = expected.into();
        eventually(&format!("{pointer} of {pod} is {expected}"), || {
            let status = self.cluster.get(&self.path(&format!("pods/{pod}")))["status"].take();
            (status["containerStatuses"][0].pointer(pointer) == Some(&expected))
                .then_some(())
                .ok_or_else(|| status.to_string())
        });
    }

    fn call(&self, pod: &str, handler: &str) -> Value {
        self.cluster
            .get(&self.path(&format!("pods/{pod}:8080/proxy/{handler}")))
    }

    fn pods_component(&self) -> Value {
        json!({"name": "planted", "pods": {"namespace": self.namespace, "selector": "app=planted"}})
    }

    fn start_run(&self, seconds: u32, components: &[Value]) -> ChildProcess {
        let list = json!({"version": "v1", "resource": "configmaps", "namespace": self.namespace});
        let spec = json!({"rate": 2, "total": 2 * seconds, "requests": [{"shares": 1, "staleList": list}]});
        let profile = json!({"version": 1, "specs": [spec], "observe": components});
        self.kperf.write("load.yaml", &profile.to_string());
        self.kperf.start_load(&[
            "run",
            "load.yaml",
            "--output",
            "json=report.json",
            "--kubeconfig",
            &self.kubeconfig,
        ])
    }

    fn finish(&self, mut run: ChildProcess, exit_code: i32) -> Value {
        eprintln!("{}", run.wait().assert_exit_code(exit_code).stdout);
        let user = self.cluster.user_name(&self.kubeconfig);
        self.roles
            .assert_matches_audit_log(&self.cluster.audit_log(), &user);
        self.kperf.json("report.json")
    }
}

impl Drop for Fixture {
    fn drop(&mut self) {
        self.cluster.client().delete(&self.path("pods")).ok();
    }
}

/// See `fixture/planted_component.go` for the arguments.
fn pod(name: &str, args: &[&str]) -> Value {
    json!({
        "metadata": {"name": name, "labels": {"app": "planted"}},
        "spec": {"containers": [{
            "name": "planted",
            "image": images::PLANTED_COMPONENT,
            "args": args,
            "ports": [{"name": "https", "containerPort": 8443}],
            "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1},
            "resources": {"requests": {"cpu": "100m"}, "limits": {"cpu": "500m", "memory": "128Mi"}},
            "securityContext": {
                "runAsNonRoot": true,
                "allowPrivilegeEscalation": false,
                "capabilities": {"drop": ["ALL"]},
                "seccompProfile": {"type": "RuntimeDefault"},
            },
        }]},
    })
}

#[track_caller]
fn assert_within_10_percent(actual: f64, expected: f64) {
    eprintln!("{actual} compared with {expected}");
    assert!((actual / expected - 1.0).abs() <= 0.1);
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn cpu_and_memory_agree_with_the_cgroup() {
    let fixture = Fixture::new(OBSERVE_PODS);
    let mut unrelated = pod("unrelated", &["-mebibytes=32"]);
    unrelated["metadata"]["labels"] = json!({});
    fixture.start_pods(&[pod("steady", &["-cores=0.1", "-mebibytes=96"]), unrelated]);
    let node = fixture.cluster.get(&fixture.path("pods/steady"))["spec"]["nodeName"].take();
    let path = format!(
        "/api/v1/nodes/{}/proxy/metrics/resource",
        node.as_str().unwrap()
    );
    let series = format!(
        r#"pod_memory_working_set_bytes{{namespace="{}",pod="steady"}} "#,
        fixture.namespace
    );
    eventually("the kubelet has sampled the allocated memory", || {
        thread::sleep(Duration::from_secs(1));
        let text = fixture.cluster.client().get(&path).unwrap().text;
        let bytes = text
            .split_once(&series)
            .and_then(|(_, rest)| rest.split(' ').next()?.parse::<f64>().ok());
        (bytes > Some(96.0 * MIB)).then_some(()).ok_or(text)
    });

    // A rate needs two samples within the run, and the kubelet may take 20 s for each.
    let run = fixture.start_run(45, &[fixture.pods_component()]);
    let before = fixture.call("steady", "cgroup");
    let report = fixture.finish(run, 0);
    let after = fixture.call("steady", "cgroup");

    let increase = |key: &str| after[key].as_f64().unwrap() - before[key].as_f64().unwrap();
    let cores = increase("cpu_seconds") / increase("uptime");
    let working_set = after["working_set"].as_f64().unwrap();
    assert!(working_set > 96.0 * MIB, "{after}");
    for (name, statistic, expected) in [
        ("component_cpu", "mean", cores),
        ("component_instance_cpu", "mean", cores),
        ("component_memory", "mean", working_set),
        ("component_memory", "max", working_set),
    ] {
        let reported = metric(&report, name, &[("statistic", statistic)]);
        assert_within_10_percent(reported.expect(name), expected);
    }
    let value = |name| metric(&report, name, &[]);
    assert_eq!(value("component_instances"), Some(1.0));
    assert_eq!(value("component_cpu_limit"), Some(0.5));
    assert_eq!(value("component_memory_limit"), Some(128.0 * MIB));
    // The kubelet refreshes its values less often than it is scraped.
    assert!(value("component_resolution") > Some(9.0));
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn reports_only_the_oom_kills_during_the_run() {
    let fixture = Fixture::new(OBSERVE_PODS);
    fixture.start_pods(&[pod("earlier", &[]), pod("restarted", &[])]);
    fixture.call("earlier", "oom");
    fixture.wait_for_container("earlier", "/restartCount", 1);

    let mut run = fixture.start_run(600, &[fixture.pods_component()]);
    let mut transient = pod("transient", &[]);
    transient["spec"]["restartPolicy"] = json!("Never");
    fixture.start_pods(&[transient]);
    fixture.call("transient", "oom");
    fixture.wait_for_container("transient", "/state/terminated/reason", "OOMKilled");
    fixture
        .cluster
        .client()
        .delete(&fixture.path("pods/transient"))
        .unwrap();
    fixture.call("restarted", "oom");
    fixture.wait_for_container("restarted", "/restartCount", 1);
    fixture.wait_for_container("restarted", "/ready", true);
    run.interrupt();
    let report = fixture.finish(run, 130);

    assert_eq!(metric(&report, "component_oom_kills", &[]), Some(2.0));
    assert_eq!(metric(&report, "component_restarts", &[]), Some(1.0));
    let summary = fixture.kperf.run(&["report", "report.json"]).text();
    assert!(summary.contains("2 OOM kills"), "{summary}");
}

#[test]
#[ignore = "needs a cluster with real nodes"]
fn scrapes_tls_replicas_with_a_service_account_token() {
    let fixture = Fixture::new(OBSERVE_ENDPOINTS);
    let (cluster, namespace) = (&fixture.cluster, &fixture.namespace);
    let tls = rcgen::generate_simple_self_signed([format!("metrics.{namespace}.svc")]).unwrap();
    fixture.kperf.write("ca.pem", &tls.cert.pem());
    cluster.create(
        &fixture.path("serviceaccounts"),
        &json!({"metadata": {"name": "reader"}}),
    );
    let spec =
        json!({"selector": {"app": "planted"}, "ports": [{"port": 443, "targetPort": "https"}]});
    cluster.create(
        &fixture.path("services"),
        &json!({"metadata": {"name": "metrics"}, "spec": spec}),
    );
    let reader = format!("-reader=system:serviceaccount:{namespace}:reader");
    let replica = |name, leader| {
        let mut replica = pod(name, &[&reader, leader, "-mebibytes=8"]);
        replica["spec"]["containers"][0]["env"] = json!([
            {"name": "TLS_CERT", "value": tls.cert.pem()},
            {"name": "TLS_KEY", "value": tls.signing_key.serialize_pem()},
        ]);
        replica
    };
    fixture.start_pods(&[
        replica("follower", "-leader=0"),
        replica("leader", "-leader=1"),
    ]);

    let (service, account) = (
        format!("{namespace}/metrics:443"),
        format!("{namespace}/reader"),
    );
    let components = [
        json!({"name": "unverified", "serviceAccount": account}),
        json!({"name": "verified", "serviceAccount": account, "tls": {"caFile": "ca.pem"}}),
        json!({"name": "wrong-name", "serviceAccount": account, "tls": {"caFile": "ca.pem", "serverName": "other"}}),
        json!({"name": "no-token", "scheme": "https"}),
    ].map(|mut component| {
        component["service"] = json!(service);
        component["metrics"] = json!(["workqueue_depth"]);
        component
    });
    let report = fixture.finish(fixture.start_run(5, &components), 0);

    for component in ["unverified", "verified"] {
        let value = |name, label| metric(&report, name, &[("component", component), label]);
        assert_eq!(value("component_metric", ("statistic", "max")), Some(14.0));
        assert_eq!(
            value("component_memory", ("statistic", "max")),
            Some(16.0 * MIB)
        );
        assert_eq!(value("component_leader", ("instance", "leader")), Some(1.0));
        assert_ne!(
            value("component_leader", ("instance", "follower")),
            Some(1.0)
        );
    }
    for (component, reason) in [("wrong-name", "certificate"), ("no-token", "401")] {
        assert_eq!(
            metric(&report, "component_memory", &[("component", component)]),
            None
        );
        let mut findings = report["findings"]
            .as_array()
            .unwrap()
            .iter()
            .map(Value::to_string);
        assert!(
            findings.any(|text| text.contains(component) && text.contains(reason)),
            "{component}"
        );
    }
    let logs = cluster.logs(&fixture.path("pods"));
    assert!(logs.contains(&format!("{namespace}:reader")), "{logs}");
    assert!(
        !logs.contains(&cluster.user_name(&fixture.kubeconfig)),
        "{logs}"
    );
}
