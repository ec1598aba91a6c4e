//! Preview and run: `--dry-run` changes nothing, and names the objects, permissions and grants that the run then uses.

use std::collections::BTreeSet;

use kperf_control_plane::Client;
use kperf_tests::{ProcessOutput, kperf, plugin_build::scripted, rbac};
use serde_json::{Value, json};

use super::{
    Violations,
    access_reviews::{ReviewProxy, describe_permission},
    audit_log::{AuditLog, Request},
    check_rows, differences,
    execution::{Counts, Execution, Outcome, items},
    input_files::{DELETED, GENERATOR_PATHS, MODIFIED},
    scenario::{Kind, Requests, Scenario},
};

#[test]
fn dry_run_names_what_the_run_uses() {
    let sample = [
        Kind::Profile,
        Kind::RunnerGroup,
        Kind::Operator,
        Kind::KubeBurner,
        Kind::Bench,
        Kind::ThirdPartyBenchmark,
    ];
    check_rows(Kind::ALL, &sample, |&kind, violations| {
        let mut execution = Execution::prepare(Scenario {
            requests: if differences::changes_existing_objects(kind) {
                Requests::CreatesAndChanges
            } else {
                Requests::Creates
            },
            ..Scenario::new(kind, &[])
        });
        let proxy = ReviewProxy::start(&execution.kperf.path("kubeconfig"), None);
        let sim = &execution.cluster.sim;
        let kubeconfig = sim.kubeconfig();
        execution
            .kperf
            .write("kubeconfig", &kubeconfig.replace(&sim.url(), &proxy.url()));
        let earlier = execution.kperf.write("earlier.md", "an earlier result");
        let preview = execution
            .start(&["--dry-run", "--output=markdown=earlier.md"])
            .wait();
        execution.kperf.write("kubeconfig", &kubeconfig);
        let text = std::fs::read_to_string(earlier).unwrap();
        violations.require_eq("the earlier output", text.as_str(), "an earlier result");
        violations.record(&preview);
        violations.require_eq("exit code of the dry run", preview.code, Some(0));
        violations.require(
            preview.stderr.contains("\ncleanup: delete "),
            "the preview omits the cleanup",
        );
        let requests = execution.cluster.log.read();
        let writes = requests
            .iter()
            .filter(|request| request.is_from_run && request.is_write());
        violations.require_eq("writes of the dry run", writes.count(), 0);

        if differences::changes_existing_objects(kind) {
            execution.arguments.push("--yes".to_owned());
        }
        let outcome = execution.run(violations);
        violations.require(outcome.reported().succeeded > 0, "the run measured nothing");
        check_objects(kind, &preview, &outcome, violations);
        check_permissions(&proxy, &outcome.requests, violations);
    });
}

/// Each row has a command, its file, and resources that only its waits, measurements and helpers watch.
#[test]
fn dry_run_reviews_the_requests_of_waits_and_measurements() {
    let measurements = |action| {
        json!({"name": action, "measurements": [
            {"Identifier": "p", "Method": "PodStartupLatency", "Params": {"action": action}},
            {"Identifier": "o", "Method": "ClusterOOMsTracker", "Params": {"action": action, "clusterOOMsTrackerEnabled": true}},
            {"Identifier": "d", "Method": "WaitForControlledPodsRunning", "Params": {"action": action, "apiVersion": "apps/v1", "kind": "Deployment"}},
        ]})
    };
    let job = json!({
        "name": "a", "namespace": "a", "jobIterations": 1, "gc": true, "preLoadPeriod": "1ms",
        "objects": [{"objectTemplate": "pod.yaml", "replicas": 1}],
    });
    let global = json!({"deletionStrategy": "gvr", "measurements": [{"name": "podLatency"}]});
    let containers = json!([{"name": "c", "image": "registry.k8s.io/pause:3.10"}]);
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p"}, "spec": {"containers": containers}});
    let rows: [(&str, Value, &[&str]); 5] = [
        (
            "search --grow=watchers --from=2 --to=2 --step=1s",
            Value::Null,
            &["pods"],
        ),
        (
            "run f.yaml --set=definition=api-2024",
            json!({"name": "a", "namespace": {"number": 1}, "steps": [measurements("start"), measurements("gather")]}),
            &["deployments", "events", "pods"],
        ),
        (
            "run f.yaml",
            json!({"global": global, "jobs": [job]}),
            &["daemonsets", "nodes", "pods"],
        ),
        (
            "search f.yaml --from=20 --to=20 --step=1s",
            pod.clone(),
            &["pods"],
        ),
        (
            "bench read_update --read-update-configmap-total=1 --total=1",
            Value::Null,
            &["configmaps"],
        ),
    ];
    let commands = Vec::from_iter(0..rows.len());
    check_rows(&commands, &commands, |&index, violations| {
        let (command, file, watched) = &rows[index];
        let kperf = kperf!();
        let sim = kperf.start_sim(&["--audit-log=audit.log"]);
        kperf.write("f.yaml", &file.to_string());
        kperf.write("pod.yaml", &pod.to_string());
        // Images are not pre-pulled on the simulator's own nodes.
        let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
        let node = json!({"metadata": {"name": "real"}});
        client.post("/api/v1/nodes", &node).unwrap();
        let run = |flags: &[&str]| {
            kperf.run(&Vec::from_iter(
                command.split(' ').chain(flags.iter().copied()),
            ))
        };
        let proxy = ReviewProxy::start(&sim.kubeconfig, None);
        let preview = run(&["--dry-run", "--server", &proxy.url()]);
        violations.record(&preview);
        violations.require_eq("exit code of the dry run", preview.code, Some(0));
        violations.record(&run(&["--kubeconfig", sim.kubeconfig()]));

        let mut log = AuditLog::open(&kperf.path("audit.log"));
        let requests = log.read();
        for resource in *watched {
            let is_read = requests
                .iter()
                .any(|request| request.resource == *resource && !request.is_write());
            violations.require(is_read, format_args!("the run did not read {resource}"));
        }
        check_permissions(&proxy, requests, violations);
    });
}

/// The tests with a real cluster compare the documented roles with the audit logs of the runs. Each row has a command,
/// the roles that it must review in full, and the roles of its own workload.
#[test]
fn dry_run_reviews_the_documented_roles_of_runner_pods_and_node_pools() {
    const RUNNERS: &str = rbac::RUNNER_GROUPS;
    const POOLS: &str = "kperf-node-pools";
    let rows: [(&str, &[&str], &[&str]); 6] = [
        ("run load.yaml --runner-image=image", &[RUNNERS], &[]),
        (
            "rg run --runnergroup=group.yaml --runner-image=image",
            &[RUNNERS],
            &[],
        ),
        ("search load.yaml --runner-image=image", &[RUNNERS], &[]),
        ("search --grow=nodes", &[POOLS], &[]),
        (
            "run incident.yaml --runners=2 --runner-image=image",
            &[RUNNERS],
            &["kperf-incident"],
        ),
        (
            "bench node10_job1_pod100 --runner-image=image",
            &[RUNNERS, POOLS],
            &[rbac::SCENARIOS],
        ),
    ];
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let requests = json!([{"shares": 1, "staleList": {"version": "v1", "resource": "configmaps"}}]);
    let load = json!({"version": 1, "specs": [{"rate": 20, "total": 5, "requests": requests}]});
    kperf.write("load.yaml", &load.to_string());
    kperf.write(
        "group.yaml",
        &json!({"count": 2, "loadProfile": load}).to_string(),
    );
    let incident = json!({
        "incident": "lists",
        "loads": [{"name": "a", "rate": 20, "requests": requests}],
        "disruptions": [{"name": "b", "rate": 20, "requests": requests}],
    });
    kperf.write("incident.yaml", &incident.to_string());
    let mut problems = Vec::new();
    for (command, reviewed_roles, own_roles) in rows {
        let proxy = ReviewProxy::start(&sim.kubeconfig, None);
        let command = format!("{command} --dry-run --server={}", proxy.url());
        kperf
            .run(&Vec::from_iter(command.split(' ')))
            .assert_exit_code(0);

        let reviewed = proxy.reviewed_permissions();
        let mut required = documented_permissions(reviewed_roles);
        let mut permitted = documented_permissions(own_roles);
        permitted.extend(required.clone());
        // Only runners that accept commands watch ConfigMaps.
        if !command.contains("--runners") {
            required.remove("watch configmaps");
        }
        let omitted = required.difference(&reviewed);
        problems.extend(omitted.map(|name| format!("{command}: no review of {name}")));
        let excess = reviewed.difference(&permitted);
        problems.extend(excess.map(|name| format!("{command}: no role has {name}")));
    }
    assert!(problems.is_empty(), "{problems:#?}");
}

/// RBAC lets a user create only Roles whose permissions the user holds. Each row has a command, and permissions that
/// only the Roles of its runners need.
#[test]
fn dry_run_reviews_the_roles_that_the_run_creates() {
    let rows = [
        (
            "run load.yaml --grant=patch:deployments/scale.apps@ns-0",
            "patch deployments/scale.apps",
        ),
        ("run user.yaml", "impersonate groups"),
        (
            "search user.yaml --from=5 --to=5 --step=1s",
            "impersonate groups",
        ),
        (
            "search load.yaml --from=5 --to=5 --step=1s --threshold=errors ratio<1% abort",
            "watch configmaps",
        ),
    ];
    check_rows(&rows, &rows, |(command, permission), violations| {
        let kperf = kperf!();
        let sim = kperf.start_sim(&[]);
        let mut spec =
            json!({"rate": 20, "total": 5, "requests": [{"request": {"path": "/api/v1/nodes"}}]});
        kperf.write(
            "load.yaml",
            &json!({"version": 1, "specs": [spec]}).to_string(),
        );
        spec["as"] = json!("alice");
        kperf.write(
            "user.yaml",
            &json!({"version": 1, "specs": [spec]}).to_string(),
        );
        let mut arguments = Vec::from_iter(command.splitn(6, ' '));
        arguments.push("--runner-image=image");
        let proxy = ReviewProxy::start(&sim.kubeconfig, None);
        violations.record(
            &kperf.run(&[&arguments[..], &["--dry-run", "--server", &proxy.url()]].concat()),
        );

        // The Job is the last object of a group.
        let mut run = kperf.start(&[&arguments[..], &["--kubeconfig", sim.kubeconfig()]].concat());
        let client = Client::from_kubeconfig(&sim.kubeconfig).unwrap();
        let list = |path: &str| {
            client
                .get(&format!("/apis/{path}?labelSelector=kperf-host.io/run"))
                .unwrap()
                .json()
        };
        run.wait_until("the runners' Job", || {
            list("batch/v1/jobs")["items"]
                .get(0)
                .map(drop)
                .ok_or_else(String::new)
        });
        let roles = ["roles", "clusterroles"]
            .map(|kind| list(&format!("rbac.authorization.k8s.io/v1/{kind}")));
        let roles = roles.iter().flat_map(|list| items(&list["items"]));
        let granted = rule_permissions(roles.flat_map(|role| items(&role["rules"])));
        violations.require(
            granted.contains(*permission),
            format_args!("no Role has {permission}"),
        );
        let unreviewed = &granted - &proxy.reviewed_permissions();
        violations.require_eq("rules without a review", unreviewed, BTreeSet::new());
    });
}

#[test]
fn dry_run_names_the_limits_of_runner_pods() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let load =
        json!({"name": "a", "rate": 100, "requests": [{"request": {"path": "/api/v1/nodes"}}]});
    let mut disruption = load.clone();
    disruption["name"] = json!("b");
    let incident = json!({"incident": "lists", "loads": [load], "disruptions": [disruption]});
    kperf.write("incident.yaml", &incident.to_string());
    kperf.write("steps.json", r#"{"steps": []}"#);
    let plugin = scripted("benchmark");
    let undeclared = format!(
        "--plugin={} --config=steps.json --runners=2",
        plugin.display()
    );
    for (input, is_late, is_undeclared) in [
        ("incident.yaml --runners=40", false, false),
        ("incident.yaml --runners=41", true, false),
        (&undeclared, false, true),
    ] {
        let proxy = ReviewProxy::start(&sim.kubeconfig, None);
        let command = format!(
            "run {input} --runner-image=image --dry-run --server={}",
            proxy.url()
        );
        let output = kperf.run(&Vec::from_iter(command.split(' ')));
        let text = output.assert_exit_code(0).text();
        assert_eq!(text.contains("41 runner pods"), is_late, "{text}");
        assert_eq!(text.contains("declares no load"), is_undeclared, "{text}");
    }
}

fn documented_permissions(names: &[&str]) -> BTreeSet<String> {
    let mut roles = rbac::roles();
    roles.retain(|role| names.contains(&&*role.name));
    rule_permissions(&rbac::Roles(roles).cluster_rules())
}

fn rule_permissions<'a>(rules: impl IntoIterator<Item = &'a Value>) -> BTreeSet<String> {
    let mut permissions = BTreeSet::new();
    for rule in rules {
        let texts = |key: &str| {
            rule[key]
                .as_array()
                .unwrap()
                .iter()
                .filter_map(Value::as_str)
        };
        for group in texts("apiGroups") {
            for resource in texts("resources") {
                permissions
                    .extend(texts("verbs").map(|verb| describe_permission(verb, resource, group)));
            }
        }
    }
    permissions
}

/// With `$index`, each runner and each faster step of a search addresses further objects. No row exceeds the 30 objects
/// that a preview lists by name.
#[test]
fn dry_run_names_the_objects_of_all_runners_and_steps() {
    let rows = [
        "rg run --local --runnergroup=group.yaml",
        "run load.yaml --local --runners=3",
        "run load.yaml --vary=conns=1 --repeat=2 --results-dir=results",
        "search load.yaml --from=10 --to=14 --step=2s --threshold=response p50>1ns",
    ];
    check_rows(&rows, &[rows[0], rows[3]], |command, violations| {
        let kperf = kperf!();
        let sim = kperf.start_sim(&["--objects=pods=10,configmaps=100", "--audit-log=audit.log"]);
        let path = "/api/v1/namespaces/ns-0/configmaps/cm-$index";
        let request =
            json!({"method": "PATCH", "path": path, "body": {"data": {"changed": "yes"}}});
        let load = json!({"version": 1, "specs": [{"rate": 20, "total": 5, "requests": [{"request": request}]}]});
        kperf.write("load.yaml", &load.to_string());
        kperf.write(
            "group.yaml",
            &json!({"count": 3, "loadProfile": load}).to_string(),
        );
        let mut arguments: Vec<&str> = command.splitn(6, ' ').collect();
        arguments.extend(["--yes", "--kubeconfig", sim.kubeconfig()]);
        let preview = kperf.run(&[&arguments[..], &["--dry-run"]].concat());
        violations.record(&preview);
        violations.record(&kperf.run(&arguments));

        let log = std::fs::read_to_string(kperf.path("audit.log")).unwrap();
        let changed: BTreeSet<String> = log
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok())
            .filter(|event| event["verb"] == "patch")
            .filter_map(|event| {
                Some(format!(
                    "modify configmaps ns-0/{}",
                    event["objectRef"]["name"].as_str()?
                ))
            })
            .collect();
        violations.require(!changed.is_empty(), "the run changed nothing");
        let named = named_objects(&preview);
        let omitted: Vec<_> = changed.difference(&named).collect();
        violations.require_eq("objects that the preview omits", omitted, Vec::new());
    });
}

#[test]
fn dry_run_names_the_grants_of_a_generator() {
    let kinds = Kind::ALL.iter().copied();
    let rows: Vec<Kind> = kinds.filter(|kind| kind.is_profile()).collect();
    check_rows(&rows, &[Kind::LocalRunners], |&kind, violations| {
        let mut execution = Execution::prepare(Scenario {
            requests: Requests::ThirdPartyGenerator,
            has_setup: false,
            ..Scenario::new(kind, &[])
        });
        let preview = execution.start(&["--dry-run"]).wait();
        violations.record(&preview);
        execution.grants = named_grants(&preview);
        violations.require_eq(
            "named grants",
            execution.grants.len(),
            GENERATOR_PATHS.len(),
        );
        let outcome = execution.run(violations);
        let total = Counts::sum([&outcome.report["overall"]]);
        violations.require(
            total.sent > 0 && total.succeeded == total.sent,
            "the grants do not suffice",
        );
        for path in GENERATOR_PATHS {
            let is_sent = outcome
                .requests
                .iter()
                .any(|request| request.uri.starts_with(path));
            violations.require(is_sent, format_args!("{path} was not requested"));
        }
    });
}

/// Returns the flags that a message suggests.
fn named_grants(output: &ProcessOutput) -> Vec<String> {
    let suggestions = output.stderr.split("--grant ").skip(1);
    let grants = suggestions.filter_map(|rest| rest.split_whitespace().next());
    grants
        .map(|grant| format!("--grant={}", grant.trim_matches(['\'', '`', ';', ','])))
        .collect()
}

/// Returns the changes to existing objects that a preview lists.
fn named_objects(preview: &ProcessOutput) -> BTreeSet<String> {
    let lines = preview.stderr.lines();
    lines
        .filter_map(|line| line.strip_prefix("  "))
        .filter(|line| line.starts_with("modify ") || line.starts_with("delete "))
        .map(|line| line.split(' ').take(3).collect::<Vec<_>>().join(" "))
        .filter(|change| change.contains('/'))
        .collect()
}

fn check_objects(
    kind: Kind,
    preview: &ProcessOutput,
    outcome: &Outcome,
    violations: &mut Violations,
) {
    let lines = || {
        preview
            .stderr
            .lines()
            .filter_map(|line| line.strip_prefix("  "))
    };
    let named = named_objects(preview);
    let changed = BTreeSet::from_iter(outcome.changes.iter().cloned());
    violations.require_eq("existing objects in the preview", &named, &changed);
    if differences::changes_existing_objects(kind) {
        let planned = [
            format!("modify configmaps {MODIFIED}"),
            format!("delete configmaps {DELETED}"),
        ];
        violations.require_eq("changes of the run", changed, planned.into());
    }
    if kind.has_common_keys() {
        for name in ["credentials", "gate"] {
            let is_named = lines().any(|line| line.starts_with("create ") && line.contains(name));
            violations.require(
                is_named,
                format_args!("the preview omits the set-up's {name}"),
            );
        }
    }
}

/// The dry run has reviewed the permissions for every write and every watch of the run.
fn check_permissions(proxy: &ReviewProxy, requests: &[Request], violations: &mut Violations) {
    let is_listed = |resource: &str| {
        let mut lists = requests.iter().filter(|request| request.verb == "list");
        lists.any(|request| request.resource == resource)
    };
    let unreviewed: BTreeSet<String> = requests
        .iter()
        .filter(|request| request.is_from_run)
        .flat_map(|request| {
            let verbs = match &*request.verb {
                "watch" if is_listed(&request.resource) => vec!["list", "watch"],
                "watch" => vec!["watch"],
                verb if request.is_write() => vec![verb],
                _ => Vec::new(),
            };
            verbs.into_iter().map(|verb| (verb, &request.resource))
        })
        .filter(|(verb, resource)| !proxy.has_reviewed(verb, resource))
        .map(|(verb, resource)| format!("{verb} {resource}"))
        .collect();
    violations.require_eq("requests without a review", unreviewed, BTreeSet::new());
}
