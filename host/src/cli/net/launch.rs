//! `kperf-host net launch`: deploys, runs and cleans up a network benchmark between pods in a cluster.

use std::{
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use anyhow::Context as _;
use clap::{Args, ValueEnum};
use kperf_cluster::{
    RunId,
    api::{Cluster, Code},
};
use kperf_engine::StopSignal;
use kperf_input::{plugins::Plugins, yaml_value};
use kperf_network::RunCertificates;
use kperf_network_benchmark::Measurement;
use kperf_pods::{
    LaunchError, discover_pod_user,
    network_benchmark::{Credentials, LaunchSpec, check_permissions, find_nodes, launch, objects},
};
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    terminal,
};
use kperf_run::{
    Invocation,
    cleanup_command::cleanup_command,
    earlier_reports::{self, InputLoading},
    output::live_progress::LiveView,
    run_id, signals,
    target::kubeconfig_files,
};

use crate::cli::{
    TargetArgs,
    cluster_connection::{ClusterConnection, connect},
    net::{
        measurement_flags::{MeasureArgs, TOLERANCES_HELP},
        result_output::RunReporter,
    },
    output_flags::{self, OutputArgs},
};

mod launch_spec;
mod progress_and_results;

pub fn run(
    mut args: LaunchArgs,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let inputs = kubeconfig_files(args.target.choice(&invocation.warnings).ok().as_ref());
    // Until `loading` is dropped, a signal waits for the outputs to be known.
    let loading = (!args.dry_run).then(|| InputLoading::begin(invocation));
    if let Some(loading) = &loading {
        loading.track_selection(&args.output.to_selection(), inputs.clone());
    }
    let mut plugins = Plugins::new(&invocation.plugins).or_exit(Exit::Failure)?;
    let mut measurement = args.measure.to_measurement()?;
    let paths = launch_spec::resolve_paths(&mut measurement, args.deployment.host_network)
        .or_exit(Exit::Usage)?;
    let prepared = measurement.prepare(&mut plugins)?;
    let mut outputs = output_flags::prepare(&args.output, &mut plugins)?;
    output_flags::protect_inputs(&outputs, &inputs)?;
    super::result_output::name_benchmark(&mut outputs, &prepared.benchmark);
    let start = SystemTime::now();
    let id = run_id::new(start, run_id::random_seed());
    let run_id: RunId = id.parse().or_exit(Exit::Failure)?;
    // Use an absolute path, because the manifest and messages show it.
    args.output_directory = std::path::absolute(&args.output_directory).or_exit(Exit::Usage)?;
    let mut spec = launch_spec::build_spec(
        &args,
        &measurement,
        &prepared,
        paths,
        run_id,
        &invocation.plugins,
    )?;
    spec.validate_settings().or_exit(Exit::Usage)?;
    if !args.dry_run {
        check_writable(&args.output_directory).or_exit(Exit::Usage)?;
    }
    let tracked = (!args.dry_run).then(|| earlier_reports::track(invocation, loading, &outputs));
    if args.target.sim.is_some() {
        bail_usage!(
            "--sim is not supported: the simulator does not run pods; use `kperf-host net run` to measure on this machine"
        );
    }
    let ClusterConnection {
        cluster,
        runtime,
        resolved,
    } = &connect(
        &args.target,
        BlockingRuntime::new().or_exit(Exit::Failure)?,
        invocation,
    )?;
    runtime
        .block_on(preflight(cluster, &mut spec, &args, &measurement, live))
        .map_err(|error| with_target_context(error, &resolved.description))?;
    launch_spec::check_pairs(&spec, &measurement).or_exit(Exit::Usage)?;
    // Only a dry run has no tracked outputs.
    let Some(tracked) = tracked else {
        return print_manifests(&spec);
    };
    // The input is valid, so the output files must no longer show an earlier run.
    tracked.replace();
    let (tool, server) = (Some(&*prepared.plugin), resolved.server.url());
    let reporter = RunReporter::new(outputs, id.clone(), start, tool, &server, invocation)?
        .with_worker_image(&spec.worker_image);
    let stop = signals::new_stop(invocation);
    spec.credentials = generate_credentials()?;
    let cleanup_command = cleanup_command(
        &id,
        Some(
            &args
                .target
                .choice(&invocation.warnings)
                .or_exit(Exit::Usage)?,
        ),
    );
    let command = cleanup_command.clone();
    let leftover_warning = invocation.exit_hooks.report_leftovers(&id, move || command);
    let launched = runtime.block_on(launch(cluster, &spec, &stop, &|event| {
        live.print_message(&progress_and_results::format_event(&event, &spec));
    }));
    drop(leftover_warning);
    progress_and_results::conclude(
        launched,
        &spec,
        &prepared,
        &args.output_directory,
        reporter,
        &cleanup_command,
        live,
    )
}

/// Checks permissions and selects nodes before anything is created.
async fn preflight(
    cluster: &Cluster,
    spec: &mut LaunchSpec,
    args: &LaunchArgs,
    measurement: &Measurement,
    live: &LiveView,
) -> Result<(), LaunchError> {
    match check_permissions(cluster, &spec.namespace).await {
        // A missing permission then surfaces when the first request is denied.
        Err(LaunchError::Api { failure, .. }) if failure.code == Code::NoSuchKind => {
            live.print_message(
                "skipping the RBAC permission check: the server does not support access reviews",
            );
        }
        result => result?,
    }
    spec.pod_user = discover_pod_user(cluster, &StopSignal::new()).await?;
    let selector = &args.deployment.node_labels;
    let selection = find_nodes(cluster, selector, &spec.tolerations).await?;
    // A measurement needs two workers.
    let min_nodes = if spec.workers_per_node > 1 { 1 } else { 2 };
    selection.require_at_least(min_nodes, selector)?;
    for node in &selection.excluded {
        live.print_message(&format!("skipping node {}: {}", node.name, node.reason));
    }
    spec.nodes = launch_spec::retain_named_nodes(selection.nodes, measurement);
    Ok(spec.validate()?)
}

fn with_target_context(error: LaunchError, target: &str) -> ExitError {
    let ExitError { exit, error } = error.into();
    exit.with_error(error.context(target.to_owned()))
}

/// Generates the run's certificates. They are not left on the local disk.
fn generate_credentials() -> Result<Credentials, ExitError> {
    let directory = tempfile::tempdir()
        .context("cannot create a temporary directory for the certificates")
        .or_exit(Exit::Failure)?;
    let certificates = RunCertificates::create(directory.path()).or_exit(Exit::Failure)?;
    Credentials::from_directory(certificates.directory())
        .context("cannot read the certificates")
        .or_exit(Exit::Failure)
}

/// Checks before the run that the results directory is writable.
fn check_writable(directory: &Path) -> anyhow::Result<()> {
    let context = || {
        format!(
            "cannot write to {}; choose another results directory with --output-directory",
            directory.display()
        )
    };
    std::fs::create_dir_all(directory).with_context(context)?;
    tempfile::tempfile_in(directory).with_context(context)?;
    Ok(())
}

fn print_manifests(spec: &LaunchSpec) -> Result<Exit, ExitError> {
    let mut text = String::new();
    for object in objects(spec) {
        text.push_str("---\n");
        text.push_str(&yaml_value::to_string(&object).or_exit(Exit::Failure)?);
    }
    terminal::write_data(&text)?;
    Ok(Exit::Success)
}

#[derive(Debug, Args)]
#[command(after_long_help = format!("\
Requires permission to create a namespace and its objects. Missing permissions are reported before anything is \
created.

Network paths:
  pod      pod to pod, by pod IP; the default without --path
  service  through a Service in front of the server, for tools with fixed ports
  host     between additional pods in the host network, as a baseline

{TOLERANCES_HELP}
Examples:
  # Replace the image with your worker image
  IMAGE=registry.example/kperf-host-worker:1
  # Print the manifests for workers on all nodes
  kperf-host net launch --benchmark iperf3-tcp --worker-image $IMAGE \\
    --node-labels '' --dry-run
  # Measure between different nodes
  kperf-host net launch --benchmark qperf-tcp --worker-image $IMAGE \\
    --node-labels '' --samples 3 --pairs other-node --output json=net.json
  # Compare the pod network with the host network
  kperf-host net launch --benchmark iperf3-tcp --worker-image $IMAGE \\
    --node-labels '' --samples 5 --tolerance 'pod within 10% of host'"))]
pub struct LaunchArgs {
    #[command(flatten)]
    pub measure: MeasureArgs,
    #[command(flatten)]
    pub deployment: DeploymentArgs,
    /// Maximum duration of the whole run.
    ///
    /// The time counts from the start of the orchestrator.
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = crate::cli::parse_seconds_or_duration)]
    pub deadline: Duration,
    /// Timeout for each of these steps: worker registration (including image pulls), reconnection of lost workers, and
    /// cleanup.
    #[arg(
        long,
        value_name = "TIME",
        default_value = "2m",
        value_parser = crate::cli::parse_seconds_or_duration,
        hide_short_help = true
    )]
    pub timeout: Duration,
    /// Directory for the results file.
    ///
    /// The file is named BENCHMARK-RUN.json.
    #[arg(
        long = "output-directory",
        aliases = ["outputFileDirectory", "output-file-directory"],
        value_name = "DIR",
        default_value = "."
    )]
    pub output_directory: PathBuf,
    /// Print the manifests without creating anything.
    ///
    /// The manifests contain placeholders for keys.
    #[arg(long)]
    pub dry_run: bool,
    /// Keep all objects in the cluster for inspection.
    ///
    /// Delete the objects later with `cleanup --run ID`.
    #[arg(long)]
    pub keep: bool,
    #[command(flatten)]
    pub target: TargetArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Placement, images and resources of the workers.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Deployment")]
pub struct DeploymentArgs {
    /// Image with kperf-host and the measurement tools.
    #[arg(long, alias = "workerImage", value_name = "IMAGE")]
    pub worker_image: String,
    /// Worker node selector.
    ///
    /// Label selector for the nodes that run workers; an empty selector selects all nodes.
    #[arg(
        long,
        value_name = "SELECTOR",
        default_value = "node-lifecycle=on-demand"
    )]
    pub node_labels: String,
    /// Namespace to create for the run and delete afterwards.
    ///
    /// Defaults to kperf-net- followed by the run ID.
    #[arg(long, value_name = "NAME")]
    pub namespace: Option<String>,
    /// Number of workers per node; same-node pairs need two [default: 1, or 2 with --pairs same-node].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=100), hide_short_help = true)]
    pub workers_per_node: Option<u16>,
    /// Orchestrator image, containing kperf-host [default: the worker image].
    #[arg(long, aliases = ["orchImage", "orchestrator-image"], value_name = "IMAGE", hide_short_help = true)]
    pub orch_image: Option<String>,
    /// Image pull policy [default: the cluster's default].
    #[arg(long, value_name = "WHEN", hide_short_help = true)]
    pub image_pull_policy: Option<PullPolicy>,
    /// Inject Istio sidecars into the pods; not supported for netperf and qperf.
    #[arg(long, hide_short_help = true)]
    pub inject: bool,
    /// Run workers only in the host network; same as --path host.
    #[arg(long, conflicts_with = "paths", hide_short_help = true)]
    pub host_network: bool,
    /// Taint that the pods tolerate: KEY[=VALUE][:EFFECT], or * for all taints. Repeatable.
    #[arg(long = "toleration", value_name = "TAINT", hide_short_help = true)]
    pub tolerations: Vec<String>,
    /// CPU request of each worker, such as 2 or 500m.
    #[arg(
        long,
        value_name = "QUANTITY",
        default_value = "",
        hide_default_value = true,
        hide_short_help = true
    )]
    pub worker_cpu: String,
    /// Memory request of each worker, such as 256Mi.
    #[arg(
        long,
        value_name = "QUANTITY",
        default_value = "",
        hide_default_value = true,
        hide_short_help = true
    )]
    pub worker_memory: String,
    /// Port on which the orchestrator listens.
    #[arg(
        long,
        value_name = "PORT",
        default_value_t = 6000,
        value_parser = clap::value_parser!(u16).range(1024..),
        hide_short_help = true
    )]
    pub orchestrator_port: u16,
}

/// Image pull policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "PascalCase")]
pub enum PullPolicy {
    /// Pull the image for every pod.
    Always,
    /// Pull the image only if it is not on the node.
    IfNotPresent,
    /// Never pull the image.
    Never,
}
