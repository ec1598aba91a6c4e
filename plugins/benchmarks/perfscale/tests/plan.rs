//! Tests every workload option whose effect is visible in a plan.

#![expect(clippy::unwrap_used, reason = "test helpers may panic")]

use std::collections::BTreeMap;

use kperf_sdk::Failure;
use perfscale::{Churn, Config, NamespaceNaming, Plan, WORKLOAD_LABEL};
use serde_json::{Value, json};
use workload::{RateLimit, readiness::Op};

const POD: &str = "apiVersion: v1\nkind: Pod\nmetadata:\n  name: p-{{.iteration}}-{{.replica}}\n  namespace: {{.namespace}}\n";

fn config(value: Value) -> Result<Config, Failure> {
    kperf_sdk::config::parse(&value.to_string())
}

/// Builds a plan in which the template `pod.yaml` is available.
fn plan(value: Value) -> Result<Plan, Failure> {
    let templates = BTreeMap::from([("pod.yaml".to_owned(), POD.to_owned())]);
    Plan::new(&config(value)?, &templates, "run-1")
}

fn with_workload(workload: Value) -> Value {
    let mut merged = json!({
        "name": "w",
        "objects": [{"templateFile": "pod.yaml", "replicas": 3, "inputVars": {"namespace": "ns"}}]
    });
    for (key, value) in workload.as_object().unwrap() {
        merged[key] = value.clone();
    }
    json!({"workloads": [merged]})
}

fn with_object(object: Value) -> Value {
    let mut merged = json!({"templateFile": "pod.yaml", "inputVars": {"namespace": "ns"}});
    for (key, value) in object.as_object().unwrap() {
        merged[key] = value.clone();
    }
    json!({"workloads": [{"objects": [merged]}]})
}

fn template(text: &str, variables: Value) -> Value {
    let mut variables = variables;
    variables["namespace"] = json!("ns");
    json!({"workloads": [{"objects": [{"objectTemplate": text, "inputVars": variables}]}]})
}

fn example() -> (Config, BTreeMap<String, String>) {
    let yaml =
        include_str!("../../../../examples/workloads/kubevirt-density/kubevirt-density.yaml");
    let vmi = include_str!(
        "../../../../examples/workloads/kubevirt-density/templates/vmi-ephemeral.yaml"
    );
    let file: Value = yaml::from_str(yaml).unwrap();
    let templates = BTreeMap::from([("templates/vmi-ephemeral.yaml".to_owned(), vmi.to_owned())]);
    (config(file).unwrap(), templates)
}

#[test]
fn loads_and_renders_example_workload() {
    let (config, templates) = example();
    let files: Vec<_> = config.template_files().unwrap().into_iter().collect();
    assert_eq!(files, ["templates/vmi-ephemeral.yaml"]);
    let plan = Plan::new(&config, &templates, "run-1").unwrap();
    assert_eq!(plan.warnings, Vec::<String>::new());
    assert_eq!(plan.global_limit, None);
    let workload = &plan.workloads[0];
    assert_eq!(workload.workload.name, "kubevirt-density-100");
    assert_eq!(workload.workload.max_wait_ns, 1_800_000_000_000);
    assert_eq!(workload.workload.wait_when_finished_ns, 30_000_000_000);
    let pace = RateLimit {
        per_sec: 20.0,
        burst: 20,
    };
    assert_eq!(workload.workload.pace, Some(pace));
    let objects: Vec<_> = workload.objects[0]
        .manifests(1)
        .map(Result::unwrap)
        .collect();
    assert_eq!(objects.len(), 100);
    let last = &objects[99];
    assert_eq!(last.name(), Some("kubevirt-density-1-100"));
    assert_eq!(last.namespace, "kubevirt-density-1");
    let metadata = &last.object["metadata"];
    assert_eq!(metadata["namespace"], "kubevirt-density-1");
    assert_eq!(metadata["labels"]["name"], "kubevirt-density-1-100");
    assert_eq!(metadata["labels"][WORKLOAD_LABEL], "run-1");
    let image = last
        .object
        .pointer("/spec/volumes/0/containerDisk/image")
        .unwrap();
    assert_eq!(
        image,
        "registry:5000/kubevirt/cirros-container-disk-demo:devel"
    );
    assert_eq!(workload.objects[0].readiness.running, "running");
}

#[test]
fn namespaced_iterations_uses_one_namespace_per_iteration() {
    let shared = plan(with_workload(json!({"iterationCount": 2}))).unwrap();
    assert_eq!(
        shared.workloads[0].workload.namespaces,
        NamespaceNaming::Shared
    );
    assert_eq!(shared.workloads[0].objects[0].namespace(2), "ns-1");
    let per_iteration = plan(with_workload(
        json!({"iterationCount": 2, "namespacedIterations": true}),
    ))
    .unwrap();
    let workload = &per_iteration.workloads[0];
    assert!(workload.namespaces(2).iter().eq(["ns-2"]));
    let labels = json!({WORKLOAD_LABEL: "run-1"});
    let metadata = json!({"name": "ns-2", "labels": labels});
    assert_eq!(workload.namespace_manifests(2)[0]["metadata"], metadata);
    let second = workload.objects[0].manifest(2, 3).unwrap();
    assert_eq!(second.name(), Some("p-2-3"));
    assert_eq!(second.object["metadata"]["namespace"], "ns-2");
}

#[test]
fn workload_options_are_copied_to_the_plan() {
    let plan = plan(with_workload(json!({
        "uuid": "unused",
        "iterationCount": 4,
        "iterationInterval": "5s",
        "iterationCreationWait": true,
        "iterationCleanup": true,
        "iterationDeletionWait": true,
        "maxWaitTimeout": 1_000_000_000_u64,
        "qps": 2.5,
        "waitWhenFinished": "1m30s"
    })))
    .unwrap();
    let workload = &plan.workloads[0].workload;
    assert_eq!(workload.iterations, 4);
    assert_eq!(workload.interval_ns, 5_000_000_000);
    assert!(workload.creation_wait && workload.cleanup && workload.deletion_wait);
    assert_eq!(workload.max_wait_ns, 1_000_000_000);
    assert_eq!(workload.wait_when_finished_ns, 90_000_000_000);
    assert_eq!(
        workload.pace,
        Some(RateLimit {
            per_sec: 2.5,
            burst: 3
        })
    );
}

#[test]
fn omitted_options_use_perfscale_defaults() {
    let plan = plan(with_workload(json!({"iterationDeletionWait": true}))).unwrap();
    let workload = &plan.workloads[0].workload;
    assert_eq!(workload.iterations, 1);
    assert!(!workload.creation_wait && !workload.cleanup);
    assert!(
        !workload.deletion_wait,
        "without iterationCleanup there is nothing to wait for"
    );
    assert_eq!(workload.interval_ns, 0);
    assert_eq!(workload.wait_when_finished_ns, 0);
    assert_eq!(workload.max_wait_ns, 1_800_000_000_000);
}

#[test]
fn zero_qps_or_burst_disables_rate_limit() {
    for (limit, pace) in [
        (json!({}), None),
        (json!({"qps": 0, "burst": 5}), None),
        (json!({"qps": 20, "burst": 0}), None),
        (
            json!({"qps": 20, "burst": 7}),
            Some(RateLimit {
                per_sec: 20.0,
                burst: 7,
            }),
        ),
        (
            json!({"qps": 0.5}),
            Some(RateLimit {
                per_sec: 0.5,
                burst: 1,
            }),
        ),
    ] {
        let planned = plan(with_workload(limit.clone())).unwrap();
        assert_eq!(planned.workloads[0].workload.pace, pace, "{limit}");
        let mut file = with_workload(json!({}));
        file["globalConfig"] = limit.clone();
        assert_eq!(plan(file).unwrap().global_limit, pace, "{limit}");
    }
}

#[test]
fn image_prefix_and_tag_get_defaults_without_double_slash() {
    let image = |text: &str, file: Value| {
        let text = format!("{POD}spec: {{image: {text}}}");
        let mut file = file;
        file["workloads"] = template(&text, file["vars"].clone())["workloads"].clone();
        file.as_object_mut().unwrap().remove("vars");
        let plan = plan(file).unwrap();
        let object = plan.workloads[0].objects[0].manifest(1, 1).unwrap().object;
        let image = object["spec"]["image"].as_str().unwrap().to_owned();
        (image, plan.warnings.len())
    };
    let slash = "'{{.containerPrefix}}/i:{{ .containerTag }}'";
    let empty = json!({"containerPrefix": "", "containerTag": ""});
    let (text, _) = image(slash, json!({"vars": empty}));
    assert_eq!(text, "registry:5000/kubevirt/i:devel");
    let (text, _) = image(
        slash,
        json!({"vars": empty, "containerPrefix": "r/", "containerTag": "t"}),
    );
    assert_eq!(text, "r/i:t");
    // These values are from the README of perfscale-load-generator.
    let explicit = json!({"containerPrefix": "registry:5000/kubevirt/", "containerTag": "x"});
    assert_eq!(
        image(slash, json!({"vars": explicit})).0,
        "registry:5000/kubevirt/i:x"
    );
    let joined = "'{{.containerPrefix}}i:{{.containerTag}}'";
    assert_eq!(
        image(joined, json!({"vars": explicit})).0,
        "registry:5000/kubevirt/i:x"
    );
    // Unlike an empty variable, an undefined variable gets no default.
    assert_eq!(image(slash, json!({"vars": {}})), ("/i:".to_owned(), 2));
}

#[test]
fn undefined_variables_render_empty_with_warning() {
    let text = format!("{POD}  labels: {{a: \"{{{{.nope}}}}\"}}\n");
    let plan = plan(template(&text, json!({}))).unwrap();
    let object = plan.workloads[0].objects[0].manifest(1, 1).unwrap().object;
    assert_eq!(object["metadata"]["labels"]["a"], "");
    assert_eq!(
        plan.warnings,
        [
            "workloads[0].objects[0].objectTemplate:6:18: .nope has no value and is rendered as an empty string; \
          set it in workloads[0].objects[0].inputVars"
        ]
    );
}

#[test]
fn warns_about_object_outside_workload_namespace() {
    let text = "apiVersion: v1\nkind: Pod\nmetadata: {name: a, namespace: elsewhere}";
    let plan = plan(template(text, json!({}))).unwrap();
    assert!(
        plan.warnings[0].contains("elsewhere"),
        "{:?}",
        plan.warnings
    );
}

#[test]
fn renders_manifests_lazily() {
    let plan = plan(with_object(json!({"replicas": 1_000_000_000}))).unwrap();
    let mut manifests = plan.workloads[0].objects[0].manifests(1);
    assert_eq!(manifests.size_hint().0, 1_000_000_000);
    assert_eq!(manifests.next().unwrap().unwrap().name(), Some("p-1-1"));
    let names: Vec<_> = plan.workloads[0].objects[0]
        .manifests(1)
        .numbered(7, 2)
        .map(|manifest| manifest.unwrap().name().unwrap().to_owned())
        .collect();
    assert_eq!(names, ["p-1-7", "p-1-8"]);
}

#[test]
fn single_workload_config_plans_burst_or_steady_state_load() {
    let single = json!({
        "name": "b", "type": "burst", "timeout": "1h", "count": 5,
        "object": {"templateFile": "pod.yaml", "inputVars": {"namespace": "ns"}}
    });
    let planned = plan(single.clone()).unwrap();
    let workload = &planned.workloads[0].workload;
    assert_eq!((workload.name.as_str(), workload.iterations), ("b", 1));
    assert!(workload.creation_wait && workload.cleanup && workload.deletion_wait);
    assert_eq!(workload.max_wait_ns, 3_600_000_000_000);
    let client = RateLimit {
        per_sec: 5.0,
        burst: 10,
    };
    assert_eq!((workload.pace, workload.churn), (Some(client), None));
    assert_eq!(workload.objects[0].replicas, 5);
    assert!(planned.workloads[0].namespaces(1).iter().eq(["ns"]));
    // A single workload has no iteration number, so the names lack it.
    assert_eq!(names(&planned), ["p--1", "p--2", "p--3", "p--4", "p--5"]);
    assert!(planned.warnings[0].contains(".iteration has no value"));

    let mut steady = single;
    steady["object"]["inputVars"]["iteration"] = json!("x");
    steady["type"] = json!("steady-state");
    steady["churn"] = json!(2);
    let churn = Churn {
        replaced: 2,
        pause_ns: 20_000_000_000,
        duration_ns: 3_600_000_000_000,
    };
    assert_eq!(
        plan(steady.clone()).unwrap().workloads[0].workload.churn,
        Some(churn)
    );
    for (configured, pause_ns) in [("0s", 20_000_000_000), ("30s", 30_000_000_000)] {
        steady["minChurnSleep"] = json!(configured);
        assert_eq!(
            plan(steady.clone()).unwrap().workloads[0].workload.churn,
            Some(Churn { pause_ns, ..churn })
        );
    }
    steady["timeout"] = json!("30s");
    let planned = plan(steady).unwrap();
    assert_eq!(
        names(&planned),
        ["p-x-0", "p-x-1", "p-x-2", "p-x-3", "p-x-4"]
    );
    for (prefix, warning) in ["churn: ", "timeout: "].iter().zip(&planned.warnings) {
        assert!(warning.starts_with(prefix), "{warning}");
    }
}

fn names(plan: &Plan) -> Vec<String> {
    let objects = plan.workloads[0].objects[0].manifests(1);
    objects
        .map(|object| object.unwrap().name().unwrap().to_owned())
        .collect()
}

#[test]
fn custom_readiness_overrides_built_in_rule() {
    let checks = json!([
        {"path": "/status/conditions/[type=example.org/Up]/status", "op": "equals", "value": "True"},
        {"path": "/status/ready", "op": "at-least-field", "value": "/spec/ready"},
        {"path": "/status/error", "op": "absent"}
    ]);
    let plan = plan(with_object(json!({"readiness": checks}))).unwrap();
    let readiness = &plan.workloads[0].objects[0].readiness;
    assert_eq!(readiness.running, "ready");
    let ops: Vec<_> = readiness.milestones[1]
        .checks
        .iter()
        .map(|check| check.op)
        .collect();
    assert_eq!(ops, [Op::Equals, Op::AtLeastField, Op::Absent]);
}

/// Asserts that each configuration is rejected with the given key and message.
fn assert_rejected<const N: usize>(cases: [(Value, &str, &str); N]) {
    for (value, key, message) in cases {
        let failure = plan(value).unwrap_err();
        assert_eq!(failure.find_hint("key"), Some(key), "{failure:?}");
        assert!(
            failure.message.starts_with(key) && failure.message.contains(message),
            "{failure:?}"
        );
        assert_eq!(failure.code, "invalid-config");
    }
}

#[test]
fn invalid_workload_errors_name_the_key() {
    let mixed = |key: &str, value: Value| {
        let mut file = with_workload(json!({}));
        file[key] = value;
        file
    };
    assert_rejected([
        (json!({}), "workloads", "at least one workload"),
        (
            json!({"workloads": []}),
            "workloads",
            "at least one workload",
        ),
        (
            mixed("type", json!("burst")),
            "type",
            "cannot be combined with `workloads`",
        ),
        (
            mixed("count", json!(1)),
            "count",
            "cannot be combined with `workloads`",
        ),
        (
            with_workload(json!({"objects": []})),
            "workloads[0].objects",
            "at least one object",
        ),
        (
            with_workload(json!({"iterationCount": 0})),
            "workloads[0].iterationCount",
            "must be at least 1",
        ),
        (
            with_workload(json!({"iterationInterval": "-1s"})),
            "workloads[0].iterationInterval",
            "must not be negative",
        ),
        (
            with_workload(json!({"waitWhenFinished": -1})),
            "workloads[0].waitWhenFinished",
            "must not be negative",
        ),
        (
            with_workload(json!({"maxWaitTimeout": 0})),
            "workloads[0].maxWaitTimeout",
            "must be greater than 0",
        ),
        (
            with_workload(json!({"qps": -1})),
            "workloads[0].qps",
            "must not be negative",
        ),
        (
            with_workload(json!({"burst": -1})),
            "workloads[0].burst",
            "must not be negative",
        ),
    ]);
}

#[test]
fn invalid_object_errors_name_the_key() {
    let fixed = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}";
    let replicated = json!({"workloads": [{"objects": [{"objectTemplate": fixed, "replicas": 2, "inputVars": {"namespace": "ns"}}]}]});
    let object = json!({"objectTemplate": fixed, "inputVars": {"namespace": "ns"}});
    assert_rejected([
        (
            with_object(json!({"replicas": 0})),
            "workloads[0].objects[0].replicas",
            "must be at least 1",
        ),
        (
            with_object(json!({"templateFile": ""})),
            "workloads[0].objects[0].templateFile",
            "is required",
        ),
        (
            with_object(json!({"templateFile": "x.yaml"})),
            "workloads[0].objects[0].templateFile",
            "template x.yaml not found",
        ),
        (
            with_object(json!({"objectTemplate": ""})),
            "workloads[0].objects[0].objectTemplate",
            "cannot be combined with templateFile",
        ),
        (
            with_object(json!({"inputVars": {}})),
            "workloads[0].objects[0].inputVars.namespace",
            "is required",
        ),
        (
            with_object(json!({"inputVars": {"namespace": "A_b"}})),
            "workloads[0].objects[0].inputVars.namespace",
            "invalid namespace prefix",
        ),
        (
            with_object(json!({"inputVars": {"namespace": "a", "replica": 1}})),
            "workloads[0].objects[0].inputVars.replica",
            "is set by the workload",
        ),
        (
            template("{{.a", json!({})),
            "workloads[0].objects[0]",
            "unclosed action",
        ),
        (
            template("a: [", json!({})),
            "workloads[0].objects[0]",
            "is not valid YAML",
        ),
        (
            template("a: b\n---\nc: d", json!({})),
            "workloads[0].objects[0]",
            "2 documents",
        ),
        (
            replicated,
            "workloads[0].objects[0]",
            "replicas 1 and 2 are both named",
        ),
        (
            json!({"workloads": [{"objects": [object, object]}]}),
            "workloads[0].objects[1]",
            "workloads[0].objects[0] already uses that name",
        ),
        (
            json!({"workloads": [{"iterationCount": 2, "objects": [object]}]}),
            "workloads[0].objects[0]",
            "in every iteration",
        ),
    ]);
}

#[test]
fn invalid_readiness_errors_name_the_key() {
    let readiness = |check: Value| with_object(json!({"readiness": [check]}));
    assert_rejected([
        (
            readiness(json!({"path": "/a", "op": "is"})),
            "workloads[0].objects[0].readiness[0].op",
            "expected one of exists",
        ),
        (
            readiness(json!({"path": "a", "op": "exists"})),
            "workloads[0].objects[0].readiness[0].path",
            "is not a field path",
        ),
        (
            readiness(json!({"path": "/a/[b]", "op": "exists"})),
            "workloads[0].objects[0].readiness[0].path",
            "[key=value]",
        ),
        (
            readiness(json!({"path": "/a", "op": "exists", "value": 1})),
            "workloads[0].objects[0].readiness[0].value",
            "must be omitted",
        ),
        (
            readiness(json!({"path": "/a", "op": "one-of", "value": 1})),
            "workloads[0].objects[0].readiness[0].value",
            "list of values",
        ),
        (
            readiness(json!({"path": "/a", "op": "at-least"})),
            "workloads[0].objects[0].readiness[0].value",
            "a number",
        ),
        (
            readiness(json!({"path": "/a", "op": "equals-field", "value": "b"})),
            "workloads[0].objects[0].readiness[0].value",
            "is not a field path",
        ),
    ]);
}

#[test]
fn invalid_single_workload_errors_name_the_key() {
    let single = |overrides: Value| {
        let mut file = json!({"count": 2, "object": {"templateFile": "pod.yaml", "inputVars": {"namespace": "ns"}}});
        for (key, value) in overrides.as_object().unwrap() {
            file[key] = value.clone();
        }
        file
    };
    assert_rejected([
        (
            single(json!({"globalConfig": {}})),
            "globalConfig",
            "cannot be combined with `count`, which belongs to the single-workload format",
        ),
        (single(json!({"object": null})), "object", "is required"),
        (
            single(json!({"count": null, "name": "a"})),
            "count",
            "is required",
        ),
        (single(json!({"count": 0})), "count", "must be at least 1"),
        (
            single(json!({"object": {"templateFile": "pod.yaml"}})),
            "object.inputVars.namespace",
            "is required",
        ),
        (
            single(json!({"type": "steady-state", "churn": 3})),
            "churn",
            "must not exceed `count` (2)",
        ),
    ]);
}

#[test]
fn rejects_unknown_keys_and_malformed_values() {
    for value in [
        json!({"workload": []}),
        with_workload(json!({"iterations": 1})),
        with_object(json!({"replica": 1})),
        with_workload(json!({"maxWaitTimeout": "30"})),
        json!({"type": "spike", "count": 1}),
    ] {
        assert_eq!(
            config(value.clone()).unwrap_err().code,
            "invalid-config",
            "{value}"
        );
    }
}

#[test]
fn allows_repeated_object_name_with_iteration_cleanup_or_separate_namespaces() {
    let object = json!({"objectTemplate": "apiVersion: v1\nkind: Pod\nmetadata: {name: a}", "inputVars": {"namespace": "ns"}});
    for options in [
        json!({"iterationCleanup": true}),
        json!({"namespacedIterations": true}),
    ] {
        let mut file = with_workload(options);
        file["workloads"][0]["iterationCount"] = json!(3);
        file["workloads"][0]["objects"] = json!([object]);
        plan(file).unwrap();
    }
}

#[test]
fn schema_documents_rate_limits_and_both_duration_formats() {
    let schema = kperf_sdk::config::schema::<Config>(None);
    let schema_text = schema.to_string();
    assert!(schema_text.contains("0 = unlimited"), "{schema_text}");
    assert_eq!(schema["additionalProperties"], json!(false));
    let text = schema["properties"]["timeout"].to_string();
    assert!(
        text.contains("\"string\"") && text.contains("\"integer\""),
        "{text}"
    );
}

#[test]
fn duplicate_workload_names_get_unique_titles() {
    let titles = |names: &[&str]| -> Vec<String> {
        let workloads: Vec<Value> = names
            .iter()
            .map(|name| with_workload(json!({ "name": name }))["workloads"][0].clone())
            .collect();
        let plan = plan(json!({ "workloads": workloads })).unwrap();
        assert!(
            plan.workloads
                .iter()
                .map(|workload| workload.index)
                .eq(0..names.len())
        );
        plan.workloads
            .into_iter()
            .map(|workload| workload.title)
            .collect()
    };
    assert_eq!(titles(&["a", "b"]), ["a", "b"]);
    assert_eq!(titles(&["a", "b", "a"]), ["a[0]", "b", "a[2]"]);
    assert_eq!(
        titles(&["", "", "a"]),
        ["workloads[0]", "workloads[1]", "a"]
    );
    assert_eq!(titles(&[""]), [""]);
}

#[test]
fn single_workload_uses_perfscale_defaults() {
    let fixed = "apiVersion: v1\nkind: Pod\nmetadata: {name: 'p-{{.replica}}', namespace: fixed}";
    for (load, variables) in [
        ("burst", json!({})),
        ("steady-state", json!({"namespace": "other"})),
    ] {
        let object = json!({"objectTemplate": fixed, "inputVars": variables});
        let file = json!({"type": load, "count": 2, "churn": 0, "timeout": "0s", "object": object});
        let planned = plan(file).unwrap();
        let workload = &planned.workloads[0];
        assert!(workload.namespaces(1).iter().eq(["fixed"]));
        assert_eq!(workload.workload.max_wait_ns, 300_000_000_000);
    }
}

#[test]
fn single_workload_namespace_must_be_dns_label_up_to_63_characters() {
    let in_namespace = |name: &str| {
        let text = POD.replace("{{.namespace}}", name);
        let object = json!({"objectTemplate": text, "inputVars": {"namespace": "mine"}});
        plan(json!({"count": 2, "object": object}))
    };
    let max_length_name = "a".repeat(63);
    let planned = in_namespace(&max_length_name).unwrap();
    assert!(
        planned.workloads[0]
            .namespaces(1)
            .iter()
            .eq([&max_length_name])
    );
    for name in ["Bad", &"a".repeat(64)] {
        let failure = in_namespace(name).unwrap_err();
        assert_eq!(failure.find_hint("key"), Some("object.objectTemplate"));
        assert!(failure.message.contains("at most 63"), "{failure:?}");
    }
}

/// `Run` in perfscale-load-generator's `steady-state.go` checks its timeout before the pause, not after it.
#[test]
fn last_churn_cycle_may_start_after_timeout() {
    let churn = |replaced| Churn {
        replaced,
        pause_ns: 30,
        duration_ns: 100,
    };
    assert_eq!(churn(1).next_pause_ns(1), Some(30));
    assert_eq!(churn(1).next_pause_ns(0), None);
    assert_eq!(churn(0).next_pause_ns(100), None);
}
