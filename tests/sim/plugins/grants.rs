//! Declared grants (`x-grants`), and the grant scope `_run`.

use kperf_control_plane::Client;
use kperf_tests::{
    Kperf, ProcessOutput, SimServer, kperf,
    plugin_build::{hostile, scripted},
};
use serde_json::{Value, json};

/// A simulator in its own process, on which grants are enforced.
struct Server {
    kperf: Kperf,
    sim: SimServer,
}

impl Server {
    fn start() -> Self {
        let kperf = kperf!();
        let sim = kperf.start_sim(&["--objects", "nodes=1,namespaces=1,pods=1,configmaps=1"]);
        Self { kperf, sim }
    }

    fn run(&self, args: &[&str], grants: &[&str]) -> ProcessOutput {
        let mut args = [&["run", "--kubeconfig", self.sim.kubeconfig()], args].concat();
        args.extend(grants.iter().flat_map(|grant| ["--grant", *grant]));
        self.kperf.run(&args)
    }

    fn run_load(&self, specs: &[Value], grants: &[&str]) -> ProcessOutput {
        let profile = json!({"version": 1, "specs": specs});
        self.kperf.write("load.yaml", &profile.to_string());
        self.run(&["load.yaml"], grants)
    }

    fn run_benchmark(&self, config: &Value, grants: &[&str]) -> ProcessOutput {
        self.kperf.write("config.yaml", &config.to_string());
        let plugin = scripted("benchmark").display().to_string();
        self.run(
            &[
                "--plugin",
                &plugin,
                "--config",
                "config.yaml",
                "--files",
                ".",
            ],
            grants,
        )
    }
}

/// A spec whose generator declares the grant `needs`, and gets `path`.
fn spec(needs: &str, path: &str) -> Value {
    let config = json!({"needs": needs, "requests": [{"path": path}]});
    let entry = json!({"shares": 1, "plugin": scripted("generator"), "config": config});
    json!({"total": 1, "conns": 1, "client": 1, "contentType": "json", "requests": [entry]})
}

#[test]
fn inspect_combines_declared_and_sampled_grants() {
    let kperf = kperf!();
    let inspect = |plugin: &str, sets: &[&str]| {
        let output = kperf.run(&[&["plugin", "inspect", plugin], sets].concat());
        output.assert_exit_code(0).stdout
    };
    let sets = [
        "--set=needs=delete:pods@a",
        r#"--set=requests=[{"path": "/api/v1/namespaces/a/pods"}]"#,
    ];
    let declared = inspect(scripted("generator").to_str().unwrap(), &sets);
    assert!(
        declared.contains("requires   list,delete:pods@a "),
        "{declared}"
    );
    assert!(!declared.contains("incomplete"), "{declared}");
    let undeclared = inspect(
        scripted("workflow").to_str().unwrap(),
        &["--set=then=/version"],
    );
    assert!(
        undeclared.contains("requires   get:configmaps@ns-0 "),
        "{undeclared}"
    );
    assert!(
        undeclared.contains("this list may be incomplete"),
        "{undeclared}"
    );
}

#[test]
fn load_asks_for_the_grants_of_all_phases_at_once() {
    let server = Server::start();
    let specs = [
        spec("patch,delete:pods@ns-0", "/api/v1/nodes"),
        spec(
            "create:configmaps@$namespace",
            "/api/v1/namespaces/$namespace/configmaps",
        ),
    ];
    let grants = [
        "list,create:configmaps@_run",
        "list:nodes",
        "patch,delete:pods@ns-0",
    ];
    let flags = grants.map(|grant| format!("--grant '{grant}'")).join(" ");
    let denied = server.run_load(&specs, &[]).assert_exit_code(2);
    denied.assert_stderr_contains(&[&format!("add {flags}")]);
    assert!(
        !denied.stderr.contains("using namespace"),
        "{}",
        denied.stderr
    );
    let _ = server.run_load(&specs, &grants).assert_exit_code(0);

    // The namespace of `--namespace` is not one of the run's namespaces.
    server
        .run(&["load.yaml", "--namespace", "ns-0"], &grants)
        .assert_exit_code(2)
        .assert_stderr_contains(&["add --grant 'list,create:configmaps@ns-0'"]);
}

#[test]
fn run_scope_confines_a_benchmark_of_a_custom_resource() {
    let server = Server::start();
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": "widgets.example.com"},
        "spec": {
            "group": "example.com", "scope": "Namespaced", "names": {"plural": "widgets", "kind": "Widget"},
            "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}}],
        },
    });
    let client = Client::from_kubeconfig(&server.sim.kubeconfig).unwrap();
    let path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";
    client
        .post(path, &definition)
        .unwrap()
        .error_for_status()
        .unwrap();
    let create = |namespace: &str| {
        let metadata = json!({"namespace": namespace, "name": "w"});
        json!({"op": "create", "object": {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": metadata}})
    };
    let config = json!({"needs": "create,list:widgets.example.com@_run", "steps": [
        {"op": "namespace", "name": "$RUN"},
        create("$RUN"),
        create("ns-0"),
        {"op": "list", "version": "example.com/v1", "kind": "Widget"},
        // A namespace in the call does not make a Node namespaced.
        {"op": "get", "version": "v1", "kind": "Node", "namespace": "$RUN", "name": "node-0"},
        {"op": "delete-all", "version": "v1", "kind": "Node", "namespace": "$RUN"},
        {"op": "list", "version": "v1", "kind": "Node", "namespace": "$RUN"},
        {"op": "list", "version": "v1", "kind": "Secret", "namespace": "$RUN"},
    ]});
    let denied = server.run_benchmark(&config, &[]).assert_exit_code(2);
    denied.assert_stderr_contains(&["add --grant 'list,create:widgets.example.com@_run'"]);
    assert!(!denied.stderr.contains("[namespace]"), "{}", denied.stderr);

    let output = server
        .run_benchmark(&config, &["*:*.*@_run"])
        .assert_exit_code(0);
    output.assert_stderr_contains(&[
        "[create] OK",
        "add --grant 'create:widgets.example.com@ns-0'",
        "add --grant 'list:widgets.example.com'",
        "in the run's namespaces, add --grant 'list:secrets@_run'",
    ]);
    assert_eq!(
        output.stderr.matches("] OK").count(),
        2,
        "{}",
        output.stderr
    );
}

#[test]
fn benchmark_load_is_denied_before_it_starts() {
    let server = Server::start();
    std::fs::copy(scripted("generator"), server.kperf.path("generator.wasm")).unwrap();
    let mut spec = spec("get,delete:nodes", "/version");
    spec["requests"][0]["plugin"] = "./generator.wasm".into();
    let profile = json!({"version": 1, "specs": [spec]});
    let config = json!({"steps": [{"op": "load", "name": "reads", "profile": profile}]});
    server
        .run_benchmark(&config, &["get:nodes"])
        .assert_stderr_contains(&["[load] ERR denied", "add --grant 'delete:nodes'"]);
}

#[test]
fn missing_wanted_grants_are_only_a_warning() {
    let plugin = hostile("benchmark").display().to_string();
    Server::start()
        .run(
            &["--plugin", &plugin, "--set", "misbehave=no"],
            &["get:nodes"],
        )
        .assert_exit_code(0)
        .assert_stderr_contains(&["depending on its configuration: --grant 'list:secrets'\n"]);
}

/// The simulator runs no pods, so the group is only created.
#[test]
fn runner_permissions_follow_declarations_and_name_the_runs_namespace() {
    let server = Server::start();
    let builtin = r#"
      - {staleList: {version: v1, resource: deployments, group: apps, namespace: default}, shares: 1}
      - {watchList: {version: v1, resource: services}, shares: 1}
      - {quorumGet: {version: v1, resource: nodes, name: node-0}, shares: 1}
      - {getPodLog: {namespace: default, name: p}, shares: 1}
      - {patch: {version: v1, resource: pods, namespace: ns-0, name: p, keySpaceSize: 1, patchType: merge, body: '{}'}, shares: 1}
      - {put: {group: core, version: v1, resource: configmaps, namespace: default, name: c, keySpaceSize: 1, payloadSize: 1}, shares: 1}
      - {postDel: {version: v1, resource: pods, namespace: default, deleteRatio: 0.5}, shares: 1}"#;
    let third_party = &spec("list:secrets@$namespace", "/version")["requests"][0];
    let group = format!(
        "count: 1\nloadProfile:\n  version: 1\n  specs:\n  - total: 1\n    requests:{builtin}\n      - {third_party}\n"
    );
    server.kperf.write("group.yaml", &group);
    let mut args = vec![
        "rg",
        "run",
        "--wait",
        "--runnergroup=group.yaml",
        "--runner-image=x",
    ];
    args.extend([
        "--affinity=no=node",
        "--kubeconfig",
        server.sim.kubeconfig(),
    ]);
    let denied = server.kperf.run(&args).assert_exit_code(2);
    denied.assert_stderr_contains(&["add --grant 'list:secrets@_run'"]);

    args.push("--grant=list:secrets@_run");
    let mut launcher = server.kperf.start(&args);
    let line =
        launcher.wait_for_stderr_line("the group", |line| line.contains("created runner group"));
    let (start, permissions) = line.split_once("; service account permissions: ").unwrap();
    let run = start.rsplit(' ').next().unwrap();
    assert_eq!(
        permissions.trim_end(),
        format!(
            "get:nodes, get:pods/log@default, list:secrets@kperf-{run}, list:deployments.apps@default, \
             list,watch:services, create,delete:pods@default, update:configmaps@default, patch:pods@ns-0"
        )
    );
    let client = Client::from_kubeconfig(&server.sim.kubeconfig).unwrap();
    let roles = client.get("/apis/rbac.authorization.k8s.io/v1/clusterroles");
    let roles = roles.unwrap().json().to_string();
    assert!(roles.contains(r#""resourceNames":["node-0"]"#), "{roles}");
}

#[test]
fn validate_warns_about_the_missing_grants_of_a_generator() {
    let kperf = kperf!();
    let profile = json!({"version": 1, "specs": [spec("delete:pods@a", "/version")]});
    kperf.write("load.yaml", &profile.to_string());
    let output = kperf.run(&["validate", "load.yaml"]).assert_exit_code(0);
    output.assert_stderr_contains(&["--grant 'delete:pods@a'"]);
}

#[test]
fn enforced_baseline_rejects_privileged_pods_despite_their_grant() {
    const FLAG: &str = "--pod-security-baseline";
    let server = Server::start();
    let pod = json!({
        "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"},
        "spec": {"hostPID": true, "schedulerName": "none", "containers": [{"name": "c", "image": "i"}]},
    });
    let mut spec = spec("", "");
    spec["requests"][0]["config"]["requests"][0] = json!({
        "method": "POST", "path": "/api/v1/namespaces/$namespace/pods",
        "headers": {"content-type": "application/json"}, "body": pod.to_string(),
    });
    let group = json!({"count": 1, "loadProfile": {"version": 1, "specs": [spec]}});
    server.kperf.write("group.yaml", &group.to_string());
    server
        .kperf
        .write("load.yaml", &group["loadProfile"].to_string());

    let flags = [
        "--grant=*:*.*@_run",
        "--grant=create:namespaces/privileged",
        "--kubeconfig",
        server.sim.kubeconfig(),
    ];
    for command in ["run load.yaml", "rg run --runnergroup=group.yaml --local=1"] {
        let mut args: Vec<&str> = command.split(' ').chain(flags).collect();
        let _ = server.kperf.run(&args).assert_exit_code(0);
        args.push(FLAG);
        let output = server.kperf.run(&args).text();
        assert!(
            output.contains("violates PodSecurity") && !output.contains(FLAG),
            "{output}"
        );
    }
    server
        .run(&["load.yaml", FLAG, "--namespace=ns-0"], &["create:pods"])
        .assert_exit_code(2)
        .assert_stderr_contains(&[FLAG]);
}

#[test]
fn enforced_baseline_overrides_the_grant_for_privileged_namespaces() {
    let server = Server::start();
    let labels = json!({"pod-security.kubernetes.io/enforce": "privileged"});
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "$RUN", "labels": labels}});
    let steps = format!(
        "--set=steps={}",
        json!([{"op": "create", "object": namespace}])
    );
    let plugin = format!("--plugin={}", scripted("benchmark").display());
    server
        .run(
            &[&plugin, &steps, "--pod-security-baseline"],
            &["create:namespaces/privileged"],
        )
        .assert_stderr_contains(&["[create] ERR", "--pod-security-baseline"]);
}
