//! Tests that the kubelet runs the pods of a real control plane as local processes.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    reason = "a failure here is a failed test"
)]

use std::sync::LazyLock;

use kperf_control_plane::{Client, Component, ControlPlane, Options};
use kperf_kubelet::{Kubelet, Nodes};
use kperf_test_support::{eventually, skip};
use nix::{errno::Errno, sys::signal::kill, unistd::Pid};
use serde_json::{Value, json};

struct Fixture {
    plane: ControlPlane,
    kubelet: Kubelet,
}

impl Fixture {
    fn client(&self) -> &Client {
        self.plane.client().unwrap()
    }

    /// Creates an object in a namespace, retrying until the API server accepts it.
    fn create(&self, namespace: &str, resource: &str, object: &Value) {
        let path = match resource {
            "jobs" => format!("/apis/batch/v1/namespaces/{namespace}/jobs"),
            "roles" | "rolebindings" => {
                format!("/apis/rbac.authorization.k8s.io/v1/namespaces/{namespace}/{resource}")
            }
            _ => format!("/api/v1/namespaces/{namespace}/{resource}"),
        };
        // In a new namespace, pods are rejected until the service account exists.
        eventually(&format!("{resource} in {namespace}"), || {
            let response = self.client().post(&path, object).unwrap();
            (response.status == 201).then_some(()).ok_or(response.text)
        });
    }

    fn create_namespace(&self, name: &str) {
        let object = json!({"metadata": {"name": name}});
        let response = self.client().post("/api/v1/namespaces", &object).unwrap();
        response.error_for_status().unwrap();
    }

    fn pod(&self, namespace: &str, name: &str) -> Value {
        let path = format!("/api/v1/namespaces/{namespace}/pods/{name}");
        let response = self.client().get(&path).unwrap();
        if response.status == 404 {
            return Value::Null;
        }
        response.error_for_status().unwrap().json()
    }

    #[track_caller]
    fn wait_for_phase(&self, namespace: &str, name: &str, phase: &str) -> Value {
        eventually(&format!("{namespace}/{name} is {phase}"), || {
            let pod = self.pod(namespace, name);
            if pod["status"]["phase"] == phase {
                Ok(pod)
            } else {
                Err(pod["status"].to_string())
            }
        })
    }

    fn log(&self, namespace: &str, name: &str) -> String {
        self.kubelet.log(namespace, name, "app").unwrap()
    }
}

fn options() -> Options {
    Options::api_server()
        .with(Component::ControllerManager)
        .with(Component::Scheduler)
        .dedicated()
}

/// Shared by all tests. Its processes exit with the test process.
static FIXTURE: LazyLock<Fixture> = LazyLock::new(|| {
    let plane = ControlPlane::start(options()).unwrap();
    let nodes = Nodes::new(2)
        .label("node-lifecycle", "on-demand")
        .program("print", "/bin/echo");
    let kubelet = Kubelet::start(&plane, nodes).unwrap();
    Fixture { plane, kubelet }
});

/// The shared fixture; `None` if the test is skipped.
fn fixture() -> Option<&'static Fixture> {
    (!skip("a control plane")).then(|| &*FIXTURE)
}

fn pod(name: &str, command: &[&str]) -> Value {
    json!({
        "metadata": {"name": name},
        "spec": {
            "restartPolicy": "Never",
            "terminationGracePeriodSeconds": 1,
            "containers": [{"name": "app", "image": "registry.example/app:1", "command": command}],
        },
    })
}

fn shell_pod(name: &str, script: &str) -> Value {
    pod(name, &["/bin/sh", "-ec", script])
}

#[test]
fn reports_logs_exit_codes_and_start_errors() {
    let Some(fixture) = fixture() else { return };
    let namespace = "prints";
    fixture.create_namespace(namespace);
    fixture.create(
        namespace,
        "pods",
        &pod("good", &["print", "hello", "world"]),
    );
    fixture.create(namespace, "pods", &shell_pod("bad", "echo oh; exit 3"));
    fixture.create(namespace, "pods", &pod("none", &["/no/such/program"]));
    let mut unpullable = shell_pod("unpullable", "exit 0");
    unpullable["spec"]["containers"][0]["image"] = json!("registry.invalid/app:1");
    fixture.create(namespace, "pods", &unpullable);

    let good = fixture.wait_for_phase(namespace, "good", "Succeeded");
    assert_eq!(fixture.log(namespace, "good"), "hello world\n");
    assert!(
        good["status"]["podIP"]
            .as_str()
            .unwrap()
            .starts_with("127.0.")
    );
    assert!(good["status"]["hostIP"].is_string());
    let bad = fixture.wait_for_phase(namespace, "bad", "Failed");
    let exit = &bad["status"]["containerStatuses"][0]["state"]["terminated"];
    assert_eq!(
        (&exit["exitCode"], &exit["reason"]),
        (&json!(3), &json!("Error"))
    );
    let missing_program = fixture.wait_for_phase(namespace, "none", "Failed");
    let exit = &missing_program["status"]["containerStatuses"][0]["state"]["terminated"];
    assert_eq!(exit["reason"], "StartError", "{exit}");
    eventually("the pod reports ErrImagePull", || {
        let pod = fixture.pod(namespace, "unpullable");
        let reason = &pod["status"]["containerStatuses"][0]["state"]["waiting"]["reason"];
        (reason == "ErrImagePull")
            .then_some(())
            .ok_or(pod.to_string())
    });
}

#[test]
fn provides_environment_variables_and_volumes() {
    let Some(fixture) = fixture() else { return };
    let namespace = "inputs";
    fixture.create_namespace(namespace);
    let mut reader = shell_pod(
        "reader",
        "echo $NAME $NAMESPACE $NODE $GREETING $PASSWORD $BOTH \"$1\"; cat /etc/settings/a.txt; cat $SECRETS/key; \
         stat -c %a /etc/secrets/key; echo shared >/scratch/x; cat /scratch/x; test $IP != $HOST; ls /etc/settings",
    );
    let container = &mut reader["spec"]["containers"][0];
    container["args"] = json!(["sh", "--config=/etc/settings/a.txt=$(NAME)"]);
    let field = |path: &str| json!({"fieldRef": {"fieldPath": path}});
    container["env"] = json!([
        {"name": "NAME", "valueFrom": field("metadata.name")},
        {"name": "NAMESPACE", "valueFrom": field("metadata.namespace")},
        {"name": "NODE", "valueFrom": field("spec.nodeName")},
        {"name": "IP", "valueFrom": field("status.podIP")},
        {"name": "HOST", "valueFrom": field("status.hostIP")},
        {"name": "GREETING", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": "greeting"}}},
        {"name": "PASSWORD", "valueFrom": {"secretKeyRef": {"name": "secrets", "key": "key"}}},
        {"name": "BOTH", "value": "$(GREETING)-$(NODE)"},
        {"name": "SECRETS", "value": "/etc/secrets"},
    ]);
    container["volumeMounts"] = json!([
        {"name": "settings", "mountPath": "/etc/settings"},
        {"name": "secrets", "mountPath": "/etc/secrets"},
        {"name": "scratch", "mountPath": "/scratch"},
    ]);
    reader["spec"]["nodeName"] = json!("node-1");
    reader["spec"]["volumes"] = json!([
        {"name": "settings", "configMap": {"name": "settings", "items": [{"key": "a", "path": "a.txt"}]}},
        {"name": "secrets", "secret": {"secretName": "secrets", "defaultMode": 0o400}},
        {"name": "scratch", "emptyDir": {}},
    ]);
    fixture.create(namespace, "pods", &reader);
    // The pod waits until its ConfigMap and Secret exist.
    eventually("the pod waits for its ConfigMap", || {
        let pod = fixture.pod(namespace, "reader");
        let waiting = &pod["status"]["containerStatuses"][0]["state"]["waiting"];
        let message = waiting["message"].as_str().unwrap_or_default();
        message
            .contains("\"settings\" not found")
            .then_some(())
            .ok_or(pod["status"].to_string())
    });
    let settings =
        json!({"metadata": {"name": "settings"}, "data": {"a": "file a\n", "greeting": "hi"}});
    let secrets = json!({"metadata": {"name": "secrets"}, "stringData": {"key": "s3cret"}});
    fixture.create(namespace, "configmaps", &settings);
    fixture.create(namespace, "secrets", &secrets);
    fixture.wait_for_phase(namespace, "reader", "Succeeded");
    let log = fixture.log(namespace, "reader");
    let (first, rest) = log.split_once('\n').unwrap();
    assert!(
        first.starts_with("reader inputs node-1 hi s3cret hi-node-1 --config=/"),
        "{log}"
    );
    assert!(first.ends_with("/settings/a.txt=reader"), "{log}");
    assert_eq!(rest, "file a\ns3cret400\nshared\na.txt\n");
}

#[test]
fn job_runs_to_completion() {
    let Some(fixture) = fixture() else { return };
    let namespace = "job";
    fixture.create_namespace(namespace);
    let mut template = shell_pod("unnamed", "echo worked");
    template["metadata"] = json!({});
    let job = json!({"metadata": {"name": "work"}, "spec": {"completions": 2, "parallelism": 2, "template": template}});
    fixture.create(namespace, "jobs", &job);
    eventually("the job is complete", || {
        let path = format!("/apis/batch/v1/namespaces/{namespace}/jobs/work");
        let job = fixture.client().get(&path).unwrap().json();
        let conditions = job["status"]["conditions"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        let is_complete = conditions
            .iter()
            .any(|condition| condition["type"] == "Complete" && condition["status"] == "True");
        is_complete.then_some(()).ok_or(job["status"].to_string())
    });
}

#[test]
fn restarts_containers_according_to_restart_policy() {
    let Some(fixture) = fixture() else { return };
    let namespace = "restart";
    fixture.create_namespace(namespace);
    let mut flaky = shell_pod("third", "echo x >>/count/n; test $(wc -l </count/n) -ge 3");
    flaky["spec"]["restartPolicy"] = json!("OnFailure");
    flaky["spec"]["volumes"] = json!([{"name": "count", "emptyDir": {}}]);
    flaky["spec"]["containers"][0]["volumeMounts"] =
        json!([{"name": "count", "mountPath": "/count"}]);
    flaky["spec"]["initContainers"] = json!([{
        "name": "first", "image": "i", "command": ["/bin/sh", "-c", "echo init"],
    }]);
    fixture.create(namespace, "pods", &flaky);
    let flaky = fixture.wait_for_phase(namespace, "third", "Succeeded");
    assert_eq!(flaky["status"]["containerStatuses"][0]["restartCount"], 2);
    assert_eq!(
        fixture.kubelet.log(namespace, "third", "first").unwrap(),
        "init\n"
    );

    let mut crashing = shell_pod("loop", "exit 1");
    crashing["spec"]["restartPolicy"] = json!("Always");
    fixture.create(namespace, "pods", &crashing);
    eventually("the pod is in CrashLoopBackOff", || {
        let status = fixture.pod(namespace, "loop")["status"]["containerStatuses"][0].clone();
        let is_back_off = status["state"]["waiting"]["reason"] == "CrashLoopBackOff";
        let exit = &status["lastState"]["terminated"]["exitCode"];
        (is_back_off && *exit == 1)
            .then_some(())
            .ok_or(status.to_string())
    });
}

/// Waits for the two PIDs that a pod writes to its log. In a container command, `$$$$` expands to the shell's `$$`.
fn logged_pids(kubelet: &Kubelet, namespace: &str, name: &str) -> Vec<Pid> {
    eventually("the pod logs its PIDs", || {
        let log = kubelet
            .log(namespace, name, "app")
            .map_err(|error| error.to_string())?;
        let pids: Vec<Pid> = log
            .split_whitespace()
            .filter_map(|word| word.parse().ok().map(Pid::from_raw))
            .collect();
        if pids.len() >= 2 { Ok(pids) } else { Err(log) }
    })
}

#[track_caller]
fn assert_processes_exit(pids: &[Pid]) {
    for pid in pids {
        eventually("the process exits", || match kill(*pid, None) {
            Err(Errno::ESRCH) => Ok(()),
            other => Err(format!("{pid}: {other:?}")),
        });
    }
}

#[test]
fn deleted_pod_gets_sigterm_then_sigkill() {
    let Some(fixture) = fixture() else { return };
    let namespace = "deleted";
    fixture.create_namespace(namespace);
    let handles_term = "trap 'echo bye; exit 0' TERM; sleep 600 & echo $$$$ $!; wait";
    let ignores_term = "trap '' TERM; sleep 600 & echo $$$$ $!; while :; do sleep 1; done";
    let mut all_pids = Vec::new();
    for (name, script) in [
        ("handles-term", handles_term),
        ("ignores-term", ignores_term),
    ] {
        let mut pod = shell_pod(name, script);
        pod["metadata"]["labels"] = json!({"which": name});
        fixture.create(namespace, "pods", &pod);
        let pod = fixture.wait_for_phase(namespace, name, "Running");
        let conditions = pod["status"]["conditions"].as_array().unwrap();
        assert!(
            conditions
                .iter()
                .any(|condition| condition["type"] == "Ready" && condition["status"] == "True"),
            "{pod}"
        );
        all_pids.extend(logged_pids(&fixture.kubelet, namespace, name));
        let path = format!("/api/v1/namespaces/{namespace}/pods/{name}");
        fixture
            .client()
            .delete(&path)
            .unwrap()
            .error_for_status()
            .unwrap();
        eventually("the pod is gone", || {
            let pod = fixture.pod(namespace, name);
            pod.is_null().then_some(()).ok_or(pod.to_string())
        });
    }
    assert!(fixture.log(namespace, "handles-term").ends_with("bye\n"));
    assert_processes_exit(&all_pids);
}

#[test]
fn pod_token_has_rbac_permissions_of_its_service_account() {
    let Some(fixture) = fixture() else { return };
    let namespace = "token";
    fixture.create_namespace(namespace);
    let rbac = "rbac.authorization.k8s.io";
    fixture.create(
        namespace,
        "serviceaccounts",
        &json!({"metadata": {"name": "reader"}}),
    );
    fixture.create(
        namespace,
        "roles",
        &json!({
            "metadata": {"name": "reader"},
            "rules": [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]}],
        }),
    );
    fixture.create(
        namespace,
        "rolebindings",
        &json!({
            "metadata": {"name": "reader"},
            "roleRef": {"apiGroup": rbac, "kind": "Role", "name": "reader"},
            "subjects": [{"kind": "ServiceAccount", "name": "reader", "namespace": namespace}],
        }),
    );
    let token_directory = "/var/run/secrets/kubernetes.io/serviceaccount";
    let script = format!(
        "A={token_directory}; get() {{ curl -s -o /dev/null -w '%{{http_code}}\\n' --cacert $A/ca.crt \
         -H \"Authorization: Bearer $(cat $A/token)\" \
         https://$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT/api/v1/namespaces/$(cat $A/namespace)/$1; }}; \
         get configmaps/kube-root-ca.crt; get secrets; test -f $KUBECONFIG && echo kubeconfig"
    );
    let mut pod = shell_pod("reader", &script);
    pod["spec"]["serviceAccountName"] = json!("reader");
    fixture.create(namespace, "pods", &pod);
    fixture.wait_for_phase(namespace, "reader", "Succeeded");
    assert_eq!(fixture.log(namespace, "reader"), "200\n403\nkubeconfig\n");
}

#[test]
fn service_names_resolve_to_pod_ips() {
    let Some(fixture) = fixture() else { return };
    let namespace = "names";
    fixture.create_namespace(namespace);
    fixture.create(
        namespace,
        "services",
        &json!({
            "metadata": {"name": "server"},
            "spec": {"clusterIP": "None", "selector": {"app": "server"}, "ports": [{"port": 80}]},
        }),
    );
    fixture.create(
        namespace,
        "services",
        &json!({
            "metadata": {"name": "with-address"},
            "spec": {"selector": {"app": "server"}, "ports": [{"port": 80}]},
        }),
    );
    fixture.create(
        namespace,
        "pods",
        &pod(
            "client",
            &["echo", "server.names.svc:80", "with-address.names.svc"],
        ),
    );
    // A pod that refers to its own Service starts without waiting for itself.
    let mut server = shell_pod("server", "echo with-address.names.svc; sleep 600");
    server["metadata"]["labels"] = json!({"app": "server"});
    fixture.create(namespace, "pods", &server);
    let server = fixture.wait_for_phase(namespace, "server", "Running");
    fixture.wait_for_phase(namespace, "client", "Succeeded");
    let address = server["status"]["podIP"].as_str().unwrap();
    assert_eq!(
        fixture.log(namespace, "client"),
        format!("{address}:80 {address}\n")
    );
    assert_eq!(fixture.log(namespace, "server"), format!("{address}\n"));
}

#[test]
fn simulated_pod_crash_kills_and_restarts_containers() {
    let Some(fixture) = fixture() else { return };
    let namespace = "crash";
    fixture.create_namespace(namespace);
    let mut pod = shell_pod("victim", "sleep 600 & echo $$$$ $!; wait");
    pod["spec"]["restartPolicy"] = json!("OnFailure");
    fixture.create(namespace, "pods", &pod);
    fixture.wait_for_phase(namespace, "victim", "Running");
    let pids = logged_pids(&fixture.kubelet, namespace, "victim");
    fixture.kubelet.crash(namespace, "victim");
    assert_processes_exit(&pids);
    eventually("the container restarts", || {
        let pod = fixture.pod(namespace, "victim");
        let status = &pod["status"]["containerStatuses"][0];
        let was_killed = status["lastState"]["terminated"]["exitCode"] == 137;
        (was_killed && status["state"]["running"].is_object())
            .then_some(())
            .ok_or(status.to_string())
    });
}

#[test]
fn dropping_kubelet_kills_pod_processes() {
    let Some(fixture) = fixture() else { return };
    let namespace = "ends";
    fixture.create_namespace(namespace);
    let kubelet = Kubelet::start(
        &fixture.plane,
        Nodes::new(1).name_prefix("short").taint("short", "yes"),
    )
    .unwrap();
    assert_eq!(kubelet.node_names(), ["short-0"]);
    let mut pod = shell_pod(
        "long",
        "trap '' TERM; sleep 600 & echo $$$$ $!; wait; sleep 600",
    );
    pod["spec"]["nodeName"] = json!("short-0");
    fixture.create(namespace, "pods", &pod);
    fixture.wait_for_phase(namespace, "long", "Running");
    let pids = logged_pids(&kubelet, namespace, "long");
    drop(kubelet);
    assert_processes_exit(&pids);
}
