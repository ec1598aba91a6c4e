//! kperf's `node100_pod10k`: ten runners list pods (by node, cluster-wide, and in one namespace as a DaemonSet would),
//! while the pods' Deployments are restarted one at a time on 100 virtual nodes.

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use kperf_sdk::random::Random;
use workload::dry_run_preview::Need;

use crate::{
    LoadConfig, PreparedLoad, Scenario, declare_namespace,
    load_profile::{ListOptions, PODS, RunnerSize, profile, quorum_list, spec, stale_list},
    names::metric,
    node_pool::{NodePoolConfig, pod_spec},
    scenario_result::{self, WorkloadOutcome},
};

#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", rename_all = "camelCase", default)]
#[schemars(deny_unknown_fields)]
pub(crate) struct Config {
    #[serde(flatten)]
    load: LoadConfig,
    #[serde(flatten)]
    nodes: NodePoolConfig,
    /// Number of Deployments. Each has its own namespace, `benchmark-<i>`.
    #[schemars(range(min = 1, max = 10_000))]
    deployments: u32,
    /// Total number of pods across all Deployments.
    #[schemars(range(min = 1, max = 1_000_000))]
    pods: u32,
    /// Size in bytes of an annotation that pads every pod.
    #[schemars(range(max = 200_000))]
    padding_bytes: u32,
    /// Pause between rounds of restarts, for example `10s` or `1m`.
    interval: String,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            load: LoadConfig::default(),
            nodes: NodePoolConfig::default(),
            deployments: 20,
            pods: 10_000,
            padding_bytes: 0,
            interval: "10s".to_owned(),
        }
    }
}

impl Config {
    /// Returns the replica count of a Deployment. If the pods do not divide evenly, the first Deployments get one more.
    fn replicas(&self, index: u32) -> u32 {
        let deployments = self.deployments.max(1);
        let extra = u32::from(index < self.pods % deployments);
        (self.pods / deployments + extra).max(1)
    }
}

const POOL: &str = "node100pod10k";
const NODES: u32 = 100;
const RUNNERS: u32 = 10;
const TOTAL: u64 = 36_000;
const SIZE: RunnerSize = RunnerSize {
    rate: 10,
    conns: 10,
    clients: 100,
};
const LABEL: &str = "benchmark";
/// The timeout for the initial rollout and for each restart, as in kperf.
const ROLLOUT_TIMEOUT_MS: u64 = 10 * 60 * 1_000;
/// The interval at which the status of a Deployment is polled.
const POLL_INTERVAL_MS: u64 = 500;

pub(crate) struct Node100Pod10k;

impl Scenario for Node100Pod10k {
    type Config = Config;

    const ORDER: Option<u32> = Some(5);
    const GRANTS: &'static [&'static str] = &["create:nodes", "list:pods"];

    fn describe(config: &Config) -> Result<String, Failure> {
        parse_interval_ms(&config.interval)?;
        let nodes = config.nodes.nodes.unwrap_or(NODES);
        Ok(format!(
            "Environment: {nodes} virtual nodes managed by kwok. Workload: {} Deployments with {} pods in total, restarted one \
             at a time every {}",
            config.deployments, config.pods, config.interval,
        ))
    }

    fn prepare_load(config: &Config) -> Result<PreparedLoad, Failure> {
        let nodes = config.nodes.nodes.unwrap_or(NODES);
        let profile = profile(
            "node100-pod10k",
            vec![spec(&config.load, SIZE, TOTAL, requests(nodes))],
        );
        config.load.prepare(&profile, RUNNERS)
    }

    fn declare_writes(config: &Config) {
        config.nodes.create_pool(POOL, NODES).ok();
        for name in (0..config.deployments).map(deployment_name) {
            declare_namespace(&name, &kind());
            cluster::patch(&kind(), &name, &name, "strategic", "", "{}").ok();
            Need::Required.declare(&["get"], &kind(), &name);
        }
        let pods = Kind::new("v1", "Pod");
        Need::Required.declare(&["get", "list", "watch"], &pods, &deployment_name(0));
    }

    fn run(context: &RunContext, config: &Config, load: &PreparedLoad) -> Result<Verdict, Failure> {
        let interval_ms = parse_interval_ms(&config.interval)?;
        config.nodes.create_pool(POOL, NODES)?;
        create_deployments(config, context.seed)?;
        for index in 0..config.deployments {
            if !wait_for_rollout(index, None)? {
                return Err(Failure::new(
                    "timeout",
                    format!(
                        "timed out after 10 minutes waiting for the pods of Deployment benchmark-{index} to become available"
                    ),
                ));
            }
        }
        run::report_fact("interval", &json!(config.interval).to_string());
        run::report_fact("podSizeInBytes", &pod_size()?.to_string());

        let phase = load.start()?;
        let workload = WorkloadOutcome::from_result(restart_deployments(
            &phase,
            config.deployments,
            interval_ms,
        ))?;
        scenario_result::conclude(&phase, workload)
    }
}

fn requests(nodes: u32) -> Vec<Value> {
    // Select the middle node, like kperf's node 49 of 100.
    let node_selector = format!(
        "spec.nodeName={POOL}-{}",
        nodes.div_ceil(2).saturating_sub(1)
    );
    vec![
        stale_list(
            1000,
            PODS,
            ListOptions {
                field_selector: &node_selector,
                ..ListOptions::default()
            },
        ),
        stale_list(100, PODS, ListOptions::default()),
        quorum_list(
            200,
            PODS,
            ListOptions {
                namespace: "benchmark-0",
                limit: 100,
                selector: "app=benchmark",
                ..ListOptions::default()
            },
        ),
    ]
}

fn kind() -> Kind {
    Kind::new("apps/v1", "Deployment")
}

fn deployment_name(index: u32) -> String {
    format!("benchmark-{index}")
}

fn create_deployments(config: &Config, seed: u64) -> Result<(), Failure> {
    let mut random = Random::new(seed);
    let mut padding = Vec::new();
    random.fill_alphanumeric(config.padding_bytes as usize, &mut padding);
    let padding = String::from_utf8_lossy(&padding);
    for index in 0..config.deployments {
        run::progress(
            "create Deployments",
            index.into(),
            config.deployments.into(),
        );
        cluster::create_namespace(&deployment_name(index), &[])?;
        cluster::create(&manifest(index, config.replicas(index), &padding).to_string())?;
    }
    Ok(())
}

fn manifest(index: u32, replicas: u32, padding: &str) -> Value {
    let labels = json!({"app": LABEL, "index": index.to_string()});
    let mut template = json!({"metadata": {"labels": labels}, "spec": pod_spec(POOL)});
    if let (false, Some(metadata)) = (
        padding.is_empty(),
        template.get_mut("metadata").and_then(Value::as_object_mut),
    ) {
        metadata.insert("annotations".to_owned(), json!({"data": padding}));
    }
    json!({
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"namespace": deployment_name(index), "name": deployment_name(index), "labels": labels},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": labels},
            "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 100}},
            "template": template,
        },
    })
}

/// Waits until every pod of a Deployment is up to date and available, as `kubectl rollout status` does. Returns false
/// on timeout, or if the load ends first.
fn wait_for_rollout(index: u32, phase: Option<&load::Phase>) -> Result<bool, Failure> {
    for _ in 0..ROLLOUT_TIMEOUT_MS / POLL_INTERVAL_MS {
        let text = cluster::get(&kind(), &deployment_name(index), &deployment_name(index))?;
        let deployment: Value = serde_json::from_str(&text).unwrap_or_default();
        if is_rollout_complete(&deployment) {
            return Ok(true);
        }
        match phase {
            Some(phase) if phase.ended_within(POLL_INTERVAL_MS)? => return Ok(false),
            Some(_) => {}
            None => {
                let [available, desired] =
                    ["/status/availableReplicas", "/spec/replicas"].map(|path| {
                        deployment
                            .pointer(path)
                            .and_then(Value::as_u64)
                            .unwrap_or(0)
                    });
                run::progress(
                    &format!("wait for the pods of Deployment benchmark-{index}"),
                    available,
                    desired,
                );
                run::sleep_unless_stalled(POLL_INTERVAL_MS)?;
            }
        }
    }
    Ok(false)
}

fn is_rollout_complete(deployment: &Value) -> bool {
    let number = |path: &str| {
        deployment
            .pointer(path)
            .and_then(Value::as_u64)
            .unwrap_or(0)
    };
    let desired = number("/spec/replicas");
    number("/status/observedGeneration") >= number("/metadata/generation")
        && number("/status/updatedReplicas") >= desired
        && number("/status/availableReplicas") >= desired
        && number("/status/replicas") <= desired
}

/// Restarts the Deployments one at a time, waiting for each rollout, until the load has ended.
fn restart_deployments(
    phase: &load::Phase,
    deployments: u32,
    interval_ms: u64,
) -> Result<String, Failure> {
    let mut completed = 0_u64;
    'all: loop {
        if phase.ended_within(interval_ms)? {
            break;
        }
        for index in 0..deployments {
            let restarted_at = format!("{} ns after the start", run::now_ns());
            let patch = json!({"spec": {"template": {"metadata": {"annotations": {
                "kubectl.kubernetes.io/restartedAt": restarted_at,
            }}}}});
            cluster::patch(
                &kind(),
                &deployment_name(index),
                &deployment_name(index),
                "strategic",
                "",
                &patch.to_string(),
            )?;
            if !wait_for_rollout(index, Some(phase))? {
                if phase.ended_within(0)? {
                    break 'all;
                }
                return Err(Failure::new(
                    "timeout",
                    format!(
                        "timed out after 10 minutes waiting for the restart of Deployment benchmark-{index}"
                    ),
                ));
            }
            completed += 1;
            run::progress("Deployment restarts completed", completed, 0);
        }
    }
    run::report_metric(metric::RESTARTS_COMPLETED, completed as f64, "objects", &[]);
    Ok(format!(
        "Deployment restarts completed during the load: {completed}"
    ))
}

/// Returns the JSON size of one pod in bytes, rounded down to whole KiB as in kperf. The pod's name comes from a
/// tracker, because a LIST of the namespace may exceed the size that a benchmark can receive in one call.
fn pod_size() -> Result<usize, Failure> {
    let pods = Kind::new("v1", "Pod");
    let scope = Scope::namespace(deployment_name(0)).labels(format!("app={LABEL}"));
    let options =
        TrackerOptions::new("pod to weigh", pods.clone(), scope).milestone(Milestone::new("seen"));
    let tracker = Tracker::start(&options)?;
    tracker.stop();
    let tracked = tracker.records(0);
    let size = match tracked.first() {
        Some(pod) => cluster::get(&pods, &pod.namespace, &pod.name)?.len(),
        None => 0,
    };
    Ok(size - size % 1024)
}

/// Parses an interval such as `10s`, `500ms`, `1m` or `1h` into milliseconds.
fn parse_interval_ms(text: &str) -> Result<u64, Failure> {
    go_duration::parse(text)
        .ok()
        .and_then(|ns| u64::try_from(ns / 1_000_000).ok())
        .filter(|ms| *ms > 0)
        .ok_or_else(|| {
            Failure::invalid_config(
                "interval",
                format!(
                    "invalid value `{text}`: expected a positive duration such as 10s, 500ms or 1m"
                ),
            )
        })
}

#[cfg(test)]
mod tests;
