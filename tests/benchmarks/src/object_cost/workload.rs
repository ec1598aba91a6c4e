//! The files that both kperf-host and a peer run: bare pods at a fixed rate, with their start-up latency and without cleanup.

use std::process::Command;

use kperf_tests::Kperf;
use serde_json::{Value, json};

use super::Tool;

pub(super) const REPORT: &str = "report.json";
const CONFIG: &str = "config.yaml";
const TEMPLATE: &str = "pod.yaml";
const PODS_PER_NAMESPACE: u32 = 200;
const POD: &str = "\
apiVersion: v1
kind: Pod
metadata:
  name: NAME
  labels:
    group: measured
spec:
  containers:
    - name: pause
      image: registry.k8s.io/pause:3.10
";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Format {
    KubeBurner,
    ClusterLoader2,
}

impl Format {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::KubeBurner => "kube-burner",
            Self::ClusterLoader2 => "ClusterLoader2",
        }
    }
}

pub(super) struct Workload {
    format: Format,
    pub(super) namespaces: u32,
    rate: u32,
}

impl Workload {
    pub(super) fn new(format: Format, pods: u32, rate: u32) -> Self {
        Self {
            format,
            namespaces: pods.div_ceil(PODS_PER_NAMESPACE),
            rate,
        }
    }

    pub(super) fn pods(&self) -> u32 {
        self.namespaces * PODS_PER_NAMESPACE
    }

    /// Writes the files, and returns the tool's command without its kubeconfig.
    pub(super) fn command(&self, kperf: &Kperf, tool: Tool<'_>) -> Command {
        let (config, name, peer_arguments) = match self.format {
            Format::KubeBurner => (
                self.kube_burner(),
                "pod-{{.Iteration}}",
                "init --skip-log-file --config",
            ),
            // The provider `kind` does not use SSH, and no pod here can run the exec service.
            Format::ClusterLoader2 => (
                self.clusterloader2(),
                "{{.Name}}",
                "--provider=kind --enable-exec-service=false --enable-prometheus-server=false --port=0 --testconfig",
            ),
        };
        kperf.write(CONFIG, &format!("{config:#}"));
        kperf.write(TEMPLATE, &POD.replace("NAME", name));
        let (program, arguments) = match tool {
            Tool::Peer(program) => (program, peer_arguments.to_owned()),
            Tool::KperfHost(program) => (program, format!("run --keep --output=json={REPORT}")),
        };
        let mut command = Command::new(program);
        command
            .args(arguments.split(' '))
            .arg(CONFIG)
            .current_dir(kperf.dir());
        command
    }

    fn kube_burner(&self) -> Value {
        json!({
            "global": {"measurements": [{"name": "podLatency"}]},
            "jobs": [{
                "name": "pods", "namespace": "pods", "jobIterations": self.pods(), "qps": self.rate, "burst": 20,
                "namespacedIterations": true, "iterationsPerNamespace": PODS_PER_NAMESPACE,
                "waitWhenFinished": true, "preLoadImages": false, "cleanup": false,
                "objects": [{"objectTemplate": TEMPLATE, "replicas": 1}],
            }],
        })
    }

    fn clusterloader2(&self) -> Value {
        let measurement = |method: &str, params: Value| json!({"name": method, "measurements": [{"Identifier": method, "Method": method, "Params": params}]});
        let selector = "group = measured";
        json!({
            "name": "pods",
            "namespace": {"number": self.namespaces, "deleteAutomanagedNamespaces": false},
            "tuningSets": [{"name": "rate", "qpsLoad": {"qps": self.rate}}],
            "steps": [
                measurement("PodStartupLatency", json!({"action": "start", "labelSelector": selector, "threshold": "1h"})),
                {"name": "create", "phases": [{
                    "namespaceRange": {"min": 1, "max": self.namespaces}, "replicasPerNamespace": PODS_PER_NAMESPACE,
                    "tuningSet": "rate", "objectBundle": [{"basename": "pod", "objectTemplatePath": TEMPLATE}],
                }]},
                measurement("WaitForRunningPods", json!({"desiredPodCount": self.pods(), "labelSelector": selector, "timeout": "10m"})),
                measurement("PodStartupLatency", json!({"action": "gather"})),
            ],
        })
    }
}
