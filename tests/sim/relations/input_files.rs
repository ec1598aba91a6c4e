//! Writes one test in the input format of each kind of run. The measured work creates Gadgets named `measured-…`.

use std::{fs, ops::RangeInclusive};

use kperf_tests::{
    Kperf,
    gadget_operator::{credentials, gadget},
    plugin_build::{build, scripted},
    repo_root,
};
use serde_json::{Value, json};

use super::scenario::{Event, Kind, Requests, Scenario};

pub(super) const MEASURED_PREFIX: &str = "measured-";
/// The last object of the set-up. The test decides when it becomes ready, and when it is deleted.
pub(super) const GATE: &str = "gate";
/// The ConfigMaps that [`Requests::CreatesAndChanges`] modifies and deletes.
pub(super) const MODIFIED: &str = "ns-0/cm-0";
pub(super) const DELETED: &str = "ns-0/cm-1";
pub(super) const GENERATOR_PATHS: [&str; 2] = [
    "/api/v1/nodes/node-0",
    "/api/v1/namespaces/ns-0/configmaps/cm-2",
];
pub(super) const GRANTS: &str =
    "--grant=*:gadgets.example.com --grant=patch,delete:configmaps@ns-0";

const RATE: u64 = 8;
const SECONDS: u64 = 2;
/// A shorter step of a search would be extended, to have enough samples for a median.
const STEP_SECONDS: u64 = 3;
const ENDLESS_SECONDS: u64 = 600;
const INCIDENT_RATE: u64 = 2;
/// The minimum length of an incident's period.
const PERIOD_SECONDS: u64 = 8;

/// The number of measured requests in a complete run.
pub(super) fn planned_requests(kind: Kind) -> RangeInclusive<u64> {
    let per_period = INCIDENT_RATE * PERIOD_SECONDS;
    match kind {
        // The load runs in three periods. The disruption ends with its period, even if it has started late.
        Kind::Incident | Kind::IncidentWithRunners => 3 * per_period + 1..=4 * per_period,
        Kind::Search => RATE * STEP_SECONDS..=RATE * STEP_SECONDS,
        _ => RATE * SECONDS..=RATE * SECONDS,
    }
}

/// Writes the input files, and returns the arguments without the target, the outputs and the grants.
pub(super) fn write(kperf: &Kperf, scenario: &Scenario) -> Vec<String> {
    let seconds = seconds(scenario);
    let total = RATE * seconds;
    let mut file = match scenario.kind {
        Kind::Profile | Kind::LocalRunners | Kind::Experiment | Kind::Search => {
            profile(scenario, RATE)
        }
        // Each runner of a group file sends the whole load.
        Kind::RunnerGroup => profile(scenario, RATE / 2),
        Kind::Loads => {
            let mut loads = vec![
                spec(scenario, "first", RATE / 2),
                spec(scenario, "second", RATE / 2),
            ];
            loads.extend(failing_load(scenario));
            json!({"version": 1, "loads": loads})
        }
        Kind::Incident | Kind::IncidentWithRunners => incident(scenario),
        Kind::Operator => json!({
            "operator": "gadgets", "count": total, "rate": RATE,
            "manifest": measured_gadget("$index"), "ready": {"field": "/status/phase"},
        }),
        Kind::OperatorFlow => json!({
            "operator": "gadgets", "duration": seconds, "rate": RATE, "lifetime": "100ms",
            "manifest": measured_gadget("$index"), "ready": {"field": "/status/phase"},
        }),
        Kind::KubeBurner => kube_burner(kperf, scenario, total),
        Kind::ClusterLoader2 => clusterloader2(kperf, total),
        Kind::Perfscale => perfscale(kperf, total),
        Kind::Bench => {
            json!({"configmapAmount": 1, "size": 1, "runners": 1, "rate": RATE, "total": total})
        }
        Kind::ThirdPartyBenchmark => json!({
            "steadyLoad": spec(scenario, "load", RATE), "trap": scenario.has(Event::FailedPlugin),
        }),
    };
    if scenario.has_pending_threshold() {
        add_own_threshold(scenario.kind, &mut file);
    }
    if scenario.has_setup {
        file["setup"] = setup(scenario);
    }
    if scenario.has_warm_up {
        file["warmUp"] = json!(1);
    }
    if scenario.kind == Kind::RunnerGroup {
        file = json!({"count": 2, "loadProfile": file});
    }
    kperf.write("test.yaml", &file.to_string());
    if scenario.requests == Requests::ThirdPartyGenerator || scenario.has(Event::FailedPlugin) {
        fs::copy(scripted("generator"), kperf.path("generator.wasm")).unwrap();
    }
    let command = match scenario.kind {
        Kind::LocalRunners | Kind::IncidentWithRunners => "run test.yaml --local --runners=2",
        Kind::RunnerGroup => "rg run --local --runnergroup=test.yaml",
        Kind::Experiment => "run test.yaml --vary=conns=1 --results-dir=results",
        Kind::Search => &format!("search test.yaml --from={RATE} --to={RATE} --step={seconds}s"),
        Kind::Bench => "bench list_configmaps --config=test.yaml",
        Kind::ThirdPartyBenchmark => {
            let plugin = build(&repo_root().join("tests/fixture-plugins"), "steady_load");
            fs::copy(plugin, kperf.path("benchmark.wasm")).unwrap();
            "run test.yaml --plugin=./benchmark.wasm"
        }
        _ => "run test.yaml",
    };
    let thresholds = scenario.thresholds.iter();
    command
        .split(' ')
        .map(str::to_owned)
        .chain(thresholds.map(|threshold| format!("--threshold={threshold}")))
        .collect()
}

fn add_own_threshold(kind: Kind, file: &mut Value) {
    match kind {
        Kind::KubeBurner => {
            let threshold = json!({"conditionType": "Ready", "metric": "P99", "threshold": "1h"});
            file["global"] =
                json!({"measurements": [{"name": "podLatency", "thresholds": [threshold]}]});
        }
        Kind::ClusterLoader2 => {
            let step = |action| json!({"name": action, "measurements": [{"method": "PodStartupLatency", "identifier": "pods", "params": {"action": action}}]});
            file["steps"] = json!([step("start"), file["steps"][0], step("gather")]);
        }
        _ => file["loads"][0]["thresholds"] = json!(["response p99 < 1h"]),
    }
}

fn seconds(scenario: &Scenario) -> u64 {
    // The timeout of a search never ends its first step.
    let outlasts_timeout = scenario.kind == Kind::Search && scenario.has(Event::Timeout);
    if scenario.is_endless() && !outlasts_timeout {
        ENDLESS_SECONDS
    } else if scenario.kind == Kind::Search {
        STEP_SECONDS
    } else {
        SECONDS
    }
}

fn measured_gadget(suffix: &str) -> Value {
    gadget(&format!("{MEASURED_PREFIX}{suffix}"), "no")
}

/// The set-up creates Gadgets too, so a report that includes the set-up has too many of them.
fn setup(scenario: &Scenario) -> Value {
    let timeout = if scenario.has(Event::FailedSetup) {
        "1s"
    } else {
        "5m"
    };
    json!([
        {"manifest": credentials("$namespace")},
        {"manifest": gadget("setup-$index", "no"), "count": 3},
        {"manifest": gadget(GATE, "no"), "ready": {"field": "/status/phase"}, "timeout": timeout},
    ])
}

fn requests(scenario: &Scenario) -> Value {
    let create = |suffix| {
        let mut manifest = measured_gadget(suffix);
        manifest["metadata"]["namespace"] = json!("$namespace");
        json!({"verb": "create", "manifest": manifest})
    };
    let config_map = |name: &str| {
        let (namespace, name) = name.split_once('/').unwrap();
        format!("/api/v1/namespaces/{namespace}/configmaps/{name}")
    };
    match scenario.requests {
        Requests::Creates => json!([{"request": create("$unique")}]),
        Requests::CreatesAndFailures => json!([
            {"shares": 3, "request": create("$unique")},
            {"shares": 1, "request": create("INVALID")},
        ]),
        Requests::ThirdPartyGenerator => {
            let requests = GENERATOR_PATHS.map(|path| json!({"path": path}));
            json!([{"shares": 1, "plugin": "./generator.wasm", "config": {"requests": requests}}])
        }
        Requests::CreatesAndChanges => json!([{"name": "changes", "steps": [
            create("$unique"),
            {"method": "PATCH", "path": config_map(MODIFIED), "body": {"data": {"changed": "yes"}}},
            {"method": "DELETE", "path": config_map(DELETED), "expect": [200, 404]},
        ]}]),
    }
}

fn spec(scenario: &Scenario, name: &str, rate: u64) -> Value {
    json!({"name": name, "rate": rate, "duration": seconds(scenario), "conns": 2, "client": 8,
 "requests": requests(scenario)})
}

fn failing_load(scenario: &Scenario) -> Option<Value> {
    let generator = json!({"shares": 1, "plugin": "./generator.wasm", "config": {"requests": [{}], "fail": true}});
    let load = json!({"name": "failing", "rate": 2, "duration": 2, "conns": 2, "client": 2, "contentType": "json", "requests": [generator]});
    scenario.has(Event::FailedPlugin).then_some(load)
}

fn profile(scenario: &Scenario, rate: u64) -> Value {
    let mut specs = vec![spec(scenario, "load", rate)];
    specs.extend(failing_load(scenario));
    if scenario.kind == Kind::Search {
        // A search has exactly one spec.
        specs.drain(..specs.len() - 1);
    }
    json!({"version": 1, "specs": specs})
}

fn incident(scenario: &Scenario) -> Value {
    let load = |name| json!({"name": name, "rate": INCIDENT_RATE, "requests": requests(scenario)});
    let mut disruption = load("disruption");
    if let Some(failing) = failing_load(scenario) {
        disruption["requests"] = failing["requests"].clone();
    }
    let during = seconds(scenario).max(PERIOD_SECONDS);
    json!({
        "incident": "gadgets", "periods": {"before": PERIOD_SECONDS, "during": during, "after": PERIOD_SECONDS},
        "loads": [load("load")], "disruptions": [disruption],
    })
}

fn kube_burner(kperf: &Kperf, scenario: &Scenario, total: u64) -> Value {
    kperf.write(
        "gadget.yaml",
        &measured_gadget("{{.Iteration}}").to_string(),
    );
    let mut jobs = vec![json!({
        "name": "create", "namespace": "burner", "namespacedIterations": false, "jobIterations": total,
        "qps": RATE, "burst": 1, "preLoadImages": false, "waitWhenFinished": false,
        "objects": [{"objectTemplate": "gadget.yaml", "replicas": 1}],
    })];
    if scenario.requests == Requests::CreatesAndChanges {
        kperf.write("patch.json", r#"{"data": {"changed": "yes"}}"#);
        jobs.push(json!({
            "name": "patch", "jobType": "patch", "jobIterations": 1, "qps": RATE, "burst": 1,
            "objects": [{
                "kind": "ConfigMap", "labelSelector": {"change": "modify"},
                "objectTemplate": "patch.json", "patchType": "application/merge-patch+json",
            }],
        }));
        jobs.push(json!({
            "name": "delete", "jobType": "delete", "qps": RATE, "burst": 1,
            "objects": [{"kind": "ConfigMap", "labelSelector": {"change": "delete"}}],
        }));
    }
    json!({"jobs": jobs})
}

fn clusterloader2(kperf: &Kperf, total: u64) -> Value {
    kperf.write("gadget.yaml", &gadget("{{.Name}}", "no").to_string());
    let basename = MEASURED_PREFIX.trim_end_matches('-');
    json!({
        "name": "gadgets", "namespace": {"number": 1}, "tuningSets": [{"name": "steady", "qpsLoad": {"qps": RATE}}],
        "steps": [{"name": "create", "phases": [{
            "namespaceRange": {"min": 1, "max": 1}, "replicasPerNamespace": total, "tuningSet": "steady",
            "objectBundle": [{"basename": basename, "objectTemplatePath": "gadget.yaml"}],
        }]}],
    })
}

fn perfscale(kperf: &Kperf, total: u64) -> Value {
    let mut template = measured_gadget("{{.replica}}");
    template["metadata"]["namespace"] = json!("{{.namespace}}");
    kperf.write("gadget.yaml", &template.to_string());
    json!({"workloads": [{
        "name": "create", "iterationCount": 1, "qps": RATE, "burst": 1,
        "objects": [{"templateFile": "gadget.yaml", "replicas": total, "inputVars": {"namespace": "perfscale"}}],
    }]})
}
