//! The cleanup at the end of a tenant's run fails only if objects may remain.

use std::collections::BTreeSet;

use kperf_control_plane::{Client, ControlPlane, Options};
use kperf_tests::kperf;
use serde_json::json;

use super::{
    MAP, NAMESPACES, RBAC, admit_tenant, bind_tenant, map_load, run_ids, wait_for_second_namespace,
};

/// This account may create ConfigMaps in every namespace.
const PUBLISHER: &str = "system:serviceaccount:kube-system:root-ca-cert-publisher";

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

    // A runner records at most 64 namespaces.
    for index in 2..130 {
        admit_tenant(client, &tenant, &format!("team-{index}"));
    }
    let output = start(&map_in("team-$index"), "total: 34", "").wait();
    let _ = output.assert_exit_code(0);
    let output = start(&map_in("team-$index"), "total: 130", "").wait();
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
            let warning = "--namespace default: you lack the permission to list or create";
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

#[test]
#[ignore = "needs a control plane"]
fn unlistable_kind_in_the_existing_namespace_of_the_setup_fails_the_cleanup() {
    let plane = ControlPlane::start(Options::api_server().dedicated()).unwrap();
    let client = plane.client().unwrap();
    let rules =
        json!([{"apiGroups": [""], "resources": ["configmaps", "secrets"], "verbs": ["create"]}]);
    bind_tenant(client, RBAC, "ClusterRole", &rules);
    let kubeconfig = plane.kubeconfig_for_user("tenant", &[]).unwrap();
    let tenant = Client::from_kubeconfig(&kubeconfig).unwrap();
    admit_tenant(client, &tenant, "first");
    let kperf = kperf!();
    let setup = "{manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: own}}}";

    for flags in [
        "",
        "--runners=1 --local",
        // Unused grants must not matter.
        "--runners=2 --local --grant=create:secrets@first --grant=create:configmaps@default",
    ] {
        for (kind, code) in [("ConfigMap", 0), ("Secret", 7)] {
            let manifest =
                format!("{{apiVersion: v1, kind: {kind}, metadata: {{generateName: load-}}}}");
            let request = format!("{{request: {{verb: create, manifest: {manifest}}}}}");
            let specs = format!("[{{total: 2, requests: [{request}]}}]");
            kperf.write(
                "test.yaml",
                &format!("{{version: 1, setup: [{setup}], specs: {specs}}}"),
            );
            let command = format!(
                "run test.yaml --yes --cleanup --namespace=first --kubeconfig={} {flags}",
                kubeconfig.display()
            );
            let output = kperf.run(&command.split_whitespace().collect::<Vec<_>>());
            assert_eq!(output.code, Some(code), "{kind} {flags}\n{}", output.text());
            assert_eq!(run_ids(client, "first"), BTreeSet::new(), "{kind} {flags}");
        }
    }
}

fn allow_impersonation(admin: &Client) {
    let rules =
        json!([{"apiGroups": [""], "resources": ["serviceaccounts"], "verbs": ["impersonate"]}]);
    bind_tenant(admin, RBAC, "ClusterRole", &rules);
}
