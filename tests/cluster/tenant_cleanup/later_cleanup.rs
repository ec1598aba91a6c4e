//! A run that leaves objects passes their namespaces and collections to a later cleanup.

use std::collections::BTreeSet;

use kperf_control_plane::{Client, Component, ControlPlane, Options};
use kperf_tests::{Kperf, ProcessOutput, eventually, kperf, plugin_build::scripted, send_signal};
use serde_json::json;

use super::{
    MAP, NAMESPACES, RBAC, admit_tenant, bind_tenant, map_load, run_ids, wait_for_second_namespace,
};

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

/// Returns a profile in which a third-party plugin creates a ConfigMap in the second namespace. The launcher can derive
/// the collections of such a plugin only from the user's grants.
fn plugin_load() -> String {
    let create = json!({
        "method": "POST", "path": "/api/v1/namespaces/second/configmaps",
        "headers": {"content-type": "application/json"}, "body": r#"{"metadata": {"generateName": "map-"}}"#,
    });
    let plugin =
        json!({"shares": 1, "plugin": scripted("generator"), "config": {"requests": [create]}});
    let list = json!({"request": {"path": "/api/v1/namespaces/first/configmaps"}});
    let specs = json!([
        {"total": 1, "requests": [plugin]},
        {"rate": 1, "total": 600, "requests": [list]},
    ]);
    json!({"version": 1, "specs": specs}).to_string()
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
        (
            Ending::ForcedExit,
            "--cleanup --runners=1 --local --grant=*:*.*@second",
        ),
        (Ending::Kill, "--cleanup --repeat=2 --resume"),
    ] {
        let kperf = kperf!();
        let profile = match flags.contains("--grant") {
            true => plugin_load(),
            false => map_load(12000),
        };
        let profile = match ending {
            Ending::Interrupt(_) => {
                profile.replacen("version: 1,", "version: 1, cleanup: false,", 1)
            }
            _ => profile,
        };
        kperf.write("test.yaml", &profile);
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
        let retry = match command.contains(&"--resume") {
            true => kperf.run(&cleanup),
            false => run_command_after(&kperf, &text, advice),
        };
        assert_eq!(retry.code, Some(0), "{flags}\n{text}\n{}", retry.text());
        assert_eq!(run_ids(client, "second"), BTreeSet::new(), "{flags}");
    }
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
