//! A tenant cannot discover the namespaces of a run. If the run cannot clean up, it must have passed them on.

use std::collections::BTreeSet;

use kperf_control_plane::{Client, Component, ControlPlane, Options};
use kperf_tests::{ChildProcess, Kperf, ProcessOutput, eventually, kperf, send_signal};
use serde_json::{Value, json};

const RBAC: &str = "/apis/rbac.authorization.k8s.io/v1";
const NAMESPACES: [&str; 2] = ["first", "second"];
/// This account may create ConfigMaps in every namespace.
const PUBLISHER: &str = "system:serviceaccount:kube-system:root-ca-cert-publisher";
const MAP: &str =
    "{apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index, namespace: second}}";

/// Returns the files and flags of runs that create ConfigMaps in the second namespace, and then last for minutes.
fn runs() -> Vec<(String, &'static str)> {
    let profile = |setup: &str, request: &str| {
        format!(
            "{{version: 1, {setup} specs: [{{rate: 1, total: 600, requests: [{{request: {request}}}]}}]}}"
        )
    };
    let own = "{manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: own}}}";
    let setup = &format!("setup: [{own}],");
    let list = "{verb: list, manifest: {apiVersion: v1, kind: ConfigMap}}";
    let create = format!("{{verb: create, manifest: {MAP}}}");
    // Unlike a manifest, a path does not give the run a namespace.
    let post = "{method: POST, path: /api/v1/namespaces/second/configmaps, body: {metadata: {generateName: map-}}}";
    let slow_setup = format!("setup: [{own}, {{manifest: {MAP}}}, {{wait: 10m}}],");
    let benchmark = "{jobs: [{name: maps, jobIterations: 1, namespace: first, namespacedIterations: false, qps: 5, burst: 5, \
        waitWhenFinished: false, verifyObjects: false, jobPause: 10m, objects: [{objectTemplate: map.yaml, replicas: 1}]}]}";
    // The tenant may not create these objects, and could not search for them.
    let denied = ["nodes", "namespaces/default/configmaps"].map(|collection| {
        let request = post.replace("namespaces/second/configmaps", collection);
        format!("{{total: 2, requests: [{{request: {request}}}]}}")
    });
    let denied = format!("specs: [{}, ", denied.join(", "));
    let denied = profile(setup, &create).replace("specs: [", &denied);
    // The load prefetches a denied request long before it sends one.
    let rarely_denied = format!(
        "{{version: 1, {setup} specs: [{{rate: 0.5, total: 300, requests: [{{shares: 8, request: {create}}}, {{request: {}}}]}}]}}",
        create.replace("second", "default")
    );
    vec![
        (denied.clone(), "--namespace=first"),
        (denied, "--namespace=first --runners=2 --local"),
        (rarely_denied, "--namespace=first"),
        (profile(&slow_setup, list), "--namespace=first"),
        (profile(setup, &create), "--namespace=first"),
        (
            profile(setup, &create),
            "--namespace=first --runners=2 --local",
        ),
        (profile("", post), "--cleanup"),
        (benchmark.to_owned(), "--namespace=first"),
    ]
}

#[test]
#[ignore = "needs a control plane"]
fn resume_and_the_command_of_a_forced_exit_cover_every_namespace() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    for namespace in NAMESPACES {
        admit_tenant(client, &tenant, namespace);
    }
    let server = plane.process_id(Component::ApiServer).unwrap();
    for (file, flags) in runs() {
        let kperf = kperf!();
        kperf.write("test.yaml", &file);
        kperf.write("map.yaml", &MAP.replace("$index", "0"));
        let command = format!(
            "run test.yaml --yes --kubeconfig={} {flags}",
            kubeconfig.display()
        );
        let command: Vec<_> = command.split(' ').collect();
        let experiment = [&command[..], &["--repeat=2", "--resume"]].concat();

        let mut killed = kperf.start(&experiment);
        let run = wait_for_second_namespace(&mut killed, client);
        killed.wait_for_stderr(&run);
        killed.kill();
        let mut resumed = kperf.start(&experiment);
        resumed.wait_for_stderr("run 1 of 2");
        let remaining =
            run_ids(client, "first").contains(&run) || run_ids(client, "second").contains(&run);
        assert!(!remaining, "{file} {flags}\n{}", resumed.stderr());

        let run = wait_for_second_namespace(&mut resumed, client);
        send_signal(server, "STOP");
        let stderr = resumed.force_exit().stderr;
        send_signal(server, "CONT");
        let _ = run_printed_command(&kperf, &stderr, &run).assert_exit_code(0);
        for namespace in NAMESPACES {
            assert_eq!(
                run_ids(client, namespace),
                BTreeSet::new(),
                "{file} {flags}\n{stderr}"
            );
        }
    }
}

#[test]
#[ignore = "needs a control plane"]
fn command_of_a_forced_exit_covers_permissions_gained_during_the_run() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    admit_tenant(client, &tenant, "first");
    let node = "{apiVersion: v1, kind: Node, metadata: {name: node-$index}}";
    let requests =
        [MAP, node].map(|item| format!("{{request: {{verb: create, manifest: {item}}}}}"));
    let specs = format!(
        "[{{rate: 20, total: 12000, requests: [{}]}}]",
        requests.join(", ")
    );
    let kperf = kperf!();
    kperf.write("test.yaml", &format!("{{version: 1, specs: {specs}}}"));
    let command = format!(
        "run test.yaml --yes --namespace=first --cleanup --runners=2 --local --kubeconfig={}",
        kubeconfig.display()
    );
    let mut process = kperf.start(&command.split(' ').collect::<Vec<_>>());
    process.wait_for_stderr("2 of 2 runners ready");

    admit_tenant(client, &tenant, "second");
    let rules = |verb| json!([{"apiGroups": [""], "resources": ["nodes"], "verbs": [verb]}]);
    bind_tenant(client, RBAC, "ClusterRole", &rules("create"));
    let node_count = || {
        let nodes = client.get("/api/v1/nodes").unwrap().json();
        nodes["items"].as_array().unwrap().len()
    };
    let run = wait_for_second_namespace(&mut process, client);
    process.wait_until("the run has a node", || {
        (node_count() > 0).then_some(()).ok_or_else(String::new)
    });
    let server = plane.process_id(Component::ApiServer).unwrap();
    send_signal(server, "STOP");
    let stderr = process.force_exit().stderr;
    send_signal(server, "CONT");

    // The tenant may not list the nodes that it has created.
    let _ = run_printed_command(&kperf, &stderr, &run).assert_exit_code(7);
    assert_eq!(run_ids(client, "second"), BTreeSet::new(), "{stderr}");

    let role = json!({"rules": rules("*")});
    let response = client.merge_patch(&format!("{RBAC}/clusterroles/tenant"), &role);
    response.unwrap().error_for_status().unwrap();
    eventually("the tenant may list nodes", || {
        let response = tenant.get("/api/v1/nodes").unwrap().error_for_status();
        response.map_err(|error| error.to_string())
    });
    let _ = run_printed_command(&kperf, &stderr, &run).assert_exit_code(0);
    assert_eq!(node_count(), 0, "{stderr}");
}

#[test]
#[ignore = "needs a control plane"]
fn resume_stops_once_if_the_tenant_may_not_search_for_all_objects() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let rules = json!([{"apiGroups": [""], "resources": ["nodes"], "verbs": ["create"]}]);
    bind_tenant(client, RBAC, "ClusterRole", &rules);
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    admit_tenant(client, &tenant, "second");
    eventually("the cluster role takes effect", || {
        let response = tenant.post("/api/v1/nodes", &json!({"metadata": {"name": "probe"}}));
        (response.unwrap().error_for_status()).map_err(|error| error.to_string())
    });
    let node = "{manifest: {apiVersion: v1, kind: Node, metadata: {name: node-$run}}}";
    let create = format!("{{request: {{verb: create, manifest: {MAP}}}}}");
    let varying = create.replace("second", "other-$index");
    // The launcher does not see the namespaces that the runners use.
    for (setup, requests, flags) in [
        (node, create.clone(), ""),
        ("", format!("{create}, {varying}"), "--runners=2 --local"),
    ] {
        let kperf = kperf!();
        let specs = format!("[{{rate: 5, total: 3000, requests: [{requests}]}}]");
        kperf.write(
            "test.yaml",
            &format!("{{version: 1, setup: [{setup}], specs: {specs}}}"),
        );
        let command = format!(
            "run test.yaml --yes --namespace=second --repeat=2 --resume --kubeconfig={} {flags}",
            kubeconfig.display()
        );
        let command: Vec<_> = command.split_whitespace().collect();
        let mut killed = kperf.start(&command);
        let run = wait_for_second_namespace(&mut killed, client);
        killed.kill();

        let advice = format!("ask an administrator to run `kperf-host cleanup --run {run}");
        kperf
            .run(&command)
            .assert_exit_code(7)
            .assert_stderr_contains(&[&advice]);
        assert!(!run_ids(client, "second").contains(&run), "{flags}");
        let mut resumed = kperf.start(&command);
        resumed.wait_for_stderr(&format!("cleaning up the unfinished run {run}"));
        wait_for_second_namespace(&mut resumed, client);
        resumed.interrupt();
        let _ = resumed.wait().assert_exit_code(130);
    }
}

#[test]
#[ignore = "needs a control plane"]
fn resume_searches_a_namespace_that_has_denied_a_creation() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    for namespace in NAMESPACES {
        admit_tenant(client, &tenant, namespace);
    }
    let kperf = kperf!();
    let specs = ["first/secrets", "second/configmaps"]
        .into_iter()
        .zip([2, 600]);
    let specs: Vec<_> = specs
        .map(|(collection, total)| {
            let path = format!("/api/v1/namespaces/{collection}");
            let body = json!({"metadata": {"generateName": "object-"}});
            let request = json!({"method": "POST", "path": path, "body": body});
            json!({"rate": 2, "total": total, "requests": [{"request": request}]})
        })
        .collect();
    kperf.write(
        "test.yaml",
        &json!({"version": 1, "specs": specs}).to_string(),
    );
    let target = format!("--kubeconfig={}", kubeconfig.display());
    let command = [
        "run",
        "test.yaml",
        "--yes",
        "--cleanup",
        "--repeat=2",
        "--resume",
        &target,
    ];
    let mut killed = kperf.start(&command);
    let run = wait_for_second_namespace(&mut killed, client);
    killed.kill();

    // This stands for a creation whose response the run has not received.
    let late = json!({"metadata": {"name": "late", "labels": {"kperf-host.io/run": run}}});
    let response = tenant.post("/api/v1/namespaces/first/configmaps", &late);
    response.unwrap().error_for_status().unwrap();
    let mut resumed = kperf.start(&command);
    resumed.wait_for_stderr("run 1 of 2");
    assert!(
        !run_ids(client, "first").contains(&run),
        "{}",
        resumed.stderr()
    );
}

#[test]
#[ignore = "needs a control plane"]
fn cleanup_of_runners_fails_only_if_objects_remain() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    allow_impersonation(client);
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    for namespace in ["first", "team-0", "team-1"] {
        admit_tenant(client, &tenant, namespace);
    }
    let kperf = kperf!();
    let start = |manifest: &str, keys: &str, flags: &str| {
        let request = format!("{{request: {{verb: create, manifest: {manifest}}}}}");
        let specs = format!("[{{rate: 20, {keys}, requests: [{request}]}}]");
        kperf.write("test.yaml", &format!("{{version: 1, specs: {specs}}}"));
        let command = format!(
            "run test.yaml --yes --namespace=first --cleanup --runners=2 --local --kubeconfig={} {flags}",
            kubeconfig.display()
        );
        kperf.start(&command.split_whitespace().collect::<Vec<_>>())
    };
    let map_in = |namespace| MAP.replace("second", namespace);
    let node = "{apiVersion: v1, kind: Node, metadata: {name: node-$index}}";
    let impersonation = &format!("total: 4, as: {PUBLISHER}");
    let broad_grants = "--grant=create:configmaps --grant=create:secrets";
    // Exit code 3 means that the server has denied all requests.
    for (manifest, keys, flags, code, remains_in) in [
        (map_in("team-0"), "total: 4", "", 0, None),
        (map_in("team-0"), "total: 4", broad_grants, 0, None),
        (map_in("first"), "total: 4", broad_grants, 0, None),
        (map_in("team-$index"), "total: 2", "", 0, None),
        (map_in("default"), "total: 4", "", 3, None),
        (map_in("other-$index"), "total: 4", "", 3, None),
        (node.to_owned(), "total: 4", "", 3, None),
        (
            map_in("default"),
            impersonation,
            "--grant=impersonate:users",
            7,
            Some("default"),
        ),
    ] {
        let output = start(&manifest, keys, flags).wait();
        let details = format!("{manifest} {keys} {flags}\n{}", output.text());
        assert_eq!(output.code, Some(code), "{details}");
        for namespace in ["first", "team-0", "team-1", "default"] {
            let has_objects = !run_ids(client, namespace).is_empty();
            assert_eq!(has_objects, remains_in == Some(namespace), "{details}");
        }
    }

    // A runner records at most 16 namespaces.
    for index in 2..34 {
        admit_tenant(client, &tenant, &format!("team-{index}"));
    }
    let output = start(&map_in("team-$index"), "total: 34", "").wait();
    let _ = output.assert_exit_code(7);

    // The tenant gains a permission during the run.
    let mut process = start(MAP, "total: 12000", "");
    process.wait_for_stderr("2 of 2 runners ready");
    admit_tenant(client, &tenant, "second");
    wait_for_second_namespace(&mut process, client);
    process.interrupt();
    let _ = process.wait().assert_exit_code(130);
    assert_eq!(run_ids(client, "second"), BTreeSet::new());
}

#[test]
#[ignore = "needs a control plane"]
fn inaccessible_namespace_fails_the_cleanup_only_if_objects_remain() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    allow_impersonation(client);
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    admit_tenant(client, &tenant, "second");
    let kperf = kperf!();
    let setup = format!("{{manifest: {}}}", MAP.replace("map-$index", "own"));
    let in_default = MAP.replace("second", "default");
    let impersonation = format!("as: {PUBLISHER},");
    let denied_impersonation = "as: system:serviceaccount:default:nobody,";
    // Exit code 3 means that the server has denied all requests.
    let rows = [
        ("", MAP, "", 0),
        (&setup, MAP, "", 0),
        ("", &in_default, "", 3),
        ("", &in_default, denied_impersonation, 3),
        ("", &in_default, &impersonation, 7),
    ];
    for (setup, manifest, keys, code) in rows {
        for flags in ["", "--runners=2 --local --grant=impersonate:users"] {
            let manifest = manifest.replace("map-$index", "map-$run-$index");
            let request = format!("{{request: {{verb: create, manifest: {manifest}}}}}");
            let specs = format!("[{{total: 2, {keys} requests: [{request}]}}]");
            let file = format!("{{version: 1, setup: [{setup}], specs: {specs}}}");
            kperf.write("test.yaml", &file);
            let command = format!(
                "run test.yaml --yes --cleanup --namespace=default --kubeconfig={} {flags}",
                kubeconfig.display()
            );
            let earlier_runs = run_ids(client, "default");
            let output = kperf.run(&command.split_whitespace().collect::<Vec<_>>());
            let details = format!("{file} {flags}\n{}", output.text());
            assert_eq!(output.code, Some(code), "{details}");
            let has_leftovers = run_ids(client, "default") != earlier_runs;
            assert_eq!(has_leftovers, code == 7, "{details}");
            assert_eq!(run_ids(client, "second"), BTreeSet::new(), "{details}");
            let warning = "--namespace default: you may neither list nor create";
            assert_eq!(
                output.stderr.contains(warning),
                setup.is_empty(),
                "{details}"
            );
        }
    }
}

#[test]
#[ignore = "needs a control plane"]
fn permission_to_get_a_namespace_does_not_fail_the_cleanup() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let rules = json!([{"apiGroups": [""], "resources": ["namespaces"], "verbs": ["get"]}]);
    bind_tenant(client, RBAC, "ClusterRole", &rules);
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    admit_tenant(client, &tenant, "second");
    let kperf = kperf!();
    kperf.write("test.yaml", &map_load(2));
    let target = format!("--kubeconfig={}", kubeconfig.display());
    let command = [
        "run",
        "test.yaml",
        "--yes",
        "--cleanup",
        "--namespace=default",
        &target,
    ];
    let _ = kperf.run(&command).assert_exit_code(0);
    assert_eq!(run_ids(client, "second"), BTreeSet::new());
}

/// How a run ends before the tenant retries its cleanup.
enum Ending {
    FailedCleanup,
    /// The run leaves its objects, and prints the command after this text.
    Interrupt(&'static str),
    ForcedExit,
    Kill,
}

#[test]
#[ignore = "needs a control plane"]
fn retry_of_a_cleanup_fails_while_a_revoked_permission_hides_objects() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    for namespace in NAMESPACES {
        admit_tenant(client, &tenant, namespace);
    }
    let allow_only = |resource: &str| {
        let rules = json!([{"apiGroups": [""], "resources": [resource], "verbs": ["*"]}]);
        let role = format!("{RBAC}/namespaces/second/roles/tenant");
        let response = client.merge_patch(&role, &json!({"rules": rules}));
        response.unwrap().error_for_status().unwrap();
        eventually("the role takes effect", || {
            let response = tenant.get(&format!("/api/v1/namespaces/second/{resource}"));
            let response = response.unwrap().error_for_status();
            response.map_err(|error| error.to_string())
        });
    };
    let server = plane.process_id(Component::ApiServer).unwrap();
    let target = format!("--kubeconfig={}", kubeconfig.display());
    for (ending, flags) in [
        (Ending::FailedCleanup, "--cleanup"),
        (Ending::FailedCleanup, "--cleanup --runners=2 --local"),
        (Ending::FailedCleanup, "--cleanup --repeat=2 --resume"),
        (Ending::Interrupt("cleanup skipped;"), "--keep"),
        (Ending::Interrupt("the load left"), ""),
        (
            Ending::Interrupt("unless it deleted them;"),
            "--runners=2 --local",
        ),
        (Ending::ForcedExit, "--cleanup"),
        (Ending::ForcedExit, "--cleanup --runners=2 --local"),
        (Ending::Kill, "--cleanup --repeat=2 --resume"),
    ] {
        let kperf = kperf!();
        kperf.write("test.yaml", &map_load(12000));
        let command = format!("run test.yaml --yes --namespace=first {target} {flags}");
        let command: Vec<_> = command.split_whitespace().collect();
        let mut process = kperf.start(&command);
        let run = wait_for_second_namespace(&mut process, client);
        let (text, advice) = match ending {
            Ending::FailedCleanup => {
                allow_only("secrets");
                process.interrupt();
                (
                    process.wait().assert_exit_code(130).text(),
                    "objects of the run may remain;",
                )
            }
            Ending::Interrupt(advice) => {
                process.interrupt();
                (process.wait().assert_exit_code(130).text(), advice)
            }
            Ending::ForcedExit => {
                send_signal(server, "STOP");
                let stderr = process.force_exit().stderr;
                send_signal(server, "CONT");
                (stderr, "cleanup was interrupted")
            }
            Ending::Kill => {
                process.kill();
                (String::new(), "")
            }
        };
        allow_only("secrets");

        let retry = match command.contains(&"--resume") {
            true => kperf.run(&command),
            false => run_command_after(&kperf, &text, advice),
        };
        assert_eq!(retry.code, Some(7), "{flags}\n{text}\n{}", retry.text());
        assert!(run_ids(client, "second").contains(&run), "{flags}");

        allow_only("configmaps");
        let cleanup = [
            "cleanup",
            "--run",
            &run,
            "--collection=second/configmaps",
            &target,
        ];
        let _ = kperf.run(&cleanup).assert_exit_code(0);
        assert_eq!(run_ids(client, "second"), BTreeSet::new(), "{flags}");
    }
}

#[test]
#[ignore = "needs a control plane"]
fn resume_stops_once_for_an_unlistable_kind_in_a_denied_namespace() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let rules = json!([{"apiGroups": [""], "resources": ["secrets"], "verbs": ["create"]}]);
    bind_tenant(
        client,
        &format!("{RBAC}/namespaces/default"),
        "Role",
        &rules,
    );
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    admit_tenant(client, &tenant, "second");
    let kperf = kperf!();
    let denied = format!("specs: [{}, ", denied_spec("total: 2"));
    kperf.write("test.yaml", &map_load(12000).replace("specs: [", &denied));
    let command = format!(
        "run test.yaml --yes --namespace=second --cleanup --repeat=2 --resume --kubeconfig={}",
        kubeconfig.display()
    );
    let command: Vec<_> = command.split(' ').collect();
    let mut killed = kperf.start(&command);
    let run = wait_for_second_namespace(&mut killed, client);
    killed.kill();

    kperf
        .run(&command)
        .assert_exit_code(7)
        .assert_stderr_contains(&["secrets: cannot check for objects of the run"]);
    assert!(!run_ids(client, "second").contains(&run));
    kperf.start(&command).wait_for_stderr("run 1 of 2");
}

#[test]
#[ignore = "needs a control plane"]
fn creation_without_a_response_does_not_count_in_a_denied_collection() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    admit_tenant(client, &tenant, "second");
    let kperf = kperf!();
    let marker =
        format!("{{total: 1, requests: [{{request: {{verb: create, manifest: {MAP}}}}}]}}");
    let specs = [
        denied_spec("total: 2"),
        marker,
        denied_spec("rate: 20, total: 12000"),
    ];
    kperf.write(
        "test.yaml",
        &format!("{{version: 1, specs: [{}]}}", specs.join(", ")),
    );
    let command = format!(
        "run test.yaml --yes --namespace=second --cleanup --timeout=3s --kubeconfig={}",
        kubeconfig.display()
    );
    let mut process = kperf.start(&command.split(' ').collect::<Vec<_>>());
    let run = wait_for_second_namespace(&mut process, client);
    let server = plane.process_id(Component::ApiServer).unwrap();
    send_signal(server, "STOP");
    process.wait_for_stderr("timeout");
    let stderr = process.force_exit().stderr;
    send_signal(server, "CONT");

    let _ = run_printed_command(&kperf, &stderr, &run).assert_exit_code(0);
    assert_eq!(run_ids(client, "second"), BTreeSet::new(), "{stderr}");
}

#[test]
#[ignore = "needs a control plane"]
fn unlistable_namespace_affects_only_its_own_objects() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let rules = json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["create"]}]);
    bind_tenant(
        client,
        &format!("{RBAC}/namespaces/default"),
        "Role",
        &rules,
    );
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    for namespace in NAMESPACES {
        admit_tenant(client, &tenant, namespace);
    }
    let kperf = kperf!();
    let specs = ["default", "second"].map(|namespace| {
        let manifest = MAP.replace("second", namespace);
        format!("{{total: 2, requests: [{{request: {{verb: create, manifest: {manifest}}}}}]}}")
    });
    kperf.write(
        "test.yaml",
        &format!("{{version: 1, specs: [{}]}}", specs.join(", ")),
    );
    let target = format!("--kubeconfig={}", kubeconfig.display());
    let command = [
        "run",
        "test.yaml",
        "--yes",
        "--cleanup",
        "--namespace=first",
        &target,
    ];

    // The tenant may not list the objects that it creates in `default`.
    let _ = kperf.run(&command).assert_exit_code(7);
    assert_eq!(run_ids(client, "default").len(), 1);
    assert_eq!(run_ids(client, "second"), BTreeSet::new());
}

/// Returns a profile that creates ConfigMaps in the second namespace.
fn map_load(total: u32) -> String {
    let request = format!("{{request: {{verb: create, manifest: {MAP}}}}}");
    format!("{{version: 1, specs: [{{rate: 20, total: {total}, requests: [{request}]}}]}}")
}

/// Returns a spec that creates ConfigMaps in the default namespace, which the tenant may not do.
fn denied_spec(keys: &str) -> String {
    let manifest = MAP.replace("second", "default");
    format!("{{{keys}, requests: [{{request: {{verb: create, manifest: {manifest}}}}}]}}")
}

/// Creates a Role or ClusterRole below `path`, and binds it to the tenant.
fn bind_tenant(admin: &Client, path: &str, kind: &str, rules: &Value) {
    let metadata = json!({"name": "tenant"});
    let role = json!({"metadata": metadata, "rules": rules});
    let binding = json!({
        "metadata": metadata, "roleRef": {"kind": kind, "name": "tenant"},
        "subjects": [{"kind": "User", "name": "tenant"}],
    });
    for (suffix, object) in [("s", role), ("bindings", binding)] {
        let collection = format!("{path}/{}{suffix}", kind.to_lowercase());
        let response = admin.post(&collection, &object).unwrap();
        response.error_for_status().unwrap();
    }
}

fn allow_impersonation(admin: &Client) {
    let rules =
        json!([{"apiGroups": [""], "resources": ["serviceaccounts"], "verbs": ["impersonate"]}]);
    bind_tenant(admin, RBAC, "ClusterRole", &rules);
}

fn admit_tenant(admin: &Client, tenant: &Client, namespace: &str) {
    let response = admin.post(
        "/api/v1/namespaces",
        &json!({"metadata": {"name": namespace}}),
    );
    response.unwrap().error_for_status().unwrap();
    let rules = json!([{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["*"]}]);
    bind_tenant(
        admin,
        &format!("{RBAC}/namespaces/{namespace}"),
        "Role",
        &rules,
    );
    eventually("the binding takes effect", || {
        let response = tenant.get(&format!("/api/v1/namespaces/{namespace}/configmaps"));
        let response = response.unwrap().error_for_status();
        response.map_err(|error| error.to_string())
    });
}

/// Returns the runs that have ConfigMaps in the namespace.
fn run_ids(client: &Client, namespace: &str) -> BTreeSet<String> {
    let list = client.get(&format!("/api/v1/namespaces/{namespace}/configmaps"));
    let list = list.unwrap().json();
    let items = list["items"].as_array().unwrap().iter();
    let ids = items.filter_map(|item| item["metadata"]["labels"]["kperf-host.io/run"].as_str());
    ids.map(str::to_owned).collect()
}

/// Returns the ID of the run.
fn wait_for_second_namespace(process: &mut ChildProcess, client: &Client) -> String {
    process.wait_until("the run has an object in the second namespace", || {
        run_ids(client, "second")
            .pop_first()
            .ok_or_else(String::new)
    })
}

fn run_printed_command(kperf: &Kperf, stderr: &str, run: &str) -> ProcessOutput {
    let advice = format!("run {run}: cleanup was interrupted");
    run_command_after(kperf, stderr, &advice)
}

/// Runs the first command that follows `advice`. A summary may wrap its lines.
fn run_command_after(kperf: &Kperf, text: &str, advice: &str) -> ProcessOutput {
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let (_, rest) = words.split_once(advice).expect(text);
    let command = rest.split('`').nth(1).expect(text);
    let arguments: Vec<_> = command.split(' ').skip(1).collect();
    kperf.run(&arguments)
}
