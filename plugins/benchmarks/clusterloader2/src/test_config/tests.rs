//! Loads complete test configs from files and plans them.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::dry_run;
use crate::measurements::{Selector, Task, controlled_pods, pod_startup, unsupported};
use crate::test_config::file_loader::Sources;
use crate::test_config::resolved::{StepWork, Test};
use crate::test_config::tuning_sets::Tuning;
use kperf_sdk::Failure;
use kperf_sdk::benchmark::cluster::Kind;
use serde_json::{Map, Value, json};

fn variables(value: Value) -> Map<String, Value> {
    value.as_object().cloned().unwrap()
}

/// Loads the test config under `examples/` with these variables.
fn example(overrides: Value) -> Test {
    let directory: PathBuf = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../../examples/workloads/clusterloader2")
        .canonicalize()
        .unwrap();
    let read = |path: &str| std::fs::read_to_string(path).map_err(|error| error.to_string());
    let sources = Sources::new(
        Arc::new(read),
        directory.to_str().unwrap(),
        1,
        variables(overrides),
    );
    Test::load(&sources, "config.yaml", "test-2wuaym").unwrap()
}

/// Loads a test config from text, with additional files.
fn load(config: &str, files: &[(&str, &str)]) -> Result<Test, Failure> {
    load_skipping(&[], config, files)
}

/// Like `load`, but skips the named steps.
fn load_skipping(steps: &[&str], config: &str, files: &[(&str, &str)]) -> Result<Test, Failure> {
    let mut all_files: Vec<(String, String)> =
        vec![("dir/config.yaml".to_owned(), config.to_owned())];
    all_files.extend(
        files
            .iter()
            .map(|(path, text)| ((*path).to_owned(), (*text).to_owned())),
    );
    let read = move |path: &str| {
        let found = all_files.iter().find(|(file_path, _)| file_path == path);
        found
            .map(|(_, text)| text.clone())
            .ok_or_else(|| "there is no such file".to_owned())
    };
    let mut sources = Sources::new(Arc::new(read), "dir", 1, variables(json!({"Nodes": 4})));
    sources.skipped_steps = steps.iter().map(|&name| name.to_owned()).collect();
    Test::load(&sources, "config.yaml", "test-2wuaym")
}

const CONFIG_MAP: (&str, &str) = (
    "dir/cm.yaml",
    "apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: {{.Name}}\n",
);

const CONFIG_MAP_IN_NAMESPACE_A: (&str, &str) = (
    "dir/in-a.yaml",
    "apiVersion: v1\nkind: ConfigMap\nmetadata: {namespace: a}\n",
);

#[test]
fn example_config_loads_as_in_clusterloader2() {
    let test = example(json!({"Nodes": 3}));
    assert_eq!(test.name, "test");
    assert_eq!(test.notes, Vec::<String>::new());
    assert_eq!(test.all_namespaces(), ["test-2wuaym-1"]);
    let names: Vec<&str> = test.steps.iter().map(|step| step.name.as_str()).collect();
    assert_eq!(
        names,
        [
            "[step: 01] Start measurements",
            "[step: 02] Create deployments",
            "[step: 03] Wait for pods to be running",
            "[step: 04] Gather measurements"
        ]
    );
    let StepWork::Measurements(calls) = &test.steps[0].work else {
        panic!("expected measurements in the first step");
    };
    let Task::PodStartup(pod_startup::Task::Start {
        selector,
        thresholds,
    }) = &calls[0].task
    else {
        panic!("{:?}", calls[0]);
    };
    assert_eq!(
        *selector,
        Selector {
            labels: "group = test-pod".to_owned(),
            ..Selector::default()
        }
    );
    assert_eq!(thresholds.default_ns, Some(20_000_000_000));
    let Task::ControlledPods(controlled_pods::Task::Start {
        kind,
        timeout_ns,
        tolerance,
        ..
    }) = &calls[1].task
    else {
        panic!("{:?}", calls[1]);
    };
    assert_eq!(*kind, Kind::new("apps/v1", "Deployment"));
    assert_eq!(*timeout_ns, 120_000_000_000);
    assert!(!tolerance.old_pods);

    let StepWork::Phases(phases) = &test.steps[1].work else {
        panic!("expected phases in the second step");
    };
    assert_eq!(phases[0].tuning, Tuning::Qps { qps: 1.0 });
    let template = &phases[0].bundle[0].0;
    assert_eq!(template.kinds(), [Kind::new("apps/v1", "Deployment")]);
    let deployment = &template
        .manifests("test-2wuaym-1", 0, &mut Vec::new())
        .unwrap()[0];
    assert_eq!(
        *deployment,
        json!({
            "apiVersion": "apps/v1",
            "kind": "Deployment",
            "metadata": {
                "name": "test-deployment-0",
                "namespace": "test-2wuaym-1",
                "labels": {"group": "test-deployment"},
            },
            "spec": {
                "replicas": 10,
                "selector": {"matchLabels": {"group": "test-pod", "name": "test-deployment-0"}},
                "template": {
                    "metadata": {"labels": {"group": "test-pod", "name": "test-deployment-0"}},
                    "spec": {
                        "tolerations": [
                            {"key": "kwok.x-k8s.io/node", "operator": "Exists", "effect": "NoSchedule"}
                        ],
                        "containers": [{
                            "name": "test-deployment-0",
                            "image": "registry.k8s.io/pause:3.10",
                            "resources": {"requests": {"cpu": "10m", "memory": "10M"}},
                            "securityContext": {
                                "runAsNonRoot": true,
                                "allowPrivilegeEscalation": false,
                                "capabilities": {"drop": ["ALL"]},
                                "seccompProfile": {"type": "RuntimeDefault"},
                            },
                        }],
                    },
                },
            },
        })
    );
}

#[test]
fn overrides_scale_the_example_config() {
    let test = example(json!({
        "Nodes": 3, "CL2_NAMESPACES": 2, "CL2_DEPLOYMENTS": 3, "CL2_REPLICAS": 7, "CL2_QPS": 0.5,
    }));
    let lines = dry_run::describe(&test, 1).unwrap();
    assert_eq!(
        lines,
        [
            "namespaces: 2 (test-2wuaym-1 to test-2wuaym-2)",
            "[step: 01] Start measurements: PodStartupLatency PodStartupLatency, \
             WaitForControlledPodsRunning WaitForControlledPodsRunning",
            "[step: 02] Create deployments: 6 actions; the last action starts 10s after the step begins",
            "[step: 02] Create deployments: create 3 Deployment in test-2wuaym-1",
            "[step: 02] Create deployments: create 3 Deployment in test-2wuaym-2",
            "[step: 03] Wait for pods to be running: WaitForControlledPodsRunning WaitForControlledPodsRunning",
            "[step: 04] Gather measurements: PodStartupLatency PodStartupLatency",
        ]
    );
    let StepWork::Phases(phases) = &test.steps[1].work else {
        panic!("expected phases in the second step");
    };
    let template = &phases[0].bundle[0].0;
    let deployment = &template.manifests("n", 2, &mut Vec::new()).unwrap()[0];
    assert_eq!(deployment["spec"]["replicas"], 7);
}

/// Covers every tuning set, nested modules, multi-document templates, and scaling up and down.
#[test]
fn plans_nested_modules_bundles_and_all_tuning_sets() {
    let config = r#"
{{$qps := MultiplyInt .Nodes 5}}
Name: big
automanagedNamespaces: 2
tuningSets:
- {name: a, qpsLoad: {qps: {{$qps}}}}
- {name: b, randomizedLoad: {averageQps: 10}}
- {name: c, steppedLoad: {burstSize: 2, stepDelay: 10s}}
- {name: d, timeLimitedLoad: {timeLimit: 1m}}
- {name: e, randomizedTimeLimitedLoad: {timeLimit: 1m}}
- {name: f, parallelismLimitedLoad: {parallelismLimit: 3}}
- {name: g, globalQPSLoad: {qps: 2, burst: 4}}
- {name: h, poissonLoad: {expectedActionsPerSecond: 3}, initialDelay: 5s}
steps:
- module:
    path: modules/outer.yaml
    params: {replicas: 4}
- phases:
  - namespaceList: [kept]
    replicasPerNamespace: 1
    tuningSet: d
    objectBundle: [{basename: cm, objectTemplatePath: ../shared/cm.yaml}]
- measurements:
  - method: Timer
    instances:
    - {identifier: T1, params: {action: start, label: x}}
    - {identifier: T2, params: {action: start, label: y}}
"#;
    let outer = "steps:\n- name: up\n  phases:\n{{range $set := StringSplit \"c,g\"}}\
                 \x20 - {namespaceRange: {min: 1, max: 2}, replicasPerNamespace: {{$.replicas}}, tuningSet: {{$set}}, \
                 objectBundle: [{basename: cm-{{$set}}, objectTemplatePath: ../shared/cm.yaml}]}\n{{end}}\
                 - module: {path: modules/inner.yaml}\n";
    let inner = "steps:\n- name: down\n  phases:\n\
                 \x20 - {namespaceRange: {min: 1, max: 1}, replicasPerNamespace: 1, tuningSet: f, \
                 objectBundle: [{basename: cm-c, objectTemplatePath: ../shared/cm.yaml}]}\n";
    let multi_document =
        "apiVersion: v1\nkind: ConfigMap\n---\napiVersion: v1\nkind: Secret\ntype: {{.NotThere}}\n";
    let test = load(
        config,
        &[
            ("dir/modules/outer.yaml", outer),
            ("dir/modules/inner.yaml", inner),
            ("shared/cm.yaml", multi_document),
        ],
    )
    .unwrap();
    assert_eq!(test.name, "big");
    assert_eq!(
        test.all_namespaces(),
        ["test-2wuaym-1", "test-2wuaym-2", "kept"]
    );
    let notes = test.notes.join("\n");
    assert!(notes.contains("tuningSets[7].initialDelay"), "{notes}");
    assert!(notes.contains(".NotThere has no value"), "{notes}");
    let lines = dry_run::describe(&test, 1).unwrap();
    let step_lines = |step: &str| -> Vec<&str> {
        lines
            .iter()
            .filter_map(|line| line.strip_prefix(&format!("[step: {step}")))
            .collect()
    };
    assert_eq!(
        step_lines("01] up: "),
        [
            // Eight actions in bursts of two, and eight at two per second after a burst of four.
            "16 actions; the last action starts 30s after the step begins",
            "create 8 ConfigMap in test-2wuaym-1",
            "create 8 ConfigMap in test-2wuaym-2",
            "create 8 Secret in test-2wuaym-1",
            "create 8 Secret in test-2wuaym-2",
        ]
    );
    assert_eq!(
        step_lines("02] down: "),
        [
            "3 actions; the last action starts 0s after the step begins; phases with a parallelismLimitedLoad have no rate limit",
            "delete 3 ConfigMap in test-2wuaym-1",
            "delete 3 Secret in test-2wuaym-1",
        ]
    );
    assert_eq!(step_lines("04]"), [": Timer T1, Timer T2"]);
}

#[test]
fn rejects_invalid_configs_at_load_time() {
    let step = |step: &str| {
        format!("name: t\ntuningSets: [{{name: q, qpsLoad: {{qps: 1}}}}]\nsteps:\n- {step}")
    };
    let measurement = |call: &str| step(&format!("{{name: probe, measurements: [{call}]}}"));
    let phase = |phase: &str| step(&format!("{{name: make, phases: [{phase}]}}"));
    for (config, fragments) in [
        (
            measurement("{method: Timer, identifier: x, params: {action: pause}}"),
            &["unknown action `pause` for Timer"][..],
        ),
        (
            measurement("{method: PodStartupLatency, identifier: x, params: {action: gather}}"),
            &["PodStartupLatency with identifier `x` has not been started"],
        ),
        (
            measurement(
                "{method: WaitForControlledPodsRunning, identifier: x, params: {action: start, apiVersion: v1}}",
            ),
            &["kind"],
        ),
        (
            measurement("{method: Sleep, identifier: x, params: {duration: 5}}"),
            &["params.duration", "1m30s"],
        ),
        (
            measurement("{method: Sleep}"),
            &["exactly one of identifier and instances"],
        ),
        (
            phase("{replicasPerNamespace: 1, tuningSet: z, objectBundle: []}"),
            &["[step: 01] make", "unknown tuning set `z`", "q"],
        ),
        (
            phase(
                "{replicasPerNamespace: 1, tuningSet: q, objectBundle: [{basename: a, objectTemplatePath: none.yaml}]}",
            ),
            &["dir/none.yaml", "no such file"],
        ),
        (
            phase("{namespaceRange: {min: 3, max: 1}, tuningSet: q}"),
            &["min (3) must not exceed max (1)"],
        ),
        (
            phase("{namespaceRange: {min: 1, max: 1}, namespaceList: [a], tuningSet: q}"),
            &["mutually exclusive"],
        ),
        (
            step("{name: none}"),
            &["steps[0] (none)", "exactly one of phases"],
        ),
        (step("{module: {path: config.yaml}}"), &["config.yaml"]),
        (
            "name: t\ntuningSets: [{name: q}]".to_owned(),
            &["tuningSets[0]", "exactly one of these keys"],
        ),
        (
            "name: t\ntuningSets: [{name: q, qpsLoad: {}}]".to_owned(),
            &["tuningSets[0].qpsLoad.qps"],
        ),
        (
            "name: t\nnamespace: {number: -1}".to_owned(),
            &["non-negative integer"],
        ),
        (
            measurement("{method: WaitForFinishedJobs, identifier: x, params: {action: gather}}"),
            &["WaitForFinishedJobs with identifier `x` has not been started"],
        ),
        ("name: {{.Nodes | NoSuch}}".to_owned(), &["config.yaml:1:"]),
        ("name: t".to_owned(), &["steps"]),
        (
            measurement("{method: WaitForRunningPod, identifier: x}"),
            &[
                "(probe)",
                "unknown ClusterLoader2 measurement method WaitForRunningPod",
            ],
        ),
        (
            phase(
                "{namespaceList: [a, b], replicasPerNamespace: 1, tuningSet: q, \
                 objectBundle: [{basename: a, objectTemplatePath: in-a.yaml}]}",
            ),
            &["sets namespace a, but its phase creates it in b"],
        ),
    ] {
        let failure = load(&config, &[CONFIG_MAP, CONFIG_MAP_IN_NAMESPACE_A]).unwrap_err();
        assert_eq!(failure.code, "invalid-config", "{config}");
        for fragment in fragments {
            assert!(
                failure.message.contains(fragment),
                "{config}: {}",
                failure.message
            );
        }
    }
}

#[test]
fn unknown_keys_are_found() {
    let test = load(
        "name: t\nspeed: 3\ntuningSets: [{name: q, qpsLoad: {qps: 1, burst: 5}}]\nsteps:\n\
         - measurements: [{method: Sleep, identifier: s, params: {duration: 1s, unit: x}}]\n",
        &[],
    )
    .unwrap();
    assert_eq!(
        test.ignored_input,
        [
            "unknown key speed",
            "unknown key steps[0].measurements[0].params.unit",
            "unknown key tuningSets[0].qpsLoad.burst",
        ]
    );
}

#[test]
fn rejects_unsupported_measurements_that_affect_the_result() {
    for (method, params, expected) in [
        ("CPUProfile", "", [false, false]),
        ("KubeStateMetricsLatency", "threshold: 5", [false, false]),
        ("NodeHealthTracker", "", [true, true]),
        ("RestartApiserver", "", [true, true]),
        ("NetworkPolicySoakMeasurement", "", [true, true]),
        ("PodPeriodicCommand", "failOnTimeout: false", [false, false]),
        ("PodPeriodicCommand", "failOnTimeout: true", [true, true]),
        ("DnsPropagation", "threshold: 0s", [false, false]),
        ("DnsPropagation", "threshold: 1s", [false, true]),
        ("CiliumEndpointPropagationDelay", "", [false, false]),
        (
            "CiliumEndpointPropagationDelay",
            "enableViolations: true",
            [false, true],
        ),
    ] {
        let config = format!(
            "steps: [measurements: [{{method: {method}, identifier: x, params: {{{params}}} }}]]"
        );
        let test = load(&config, &[]).unwrap();
        let is_rejected =
            |has_prometheus| unsupported::check(&test, || Ok(has_prometheus)).is_err();
        assert_eq!([false, true].map(is_rejected), expected, "{config}");
    }
}

/// Values that the stock `load` test computes for a small cluster.
#[test]
fn accepts_zero_namespaces_and_zero_time_limit() {
    let test = load(
        "name: t\nnamespace: {number: 0}\n\
         tuningSets: [{name: q, RandomizedTimeLimitedLoad: {timeLimit: 0s}}]\nsteps:\n\
         - phases: [{namespaceRange: {min: 1, max: 1}, replicasPerNamespace: 3, tuningSet: q, \
         objectBundle: [{basename: c, objectTemplatePath: cm.yaml}]}]\n",
        &[CONFIG_MAP],
    )
    .unwrap();
    assert_eq!(test.namespaces, 1);
    let lines = dry_run::describe(&test, 1).unwrap();
    let line = "[step: 01]: 3 actions; the last action starts 0s after the step begins";
    assert!(lines.iter().any(|actual| actual == line), "{lines:?}");
    let note = "timeLimit is 0, so all actions start immediately";
    assert!(test.notes[0].contains(note), "{:?}", test.notes);
}

#[test]
fn namespace_number_above_one_overrides_automanaged_namespaces() {
    let namespaces = |keys: &str| {
        let steps =
            "steps: [{measurements: [{method: Sleep, identifier: s, params: {duration: 1s}}]}]";
        let test = load(&format!("name: t\n{keys}\n{steps}\n"), &[]);
        test.unwrap().namespaces
    };
    assert_eq!(namespaces("automanagedNamespaces: 5"), 5);
    assert_eq!(
        namespaces("automanagedNamespaces: 5\nnamespace: {number: 1}"),
        5
    );
    assert_eq!(
        namespaces("automanagedNamespaces: 5\nnamespace: {number: 3}"),
        3
    );
    assert_eq!(namespaces("automanagedNamespaces: 0"), 1);
}

#[test]
fn skip_steps_removes_steps_by_name() {
    let sleep = "measurements: [{method: Sleep, identifier: s, params: {duration: 1s}}]";
    let network = "measurements: [{method: NetworkPolicySoakMeasurement, identifier: n, params: {action: start}}]";
    let config = format!(
        "name: t\nsteps:\n- {{name: send, {network}}}\n- {{name: wait, {sleep}}}\n- module: {{path: more.yaml}}\n"
    );
    let module = format!("steps:\n- {{name: send, {network}}}\n- {{name: rest, {sleep}}}\n");
    let files = [("dir/more.yaml", &*module)];
    let test = load_skipping(&["send", "sned"], &config, &files).unwrap();
    let names: Vec<&str> = test.steps.iter().map(|step| step.name.as_str()).collect();
    assert_eq!(names, ["[step: 01] wait", "[step: 02] rest"]);
    assert_eq!(test.ignored_input, ["skipSteps: step `sned` not found"]);
    assert!(unsupported::check(&test, || Ok(false)).is_ok());
}

/// In ClusterLoader2's JUnit report, an entry with `instances` has an empty identifier.
#[test]
fn measurement_case_names_match_clusterloader2_junit_report() {
    let test = load(
        "name: t\nsteps:\n- measurements:\n  \
         - {method: Timer, identifier: one, params: {action: start, label: a}}\n  \
         - {method: Timer, params: {action: start, label: b}, instances: [{identifier: two}, {identifier: three}]}\n",
        &[],
    )
    .unwrap();
    let calls = test.calls().map(|call| (&*call.entry, &*call.identifier));
    let expected = [
        ("[00] - one", "one"),
        ("[01] - ", "two"),
        ("[01] - ", "three"),
    ];
    assert!(calls.eq(expected));
}

#[test]
fn numeric_module_params_are_floats_in_templates() {
    let module = |condition: &str| {
        format!(
            "steps:\n{{{{if {condition}}}}}- name: {{{{.round}}}}\n  measurements: [{{method: Sleep, identifier: s, params: {{duration: 1s}}}}]\n{{{{end}}}}"
        )
    };
    let config = "name: t\nsteps:\n- module: {path: m.yaml, params: {round: 3}}\n";
    let test = load(config, &[("dir/m.yaml", &module("ne .round 0.0"))]).unwrap();
    assert_eq!(test.steps[0].name, "[step: 01] 3");
    let error = load(config, &[("dir/m.yaml", &module("ne .round 0"))]).unwrap_err();
    assert!(
        error.message.contains("incompatible types"),
        "{}",
        error.message
    );
}

#[test]
fn empty_namespace_list_yields_no_actions_and_last_duplicate_tuning_set_wins() {
    let phase = |namespaces: &str| {
        format!(
            "- phases: [{{namespaceList: {namespaces}, replicasPerNamespace: 2, tuningSet: q, \
             objectBundle: [{{basename: c, objectTemplatePath: in-a.yaml}}]}}]\n"
        )
    };
    let tuning = "tuningSets: [{name: q, qpsLoad: {qps: 50}}, {name: q, qpsLoad: {qps: 1}}]";
    let config = format!("name: t\n{tuning}\nsteps:\n{}{}", phase("[]"), phase("[a]"));
    let lines =
        dry_run::describe(&load(&config, &[CONFIG_MAP_IN_NAMESPACE_A]).unwrap(), 1).unwrap();
    assert_eq!(
        lines[1],
        "[step: 01]: 0 actions; the last action starts 0s after the step begins"
    );
    assert_eq!(
        lines[2],
        "[step: 02]: 2 actions; the last action starts 1s after the step begins"
    );
}
