//! Builds the launch spec from the flags and the measurement.

use anyhow::{anyhow, bail};
use clap::ValueEnum as _;
use kperf_cluster::{PodUser, RunId};
use kperf_input::plugins::PluginLoader;
use kperf_network::{Address, Placement, WorkerInfo};
use kperf_network_benchmark::{Measurement, PreparedMeasurement};
use kperf_pods::network_benchmark::{
    Credentials, LaunchSpec, SelectedNode, TaskPath, ToolPort, planned_workers,
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use serde_json::{Value, json};

use super::LaunchArgs;
use crate::cli::common_flags::parse_each;

/// Placeholder for private keys until they are generated at launch.
const PLACEHOLDER: &str = "generated at launch";

/// Resolves the measurement's network paths: the configured paths, or else the paths that its tolerances compare, or
/// else the pod network.
pub(super) fn resolve_paths(
    measurement: &mut Measurement,
    host_network: bool,
) -> anyhow::Result<Vec<TaskPath>> {
    let names = &mut measurement.pairs.paths;
    if host_network {
        names.push(TaskPath::Host.to_string());
    }
    if names.is_empty() {
        let tolerances = measurement.tolerances.iter();
        names.extend(
            tolerances.flat_map(|tolerance| [tolerance.path.clone(), tolerance.reference.clone()]),
        );
    }
    if names.is_empty() {
        names.push(TaskPath::Pod.to_string());
    }
    names.sort();
    names.dedup();
    let mut paths = names
        .iter()
        .map(|name| name.parse())
        .collect::<Result<Vec<TaskPath>, _>>()?;
    paths.sort();
    Ok(paths)
}

/// Builds the launch spec, without nodes and keys.
pub(super) fn build_spec(
    args: &LaunchArgs,
    measurement: &Measurement,
    prepared: &PreparedMeasurement,
    paths: Vec<TaskPath>,
    run: RunId,
    loader: &PluginLoader,
) -> Result<LaunchSpec, ExitError> {
    let deployment = &args.deployment;
    let component = loader
        .resolve(&measurement.benchmark)
        .or_exit(Exit::Plugin)?;
    let has_same_node_pairs = measurement.pairs.placements.contains(&Placement::SameNode);
    let tolerations = parse_each(&deployment.tolerations, parse_toleration)?;
    let pull_policy = deployment
        .image_pull_policy
        .and_then(|policy| policy.to_possible_value());
    Ok(LaunchSpec {
        namespace: deployment
            .namespace
            .clone()
            .unwrap_or_else(|| format!("kperf-net-{}", run.as_str())),
        run,
        benchmark: prepared.benchmark.clone(),
        plugin: (!component.is_builtin).then_some(component.bytes),
        programs: measurement.allow.clone(),
        orchestrator_image: deployment
            .orch_image
            .clone()
            .unwrap_or_else(|| deployment.worker_image.clone()),
        worker_image: deployment.worker_image.clone(),
        image_pull_policy: pull_policy
            .map_or_else(String::new, |policy| policy.get_name().to_owned()),
        config: measurement.to_json(),
        nodes: Vec::new(),
        workers_per_node: deployment
            .workers_per_node
            .map_or(if has_same_node_pairs { 2 } else { 1 }, usize::from),
        credentials: Credentials::placeholder(PLACEHOLDER),
        ports: tool_ports(prepared),
        paths,
        inject: deployment.inject,
        mesh_refused: prepared
            .plans
            .iter()
            .map(|plan| plan.mesh_refused.clone())
            .find(|reason| !reason.is_empty())
            .unwrap_or_default(),
        tolerations,
        worker_cpu: deployment.worker_cpu.clone(),
        worker_memory: deployment.worker_memory.clone(),
        // The preflight discovers the actual value.
        pod_user: PodUser::Fixed,
        orchestrator_port: deployment.orchestrator_port,
        deadline: args.deadline,
        timeout: args.timeout,
        keep: args.keep,
    })
}

/// Returns the distinct ports of all variants. Istio detects the protocol from the prefix of the port name.
fn tool_ports(prepared: &PreparedMeasurement) -> Vec<ToolPort> {
    let is_http = prepared.benchmark.contains("http");
    let mut ports: Vec<ToolPort> = Vec::new();
    for port in prepared.plans.iter().flat_map(|plan| &plan.ports) {
        let protocol = port.protocol.to_lowercase();
        let prefix = if is_http && protocol == "tcp" {
            "http"
        } else {
            &protocol
        };
        let port = ToolPort {
            name: format!("{prefix}-{}", port.number),
            port: port.number,
            protocol: protocol.to_uppercase(),
        };
        if !ports.contains(&port) {
            ports.push(port);
        }
    }
    ports
}

/// Drops the nodes that need no workers because both clients and servers are restricted to other nodes.
pub(super) fn retain_named_nodes(
    nodes: Vec<SelectedNode>,
    measurement: &Measurement,
) -> Vec<SelectedNode> {
    let pairs = &measurement.pairs;
    if pairs.client_nodes.is_empty() || pairs.server_nodes.is_empty() {
        return nodes;
    }
    let is_named = |node: &SelectedNode| {
        pairs.client_nodes.contains(&node.name) || pairs.server_nodes.contains(&node.name)
    };
    nodes.into_iter().filter(is_named).collect()
}

/// Checks that the planned workers form at least one pair.
pub(super) fn check_pairs(spec: &LaunchSpec, measurement: &Measurement) -> anyhow::Result<()> {
    let workers: Vec<WorkerInfo> = planned_workers(spec)
        .into_iter()
        .map(|planned| WorkerInfo {
            name: planned.name,
            addresses: planned
                .paths
                .iter()
                .map(|path| Address {
                    path: path.to_string(),
                    host: String::new(),
                })
                .collect(),
            hostname: planned.node.name,
            zone: planned.node.zone,
            network_namespace: String::new(),
        })
        .collect();
    match measurement.pairs.validation_error(&workers) {
        Some(problem) => Err(anyhow!(problem)),
        None => Ok(()),
    }
}

/// Parses `KEY[=VALUE][:EFFECT]` or `*`.
fn parse_toleration(text: &str) -> anyhow::Result<Value> {
    if text == "*" {
        return Ok(json!({"operator": "Exists"}));
    }
    let (taint, effect) = match text.rsplit_once(':') {
        Some((taint, effect)) => (taint, Some(effect)),
        None => (text, None),
    };
    let mut toleration = match taint.split_once('=') {
        Some((key, value)) => json!({"key": key, "operator": "Equal", "value": value}),
        None => json!({"key": taint, "operator": "Exists"}),
    };
    let flag = kperf_text::flag("--toleration", text);
    if taint.is_empty() || taint.starts_with('=') {
        bail!("{flag}: expected KEY[=VALUE][:EFFECT] or *");
    }
    match effect {
        None => {}
        Some(effect @ ("NoSchedule" | "PreferNoSchedule" | "NoExecute")) => {
            toleration["effect"] = json!(effect);
        }
        Some(effect) => bail!(
            "{flag}: unknown effect {effect:?}; expected NoSchedule, PreferNoSchedule or NoExecute"
        ),
    }
    Ok(toleration)
}

#[cfg(test)]
mod tests;
