//! The planted causes, and the operator file of each controller. The capacities are low, so that the machine has idle cores.

use std::{
    fs,
    path::{Path, PathBuf},
};

use kperf_tests::repo_root;
use serde_json::{Value, json};

use crate::kueue_accuracy::testbed::Testbed;

/// An ordinary admission latency for the writes of real controllers. Without it, two cores saturate before one worker does.
const WRITE_LATENCY: &str = "--webhook-delay=15ms";

pub(super) struct Case {
    pub(super) name: &'static str,
    /// Empty for a healthy controller.
    pub(super) cause: &'static str,
    pub(super) controller: Controller,
    /// The flags of the fixture. For a real controller, its workers and its QPS.
    pub(super) fault: &'static str,
    /// `fault`, changed as the advice for the cause demands.
    pub(super) remedy: &'static str,
    /// The first and the highest rate of the search.
    pub(super) rates: (f64, f64),
    /// The limit on the p99 of `create_to_ready`.
    pub(super) limit: &'static str,
}

impl Case {
    /// With a backoff or a wait, no rate passes, so the search would only try ever lower rates.
    pub(super) fn timeout(&self) -> &'static str {
        match self.cause {
            "retries" | "idle" => "25s",
            _ => "2m",
        }
    }
}

#[derive(Clone, Copy)]
pub(super) enum Controller {
    Widget,
    Deployment,
    Kueue,
}

pub(super) struct Programs {
    pub(super) operator: PathBuf,
    pub(super) kueue: Option<PathBuf>,
}

macro_rules! cases {
    ($($name:literal $cause:literal $controller:ident $fault:literal => $remedy:literal, $from:literal to $to:literal within $limit:literal;)+) => {
        &[$(Case {
            name: $name,
            cause: $cause,
            controller: Controller::$controller,
            fault: $fault,
            remedy: $remedy,
            rates: ($from, $to),
            limit: $limit,
        }),+]
    };
}

pub(super) const CASES: &[Case] = cases! {
    "healthy" "" Widget "--workers=1" => "", 5.0 to 10.0 within "2s";
    "workers-mild" "workers" Widget "--reconcile-delay=120ms" => "--reconcile-delay=120ms --workers=4", 5.0 to 20.0 within "2s";
    "workers-severe" "workers" Widget "--reconcile-delay=600ms --workers=3" => "--reconcile-delay=600ms --workers=12", 3.0 to 12.0 within "2s";
    "rate-limit-mild" "rate_limit" Widget "--kube-api-qps=20 --workers=4" => "--kube-api-qps=80 --workers=4", 5.0 to 20.0 within "2s";
    "rate-limit-severe" "rate_limit" Widget "--kube-api-qps=12" => "--kube-api-qps=48", 3.0 to 12.0 within "2s";
    "retries-mild" "retries" Widget "--error-ratio=0.6" => "--error-ratio=0", 10.0 to 20.0 within "250ms";
    "retries-severe" "retries" Widget "--conflict-ratio=0.8" => "--conflict-ratio=0", 5.0 to 10.0 within "500ms";
    "cpu-mild" "cpu" Widget "--cpu-per-reconcile=100ms" => "--cpu-per-reconcile=5ms", 6.0 to 24.0 within "2s";
    "cpu-severe" "cpu" Widget "--cpu-per-reconcile=250ms" => "--cpu-per-reconcile=5ms", 3.0 to 12.0 within "2s";
    "apiserver-mild" "apiserver" Widget "--webhook-delay=50ms" => "--webhook-delay=0s", 4.0 to 16.0 within "2s";
    "apiserver-severe" "apiserver" Widget "--webhook-delay=300ms --workers=4" => "--webhook-delay=0s --workers=4", 3.0 to 12.0 within "2s";
    "idle-mild" "idle" Widget "--requeue-after=1s" => "--requeue-after=100ms", 5.0 to 10.0 within "800ms";
    "idle-severe" "idle" Widget "--requeue-after=4s" => "--requeue-after=100ms", 5.0 to 10.0 within "2s";
    "deployment-qps" "rate_limit" Deployment "5 20" => "5 200", 3.0 to 12.0 within "2s";
    "deployment-workers" "workers" Deployment "1 500" => "5 500", 6.0 to 24.0 within "2s";
    "kueue-qps" "rate_limit" Kueue "5 20" => "5 200", 2.5 to 10.0 within "2s";
    "kueue-workers" "workers" Kueue "1 500" => "5 500", 9.0 to 36.0 within "2s";
};

impl Controller {
    /// Writes the files of a search, and returns its arguments. Kueue's testbed reserves ports until it is dropped.
    pub(super) fn prepare(
        self,
        directory: &Path,
        programs: &Programs,
        settings: &str,
    ) -> anyhow::Result<(Vec<String>, Option<Testbed>)> {
        let crd = repo_root().join("tests/operator/config/crd/bases/example.com_widgets.yaml");
        fs::copy(crd, directory.join("widgets.yaml"))?;
        let path = directory.join("search.yaml");
        let mut arguments = vec![format!("--allow={}", programs.operator.display())];
        let (file, testbed) = match self {
            Self::Widget => (widgets(programs, settings), None),
            Self::Deployment => {
                arguments.push("--allow=kube-controller-manager".to_owned());
                (deployments(programs, parse_limits(settings)?)?, None)
            }
            Self::Kueue => {
                let (workers, qps) = parse_limits(settings)?;
                let concurrency = json!({"Job.batch": workers, "Workload.kueue.x-k8s.io": workers});
                let config = [
                    ("clientConnection", json!({"qps": qps, "burst": qps})),
                    ("controller", json!({"groupKindConcurrency": concurrency})),
                ];
                let testbed = Testbed::create(directory, programs.kueue.as_deref(), &config)?;
                (queued_jobs(programs), Some(testbed))
            }
        };
        fs::write(&path, file.to_string())?;
        match &testbed {
            Some(testbed) => {
                arguments.extend(testbed.arguments("search.yaml")?);
                arguments.push("--set=controlPlane.controllerManager=false".to_owned());
            }
            None => arguments.extend([path.display().to_string(), "--control-plane".to_owned()]),
        }
        Ok((arguments, testbed))
    }
}

fn parse_limits(settings: &str) -> anyhow::Result<(u32, u32)> {
    let (workers, qps) = settings.split_once(' ').unwrap_or_default();
    Ok((workers.parse()?, qps.parse()?))
}

/// Starts the fixture. With `--webhook-delay`, its webhook delays the creates of `created`, and the updates of `updated`.
fn fixture(programs: &Programs, flags: &str, created: &[&str], updated: &[&str]) -> Vec<Value> {
    let mut start = vec![json!(programs.operator)];
    let ports = "--metrics-bind-address=127.0.0.1:$port(metrics) --webhook-port=$port(webhook) --health-probe-bind-address=0 --pprof-bind-address=0";
    start.extend(ports.split(' ').chain(flags.split(' ')).map(Value::from));
    let rules = [("CREATE", created), ("UPDATE", updated)].map(|(operation, resources)| {
        json!({"apiGroups": ["*"], "apiVersions": ["*"], "operations": [operation], "resources": resources})
    });
    let webhook = json!({"manifest": {
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration", "metadata": {"name": "delay"},
        "webhooks": [{
            "name": "delay.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None", "failurePolicy": "Ignore", "rules": rules,
            "clientConfig": {"service": {"name": "webhook", "namespace": "default", "path": "/delay"}},
        }],
    }});
    let mut program = json!({"name": "fixture", "start": start, "metrics": "http://127.0.0.1:$port(metrics)/metrics"});
    let mut setup = vec![json!({"file": "widgets.yaml", "literal": true})];
    if flags.contains("--webhook-delay") {
        program["webhooks"] = json!("$port(webhook)");
        setup.push(webhook);
    } else if let Some(start) = program["start"].as_array_mut() {
        start.push(json!("--webhook-port=0"));
    }
    setup.push(program);
    setup
}

fn widgets(programs: &Programs, flags: &str) -> Value {
    json!({
        "operator": "Widgets", "timeout": "20s",
        "controlPlane": {"controllerManager": false, "scheduler": false},
        "setup": fixture(programs, flags, &["configmaps"], &["widgets", "widgets/status"]),
        "manifest": {"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "widget-$index"}, "spec": {"size": 1}},
        "ready": {"condition": "Ready"},
    })
}

fn deployments(programs: &Programs, (workers, qps): (u32, u32)) -> anyhow::Result<Value> {
    let example = fs::read_to_string(repo_root().join("examples/operators/deployment.yaml"))?;
    let example: Value = yaml::from_str(&example)?;
    let flags =
        json!({"concurrent-deployment-syncs": workers, "kube-api-qps": qps, "kube-api-burst": qps});
    Ok(json!({
        "operator": "Deployments", "variables": {"replicas": 0},
        "controlPlane": {"controllerManager": {"flags": flags}, "scheduler": false},
        "setup": fixture(programs, WRITE_LATENCY, &["replicasets"], &["deployments", "deployments/status"]),
        "manifest": example["manifest"], "ready": example["ready"],
        "metrics": {"component": "kube-controller-manager"},
    }))
}

/// Kueue creates a Workload for each Job, admits it, and then resumes the Job.
fn queued_jobs(programs: &Programs) -> Value {
    let mut setup = fixture(
        programs,
        WRITE_LATENCY,
        &["workloads"],
        &["jobs", "workloads", "workloads/status"],
    );
    setup.extend([json!({"file": "queues.yaml"}), json!({"wait": "1s"})]);
    let container = json!({"name": "task", "image": "registry.k8s.io/pause:3.10", "resources": {"requests": {"cpu": 1}}});
    json!({
        "operator": "queued Jobs", "variables": {"quota": 100_000}, "setup": setup,
        "manifest": {
            "apiVersion": "batch/v1", "kind": "Job",
            "metadata": {"name": "job-$index", "labels": {"kueue.x-k8s.io/queue-name": "queue"}},
            "spec": {"suspend": true, "template": {"spec": {"restartPolicy": "Never", "containers": [container]}}},
        },
        "ready": {"field": "/spec/suspend", "equals": false},
    })
}
