//! Runs one test against its own simulator and endpoints, and collects the evidence.

use std::{collections::BTreeMap, fs, path::Path};

use kperf_tests::{
    ChildProcess, Kperf, eventually,
    fault_injection::TcpProxy,
    kperf,
    metrics_endpoint::{MetricsEndpoint, Request, planted_metrics},
    plugin_build::build,
    repo_root,
};
use serde::Deserialize;
use serde_json::{Value, json};

use super::evidence::Evidence;
use crate::relations::cluster::Cluster;

/// The name in the certificate of the HTTPS endpoint.
const SERVER_NAME: &str = "localhost";

/// `kinds.yaml` explains the fields.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Test {
    command: String,
    flags: BTreeMap<String, Value>,
    files: BTreeMap<String, Value>,
    plugins: Vec<String>,
    env: BTreeMap<String, String>,
    faults: String,
    runs: Option<usize>,
    until: Option<String>,
}

struct Trial {
    kperf: Kperf,
    cluster: Cluster,
    /// Counts the connections to the simulator.
    proxy: TcpProxy,
    http: MetricsEndpoint,
    https: MetricsEndpoint,
    evidence: Evidence,
    seen_requests: usize,
    seen_connections: usize,
    seen_scrapes: [usize; 2],
}

/// Interrupts the run as soon as the evidence `is_sufficient`.
pub(super) fn run(test: &Value, is_sufficient: impl Fn(&Evidence) -> bool) -> Evidence {
    let mut trial = Trial::start();
    let test: Test = serde_json::from_str(&trial.substitute(&test.to_string())).unwrap();
    trial.prepare(&test);
    for _ in 0..test.runs.unwrap_or(1) {
        trial.execute(&test, &is_sufficient);
    }
    add_files(trial.kperf.dir(), "", &test, &mut trial.evidence);
    trial.evidence
}

impl Test {
    fn arguments(&self) -> Vec<String> {
        let mut arguments: Vec<_> = self.command.split(' ').map(str::to_owned).collect();
        for (flag, values) in &self.flags {
            let values = values
                .as_array()
                .map_or(std::slice::from_ref(values), Vec::as_slice);
            arguments.extend(values.iter().map(|value| match value {
                Value::Bool(true) => flag.clone(),
                _ => format!("{flag}={}", to_text(value)),
            }));
        }
        arguments
    }
}

fn to_text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// The endpoints are both a component and a Prometheus server.
fn respond(request: &Request) -> String {
    if request.path.contains("/api/v1/query") {
        let result = json!([{"metric": {}, "value": [1, "1"]}]);
        return json!({"status": "success", "data": {"resultType": "vector", "result": result}})
            .to_string();
    }
    let reconciles = 100 * request.index;
    let controller = format!(
        "# TYPE controller_runtime_reconcile_total counter\n\
         controller_runtime_reconcile_total{{controller=\"a\",result=\"success\"}} {reconciles}\n\
         controller_runtime_reconcile_total{{controller=\"idle\",result=\"success\"}} 0\n"
    );
    planted_metrics(request, 0.5, 100_000_000) + &controller
}

impl Trial {
    fn start() -> Self {
        let kperf = kperf!();
        let cluster = Cluster::start(&kperf);
        let (https, certificate) = MetricsEndpoint::start_tls(SERVER_NAME, respond);
        kperf.write("endpoint-ca.pem", &certificate);
        kperf.write("ca.pem", cluster.sim.ca_pem());
        kperf.write("client.pem", cluster.sim.client_cert_pem());
        kperf.write("client-key.pem", cluster.sim.client_key_pem());
        Self {
            proxy: TcpProxy::start(vec![cluster.sim.address().port()]).unwrap(),
            http: MetricsEndpoint::start(respond),
            https,
            kperf,
            cluster,
            evidence: Evidence::default(),
            seen_requests: 0,
            seen_connections: 0,
            seen_scrapes: [0; 2],
        }
    }

    fn substitute(&self, text: &str) -> String {
        let ports = [
            ("SERVER_PORT", self.proxy.port()),
            ("HTTP_PORT", self.http.port()),
            ("HTTPS_PORT", self.https.port()),
        ];
        let text = text.replace("SERVER_TOKEN", self.cluster.sim.token());
        ports.iter().fold(text, |text, (name, port)| {
            text.replace(name, &port.to_string())
        })
    }

    fn prepare(&self, test: &Test) {
        for (name, content) in &test.files {
            self.kperf.write(name, &to_text(content));
        }
        for name in &test.plugins {
            let plugin = build(&repo_root().join("tests/fixture-plugins"), name);
            fs::copy(plugin, self.kperf.path(&format!("{name}.wasm"))).unwrap();
        }
        self.cluster.sim.faults().set(test.faults.parse().unwrap());
    }

    fn execute(&mut self, test: &Test, is_sufficient: &impl Fn(&Evidence) -> bool) {
        let mut command = self.kperf.command(&[]);
        command.args(test.arguments()).envs(&test.env);
        let mut process = ChildProcess::start(command);
        eventually("the run ends, or has shown enough", || {
            let until = test.until.as_deref();
            let is_done = self.observe()
                && (is_sufficient(&self.evidence)
                    || until.is_some_and(|pattern| self.evidence.count(pattern) > 0));
            let is_over = is_done || process.has_exited();
            is_over.then_some(()).ok_or_else(|| process.stderr())
        });
        // The cleanup must not wait for a planted fault.
        self.cluster.sim.faults().set("".parse().unwrap());
        process.interrupt();
        let output = process.wait();
        self.observe();
        for (source, text) in [("stdout", &output.stdout), ("stderr", &output.stderr)] {
            for line in text.lines() {
                self.evidence.add(format!("{source} {line}"));
            }
        }
        if let Some(code) = output.code {
            self.evidence.add(format!("exit {code}"));
        }
        self.evidence.exit_code = output.code;
        self.evidence.stderr = output.stderr;
    }

    /// Returns whether the servers have received anything new.
    fn observe(&mut self) -> bool {
        let before = (self.seen_requests, self.seen_connections, self.seen_scrapes);
        for request in &self.cluster.log.read()[self.seen_requests..] {
            self.seen_requests += 1;
            if request.is_from_run {
                self.evidence.add_request(request);
            }
        }
        while self.seen_connections < self.proxy.accepted_connections() {
            self.seen_connections += 1;
            self.evidence.add("connection".to_owned());
        }
        let endpoints = [("http", &self.http), ("https", &self.https)];
        for ((scheme, endpoint), seen) in endpoints.into_iter().zip(&mut self.seen_scrapes) {
            for request in &endpoint.requests()[*seen..] {
                *seen += 1;
                let authorization = request.header("authorization").unwrap_or_default();
                let fact = format!("{scheme} {} {authorization}", request.path);
                self.evidence.add(fact);
            }
        }
        before != (self.seen_requests, self.seen_connections, self.seen_scrapes)
    }
}

/// Adds the files that the run has written.
fn add_files(root: &Path, directory: &str, test: &Test, evidence: &mut Evidence) {
    for entry in fs::read_dir(root.join(directory)).unwrap() {
        let entry = entry.unwrap();
        let name = format!("{directory}{}", entry.file_name().to_string_lossy());
        if entry.path().is_dir() {
            add_files(root, &format!("{name}/"), test, evidence);
        } else if !test.files.contains_key(&name) {
            let text = fs::read_to_string(entry.path()).unwrap_or_default();
            evidence.add(format!("file {name} [lines={}]", text.lines().count()));
            if name.ends_with(".json") {
                let json = serde_json::from_str(&text);
                evidence.add_json("report", &json.unwrap_or_default());
            }
        }
    }
}
