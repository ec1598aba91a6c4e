//! The output of `--dry-run`. Tests for missing permissions need a real API server: see `cluster/permissions.rs`.

use kperf_tests::{Ran, plugin};
use serde_json::json;

use super::{CONTEXT, PUT, Production};

/// Returns the lines that list the affected existing objects.
fn affected(ran: &Ran) -> Vec<&str> {
    let lines = ran.stderr.lines();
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
    let before = production.writes();
    for target in ["", "--kubeconfig prod.yaml"] {
        let words = format!("run put.yaml --dry-run --rate 20 {target}");
        let ran = production.run(&words).expect(0);
        ran.says(&[
            "requests  40\n",
            "rate      20 req/s, open loop",
            "duration  2.00s",
            "writes    update configmaps in shop",
            &format!("dry run: queried context {CONTEXT:?}"),
            &production.server.url,
        ]);
        assert_eq!(affected(&ran), MODIFIED);
        assert_eq!(ran.stdout, "");
    }
    assert_eq!(production.writes(), before);
}

#[test]
fn short_random_load_lists_every_object_that_it_can_hit() {
    let production = Production::new();
    let ran = production.run("run put.yaml --dry-run --total 1").expect(0);
    assert_eq!(affected(&ran), MODIFIED);
}

#[test]
fn sampled_load_says_so_and_cuts_long_lists() {
    let production = Production::new();
    for number in 100..140 {
        production.create_config_map(&format!("settings-{number}"), "other");
    }
    let large = PUT.replace("keySpaceSize: 10", "keySpaceSize: 1000000000");
    production.kperf.write("large.yaml", &large);
    let ran = production
        .run("run large.yaml --dry-run --total 10000000")
        .expect(0);
    ran.says(&[
        "up to 43 existing objects",
        "and 13 more: modify 13 configmaps",
        "only a sample of",
    ]);
    assert_eq!(affected(&ran).len(), 30);
}

#[test]
fn generators_that_change_only_their_own_objects_affect_nothing() {
    let production = Production::new();
    for (words, writes) in [
        ("stale_list", "nothing"),
        ("post_del", "create pods in ns-0; delete pods in ns-0"),
        (
            "kubelets --set nodes=3 --duration 60s",
            "update leases.coordination.k8s.io",
        ),
    ] {
        let ran = production
            .run(&format!("run --dry-run --plugin {words}"))
            .expect(0);
        ran.says(&[writes, "found no existing object"]);
    }
    let third_party = plugin::hot_configmaps();
    let words = format!(
        "run --dry-run --plugin {} --grant get:configmaps",
        third_party.display()
    );
    production
        .run(&words)
        .expect(0)
        .says(&["get configmaps in ns-0"]);
}

#[test]
fn audit_log_is_previewed_up_to_its_limits() {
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
    let words = "run recorded.log --dry-run --set writes=true";
    let ran = production.run(words).expect(0);
    ran.says(&["requests  4\n", "scheduled by the generator"]);
    assert_eq!(affected(&ran), DELETED);
    let ran = production.run(&format!("{words} --total 3")).expect(0);
    assert_eq!(affected(&ran), DELETED[..1]);
    let ran = production.run("run recorded.log --dry-run").expect(0);
    ran.says(&["writes    nothing", "found no existing object"]);
}

#[test]
fn benchmarks_list_existing_objects() {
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
    let before = production.writes();
    for (words, expected) in [
        ("run delete.yml", DELETED),
        ("run patch.yml", MODIFIED),
        ("run cl2.yaml", DELETED),
        ("search put.yaml", MODIFIED),
    ] {
        for target in ["", "--kubeconfig prod.yaml"] {
            let ran = production
                .run(&format!("{words} --dry-run {target}"))
                .expect(0);
            assert_eq!(affected(&ran), expected, "{words} {target}: {ran:?}");
            ran.says(&["dry run: queried context"]);
        }
    }
    assert_eq!(production.writes(), before);
}

#[test]
fn validate_and_simulator_query_no_cluster() {
    let production = Production::new();
    let before = production.events().len();
    let validated = production.run("validate put.yaml delete.yml group.yaml");
    assert!(!validated.expect(0).stderr.contains("dry run:"));
    for file in ["put.yaml", "delete.yml"] {
        let ran = production
            .run(&format!("run {file} --dry-run --sim"))
            .expect(0);
        ran.says(&["no cluster was queried"]);
        let without_kubeconfig = production.kperf.run(&["run", file, "--dry-run"]);
        without_kubeconfig
            .expect(0)
            .says(&["no cluster was queried"]);
    }
    assert_eq!(production.events().len(), before);
}

#[test]
fn unreachable_target_fails_only_a_benchmark_that_names_it() {
    let production = Production::new();
    // Accepts connections but never responds.
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let kubeconfig = std::fs::read_to_string(production.kperf.path("prod.yaml")).unwrap();
    let url = format!("https://{}", silent.local_addr().unwrap());
    production.kperf.write(
        "prod.yaml",
        &kubeconfig.replace(&production.server.url, &url),
    );
    let ran = production
        .run("run put.yaml delete.yml --dry-run")
        .expect(0);
    ran.says(&[
        "warning: the current context is unreachable",
        "no cluster was queried",
    ]);

    drop(silent);
    for (words, code) in [
        ("run put.yaml", 0),
        ("run delete.yml", 4),
        ("search put.yaml", 4),
    ] {
        let ran = production.run(&format!("{words} --dry-run")).expect(0);
        ran.says(&["warning: the current context is unreachable"]);
        let _ = production
            .run(&format!("{words} --dry-run --kubeconfig prod.yaml"))
            .expect(code);
    }
}

#[test]
fn failed_preview_gives_no_all_clear() {
    let production = Production::new();
    let unlistable = super::DELETE_JOB.replace("app: shop", "'not a key!': shop");
    production.kperf.write("unlistable.yml", &unlistable);
    for target in ["", "--kubeconfig prod.yaml"] {
        let ran = production.run(&format!("run unlistable.yml --dry-run {target}"));
        ran.says(&["cannot determine which existing objects", "job remove"]);
        assert!(!ran.stderr.contains("found no existing"), "{ran:?}");
    }
}
