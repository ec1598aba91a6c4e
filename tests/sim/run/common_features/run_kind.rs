//! Runs the same test as each kind of run.

use std::{collections::BTreeSet, fs, path::Path};

use kperf_control_plane::Client;
use kperf_tests::{
    Kperf, ProcessOutput, kperf, metrics_endpoint::MetricsEndpoint, plugin_build, repo_root,
};
use serde_json::{Value, json};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Load,
    ConcurrentLoads,
    DistributedLoad,
    RunnerGroup,
    Search,
    Incident,
    DistributedIncident,
    Operator,
    ThirdPartyBenchmark,
}

impl Kind {
    pub(super) fn latency_metric(self) -> &'static str {
        if self == Self::Operator {
            "create_to_ready"
        } else {
            "response"
        }
    }
}

pub(super) struct Test {
    pub(super) kind: Kind,
    pub(super) kperf: Kperf,
    /// The common keys.
    pub(super) file: Value,
    /// An operator file takes only the rate.
    pub(super) load: Value,
    pub(super) seconds: u64,
    pub(super) flags: Vec<&'static str>,
    pub(super) endpoint: MetricsEndpoint,
    pub(super) faults: Vec<&'static str>,
}

impl Test {
    pub(super) fn new(kind: Kind) -> Self {
        Self {
            kind,
            kperf: kperf!(),
            file: json!({"thresholds": []}),
            load: json!({"name": "reads", "rate": 10, "requests": [{"request": {"path": "/api/v1/nodes/node-1", "query": {"id": "$random(1000000000)"}}}]}),
            seconds: 4,
            flags: vec!["--seed=4711"],
            endpoint: MetricsEndpoint::planted(0.5, 64 << 20),
            faults: vec!["latency=20ms"],
        }
    }

    pub(super) fn add_threshold(&mut self, threshold: Value) {
        self.file["thresholds"]
            .as_array_mut()
            .unwrap()
            .push(threshold);
    }

    fn to_file(&self) -> Value {
        let mut spec = self.load.clone();
        spec["duration"] = json!(self.seconds);
        let mut other = json!({"name": "other", "rate": 2, "requests": [{"request": {"path": "/api/v1/namespaces/default"}}]});
        let mut file = match self.kind {
            Kind::Load | Kind::DistributedLoad | Kind::RunnerGroup | Kind::Search => {
                json!({"version": 1, "specs": [spec]})
            }
            Kind::ConcurrentLoads => {
                other["duration"] = json!(self.seconds);
                json!({"version": 1, "loads": [other, spec]})
            }
            Kind::Incident | Kind::DistributedIncident => json!({
                "incident": "test", "periods": {"before": 8, "during": self.seconds.max(8), "after": 8},
                "loads": [self.load], "disruptions": [other],
            }),
            Kind::Operator => json!({
                "operator": "test", "count": 10 * self.seconds, "rate": self.load["rate"], "ready": {"condition": "Ready"},
                "manifest": {
                    "apiVersion": "v1", "kind": "Pod", "metadata": {"name": "pod-$index", "labels": {"id": "$random(1000000000)"}},
                    "spec": {"containers": [{"name": "pause", "image": "pause:1"}]},
                },
            }),
            Kind::ThirdPartyBenchmark => {
                json!({"steadyLoad": spec, "grants": ["get:nodes", "get:namespaces"]})
            }
        };
        file.as_object_mut()
            .unwrap()
            .extend(self.file.as_object().unwrap().clone());
        if self.kind == Kind::RunnerGroup {
            json!({"count": 2, "loadProfile": file})
        } else {
            file
        }
    }

    fn command(&self) -> String {
        match self.kind {
            Kind::DistributedLoad | Kind::DistributedIncident => {
                "run test.yaml --runners 2 --local".to_owned()
            }
            Kind::RunnerGroup => "rg run --runnergroup test.yaml --local".to_owned(),
            Kind::Search => format!(
                "search test.yaml --from 1 --to 1 --step {} --timeout {}",
                self.seconds,
                20 * self.seconds
            ),
            Kind::ThirdPartyBenchmark => {
                let plugin =
                    plugin_build::build(&repo_root().join("tests/fixture-plugins"), "steady_load");
                fs::copy(plugin, self.kperf.path("steady.wasm")).unwrap();
                "run test.yaml --plugin ./steady.wasm".to_owned()
            }
            _ => "run test.yaml".to_owned(),
        }
    }

    pub(super) fn run(self) -> Outcome {
        let (kperf, command) = (&self.kperf, self.command());
        kperf.write("test.yaml", &self.to_file().to_string());
        let faults = self.faults.join(",");
        let server = kperf.start_sim(&[
            "--objects=nodes=3,pods=0,configmaps=0",
            "--audit-log=audit.log",
            "--faults",
            &faults,
        ]);
        let mut arguments: Vec<&str> = command.split(' ').collect();
        arguments.extend([
            "--kubeconfig",
            server.kubeconfig(),
            "--output=json=report.json",
        ]);
        arguments.extend(&self.flags);
        let output = kperf.run(&arguments);
        let client = Client::from_kubeconfig(Path::new(server.kubeconfig())).unwrap();
        let remaining = client
            .get("/api/v1/configmaps?labelSelector=kperf-host.io/run")
            .unwrap()
            .json();
        let read = |name| fs::read_to_string(kperf.path(name)).unwrap_or_default();
        Outcome {
            kind: self.kind,
            output,
            report: serde_json::from_str(&read("report.json")).unwrap_or_default(),
            audit_log: read("audit.log")
                .lines()
                .flat_map(serde_json::from_str)
                .collect(),
            remaining_config_maps: remaining["items"].as_array().unwrap().len(),
        }
    }
}

pub(super) struct Outcome {
    pub(super) kind: Kind,
    pub(super) output: ProcessOutput,
    pub(super) report: Value,
    pub(super) audit_log: Vec<Value>,
    pub(super) remaining_config_maps: usize,
}

impl Outcome {
    pub(super) fn requests(&self, verb: &str, resource: &str) -> Vec<&Value> {
        self.audit_log
            .iter()
            .filter(|event| event["verb"] == verb && event["objectRef"]["resource"] == resource)
            .collect()
    }

    /// The rate at which the server received the load. The rate of a group file is that of each runner.
    pub(super) fn audited_rate(&self) -> f64 {
        let requests = self.requests("get", "nodes").len() as f64;
        match self.kind {
            Kind::Operator => {
                let creates = self.requests("create", "pods");
                let time = |event: &Value| {
                    humantime::parse_rfc3339(event["requestReceivedTimestamp"].as_str().unwrap())
                        .unwrap()
                };
                let period = time(creates[creates.len() - 1])
                    .duration_since(time(creates[0]))
                    .unwrap();
                // A busy machine can only lower this rate.
                (creates.len() as f64 / period.as_secs_f64()).max(10.0)
            }
            Kind::Incident | Kind::DistributedIncident => requests / 24.0,
            Kind::RunnerGroup => requests / 2.0 / 4.0,
            _ => requests / 4.0,
        }
    }

    pub(super) fn random_values(&self) -> BTreeSet<String> {
        let uris = self
            .requests("get", "nodes")
            .into_iter()
            .map(|event| &event["requestURI"]);
        let labels = self
            .requests("create", "pods")
            .into_iter()
            .map(|event| &event["requestObject"]["metadata"]["labels"]["id"]);
        uris.chain(labels).map(Value::to_string).collect()
    }

    pub(super) fn peak_memory(&self, component: &str) -> Option<f64> {
        let labels = json!({"component": component, "statistic": "max"});
        let mut metrics = self.report["metrics"].as_array()?.iter();
        metrics.find(|metric| metric["name"] == "component_memory" && metric["labels"] == labels)?["value"].as_f64()
    }

    pub(super) fn thresholds(&self, text: &'static str) -> impl Iterator<Item = &Value> {
        let thresholds = self.report["thresholds"].as_array().into_iter().flatten();
        thresholds.filter(move |threshold| threshold["expression"].as_str().unwrap().contains(text))
    }

    /// The thresholds of a search step and of an incident's load are reported in findings.
    pub(super) fn has_failed(&self, text: &'static str) -> bool {
        self.thresholds(text)
            .any(|threshold| threshold["passed"] == false && threshold["measured"].is_number())
            || self.report["findings"]
                .to_string()
                .contains(&format!("{text}` failed"))
    }

    pub(super) fn is_rejected(&self, name: &str) -> bool {
        self.output.code == Some(2)
            && self.output.stderr.contains(name)
            && self.audit_log.iter().all(|event| event["verb"] != "create")
    }
}
