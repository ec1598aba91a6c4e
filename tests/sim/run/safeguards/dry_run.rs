//! The output of `--dry-run`. Tests for missing permissions need a real API server: see
//! `cluster/dry_run_permissions.rs`.

use kperf_tests::{ProcessOutput, plugin_build};
use serde_json::json;

use super::{CONTEXT, PUT_PROFILE, Production};

/// Returns the lines that list the affected existing objects.
fn affected_objects(output: &ProcessOutput) -> Vec<&str> {
    let lines = output.stderr.lines();
    let is_object = |line: &&str| line.starts_with("  modify ") || line.starts_with("  delete ");
    lines.filter(is_object).map(str::trim).collect()
}

const MODIFIED: [&str; 2] = [
    "modify configmaps shop/settings-3",
    "modify configmaps shop/settings-7",
];
const DELETED: [&str; 2] = [
    "delete configmaps shop/settings-3",
    "delete configmaps shop/settings-7",
];

#[test]
fn load_prints_plan_target_and_existing_objects() {
    let production = Production::new();
    let before = production.write_count();
    for target in ["", "--kubeconfig prod.yaml"] {
        let command_line = format!("run put.yaml --dry-run --rate 20 {target}");
        let output = production.run(&command_line).assert_exit_code(0);
        output.assert_stderr_contains(&[
            "requests  40\n",
            "rate      20 req/s, open loop",
            "duration  2.00s",
            "writes    update configmaps in shop",
            &format!("dry run: queried context {CONTEXT:?}"),
            &production.server.url,
        ]);
        assert_eq!(affected_objects(&output), MODIFIED);
        assert_eq!(output.stdout, "");
    }
    assert_eq!(production.write_count(), before);
}

#[test]
fn short_random_load_prints_every_object_it_could_modify() {
    let production = Production::new();
    let output = production
        .run("run put.yaml --dry-run --total 1")
        .assert_exit_code(0);
    assert_eq!(affected_objects(&output), MODIFIED);
}

#[test]
fn large_load_reports_sampling_and_truncates_object_list() {
    let production = Production::new();
    for number in 100..140 {
        production.create_config_map(&format!("settings-{number}"), "other");
    }
    let large = PUT_PROFILE.replace("keySpaceSize: 10", "keySpaceSize: 1000000000");
    production.kperf.write("large.yaml", &large);
    let output = production
        .run("run large.yaml --dry-run --total 10000000")
        .assert_exit_code(0);
    output.assert_stderr_contains(&[
        "up to 43 existing objects",
        "and 13 more: modify 13 configmaps",
        "only a sample of",
    ]);
    assert_eq!(affected_objects(&output).len(), 30);
}

#[test]
fn reports_no_affected_objects_if_generator_writes_only_its_own() {
    let production = Production::new();
    for (command_line, writes) in [
        ("stale_list", "nothing"),
        ("post_del", "create pods in ns-0; delete pods in ns-0"),
        (
            "kubelets --set nodes=3 --duration 60s",
            "update leases.coordination.k8s.io",
        ),
    ] {
        let output = production
            .run(&format!("run --dry-run --plugin {command_line}"))
            .assert_exit_code(0);
        output.assert_stderr_contains(&[writes, "found no existing object"]);
    }
    let third_party = plugin_build::hot_configmaps();
    let command_line = format!(
        "run --dry-run --plugin {} --grant get:configmaps",
        third_party.display()
    );
    production
        .run(&command_line)
        .assert_exit_code(0)
        .assert_stderr_contains(&["get configmaps in ns-0"]);
}

#[test]
fn audit_log_dry_run_respects_total_flag_and_writes_setting() {
    let production = Production::new();
    let events = [
        ("get", "/configmaps/settings-15"),
        ("delete", "/configmaps/missing"),
        ("delete", "/configmaps/settings-3"),
        ("delete", "/configmaps/settings-7"),
    ];
    let lines = events.iter().zip(0..).map(|((verb, path), second)| {
        let time = format!("2026-01-01T00:00:0{second}.000000Z");
        let event = json!({
            "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "Request", "auditID": format!("id-{second}"),
            "stage": "ResponseComplete", "verb": verb, "requestURI": format!("/api/v1/namespaces/shop{path}"),
            "user": {"username": "someone"}, "responseStatus": {"code": 200},
            "requestReceivedTimestamp": time, "stageTimestamp": time,
        });
        format!("{event}\n")
    });
    production
        .kperf
        .write("recorded.log", &lines.collect::<String>());
    let command_line = "run recorded.log --dry-run --set writes=true";
    let output = production.run(command_line).assert_exit_code(0);
    output.assert_stderr_contains(&["requests  4\n", "scheduled by the generator"]);
    assert_eq!(affected_objects(&output), DELETED);
    let output = production
        .run(&format!("{command_line} --total 3"))
        .assert_exit_code(0);
    assert_eq!(affected_objects(&output), DELETED[..1]);
    let output = production
        .run("run recorded.log --dry-run")
        .assert_exit_code(0);
    output.assert_stderr_contains(&["writes    nothing", "found no existing object"]);
}

#[test]
fn benchmark_dry_run_prints_existing_objects_it_would_change() {
    let production = Production::new();
    let write = |name: &str, text: &str| production.kperf.write(name, text);
    write("patch.json", r#"{"data": {"a": "b"}}"#);
    let patch_job = json!({"jobs": [{
        "name": "change", "jobType": "patch", "jobIterations": 1, "qps": 50, "burst": 50,
        "objects": [{
            "kind": "ConfigMap", "labelSelector": {"app": "shop"},
            "objectTemplate": "patch.json", "patchType": "application/merge-patch+json",
        }],
    }]});
    write("patch.yml", &patch_job.to_string());
    write(
        "cm.yaml",
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: '{{.Name}}'}\n",
    );
    let phase = |replicas: u32| {
        json!({"name": "scale", "phases": [{
            "namespaceList": ["shop"], "replicasPerNamespace": replicas, "tuningSet": "fast",
            "objectBundle": [{"basename": "settings", "objectTemplatePath": "cm.yaml"}],
        }]})
    };
    let test = json!({
        "name": "test", "namespace": {"number": 1}, "tuningSets": [{"name": "fast", "qpsLoad": {"qps": 50}}],
        "steps": [phase(10), phase(0)],
    });
    write("cl2.yaml", &test.to_string());
    let before = production.write_count();
    for (command_line, expected) in [
        ("run delete.yml", DELETED),
        ("run patch.yml", MODIFIED),
        ("run cl2.yaml", DELETED),
        ("search put.yaml", MODIFIED),
    ] {
        for target in ["", "--kubeconfig prod.yaml"] {
            let output = production
                .run(&format!("{command_line} --dry-run {target}"))
                .assert_exit_code(0);
            assert_eq!(
                affected_objects(&output),
                expected,
                "{command_line} {target}: {output:?}"
            );
            output.assert_stderr_contains(&["dry run: queried context"]);
        }
    }
    assert_eq!(production.write_count(), before);
}

#[test]
fn preview_names_objects_that_are_deleted_with_their_owner_or_crd() {
    let production = Production::new();
    let maps = "/api/v1/namespaces/shop/configmaps";
    let owner = |name: &str| {
        let map = production
            .client
            .get(&format!("{maps}/{name}"))
            .unwrap()
            .json();
        json!({"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": map["metadata"]["uid"]})
    };
    for (name, owners) in [
        ("child", &["settings-3"][..]),
        ("grandchild", &["child"]),
        ("shared", &["settings-3", "settings-15"]),
    ] {
        let owners: Vec<_> = owners.iter().map(|name| owner(name)).collect();
        let metadata = json!({"name": name, "ownerReferences": owners});
        production.create(
            maps,
            &json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata}),
        );
    }
    production.create(
        "/apis/apiextensions.k8s.io/v1/customresourcedefinitions",
        &json!({"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": "gears.example.com", "labels": {"app": "shop"}},
            "spec": {"group": "example.com", "scope": "Namespaced", "names": {"plural": "gears", "kind": "Gear"},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}}]}}),
    );
    production.create(
        "/apis/example.com/v1/namespaces/default/gears",
        &json!({"apiVersion": "example.com/v1", "kind": "Gear", "metadata": {"name": "first"}}),
    );
    let crds = "      - {kind: CustomResourceDefinition, apiVersion: apiextensions.k8s.io/v1, labelSelector: {app: shop}}\n";
    production
        .kperf
        .write("delete.yml", &format!("{}{crds}", super::DELETE_JOB));
    let output = production
        .run("run delete.yml --dry-run")
        .assert_exit_code(0);
    let dependents: Vec<&str> = affected_objects(&output)
        .into_iter()
        .filter_map(|line| line.strip_suffix(" (together with its owner or its CRD)"))
        .collect();
    let expected = [
        "delete configmaps shop/child",
        "delete configmaps shop/grandchild",
        "delete gears.example.com default/first",
    ];
    assert_eq!(dependents, expected);
}

#[test]
fn benchmark_runs_with_the_grants_that_its_dry_run_names() {
    let production = Production::new();
    let vmi = "{apiVersion: kubevirt.io/v1, kind: VirtualMachineInstance, \
        metadata: {name: 'guest-{{.replica}}', namespace: '{{.namespace}}'}, spec: {domain: {devices: {} } } }";
    production.kperf.write("guest.yaml", vmi);
    for (namespace, needs_grant) in [("shop", true), ("new", false)] {
        let workload = format!(
            "name: guests\ntype: burst\ncount: 1\nobject: {{templateFile: guest.yaml, inputVars: {{namespace: {namespace}}}}}\n"
        );
        production.kperf.write("workload.yaml", &workload);
        let dry_run = |flags: &str| {
            let output = production.run(&format!("run workload.yaml --dry-run {flags}"));
            let output = output.assert_exit_code(0);
            let text = format!("{}{}", output.stdout, output.stderr);
            let start = text.find("--grant")?;
            Some(text[start..].lines().next()?.replace('\'', ""))
        };
        assert_eq!(dry_run("--sim"), None);
        let flags = dry_run("");
        assert_eq!(flags.is_some(), needs_grant, "{flags:?}");
        if let Some(flags) = flags {
            assert_eq!(dry_run(&flags), None);
            production
                .run(&format!("run workload.yaml {flags}"))
                .assert_exit_code(0);
        }
    }
}

#[test]
fn validate_and_dry_run_on_simulator_query_no_cluster() {
    let production = Production::new();
    let before = production.audit_events().len();
    let validated = production.run("validate put.yaml delete.yml group.yaml");
    assert!(!validated.assert_exit_code(0).stderr.contains("dry run:"));
    for file in ["put.yaml", "delete.yml"] {
        let output = production
            .run(&format!("run {file} --dry-run --sim"))
            .assert_exit_code(0);
        output.assert_stderr_contains(&["no cluster was queried"]);
        let without_kubeconfig = production.kperf.run(&["run", file, "--dry-run"]);
        without_kubeconfig
            .assert_exit_code(0)
            .assert_stderr_contains(&["no cluster was queried"]);
    }
    assert_eq!(production.audit_events().len(), before);
}

#[test]
fn dry_run_fails_if_its_target_is_unreachable() {
    let production = Production::new();
    let kubeconfig = std::fs::read_to_string(production.kperf.path("prod.yaml")).unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let closed = format!("https://{}", listener.local_addr().unwrap());
    drop(listener);
    let kubeconfig = kubeconfig.replace(&production.server.url, &closed);
    production.kperf.write("prod.yaml", &kubeconfig);
    for command in [
        "run put.yaml",
        "run put.yaml --repeat 2",
        "run delete.yml",
        "search put.yaml",
        "check",
        "rg run --runnergroup group.yaml --runner-image image",
    ] {
        for target in ["", "--kubeconfig prod.yaml"] {
            let output = production.run(&format!("{command} --dry-run {target}"));
            assert_eq!(output.code, Some(4), "{command} {target}: {output:?}");
        }
    }
    let _ = production
        .run("validate put.yaml delete.yml")
        .assert_exit_code(0);

    // Without a current context, there is no target that could be unreachable.
    production.kperf.write("prod.yaml", "kind: Config");
    for file in ["put.yaml", "delete.yml"] {
        production
            .run(&format!("run {file} --dry-run"))
            .assert_exit_code(0)
            .assert_stderr_contains(&["no cluster was queried"]);
    }
}

#[test]
fn dry_run_reports_when_affected_objects_cannot_be_determined() {
    let production = Production::new();
    let unlistable = super::DELETE_JOB.replace("app: shop", "'not a key!': shop");
    production.kperf.write("unlistable.yml", &unlistable);
    for target in ["", "--kubeconfig prod.yaml"] {
        let output = production.run(&format!("run unlistable.yml --dry-run {target}"));
        output.assert_stderr_contains(&["cannot determine which existing objects", "job remove"]);
        assert!(!output.stderr.contains("found no existing"), "{output:?}");
    }
}

#[test]
fn preview_names_exactly_the_deleted_objects() {
    let production = Production::new();
    kperf_tests::deletion_preview_checks::assert_preview_matches_effect(kperf_tests::ClusterCli {
        kperf: &production.kperf,
        kubeconfig: production.server.kubeconfig(),
    });
}

#[test]
fn dry_run_does_not_connect_to_remote_outputs() {
    let production = Production::new();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let address = listener.local_addr().unwrap();
    for command in ["run put.yaml", "run delete.yml", "search put.yaml"] {
        let outputs = format!("--output pushgateway=http://{address}");
        production
            .run(&format!("{command} --dry-run {outputs}"))
            .assert_exit_code(0);
        assert!(listener.accept().is_err(), "{command}");
    }
}
