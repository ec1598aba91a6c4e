//! `kperf-host warmup`: warms up a managed control plane so that it scales up before a measurement.
//!
//! The command scrapes the core count of each API server. If there are too few cores, it runs the `warmup` benchmark
//! and scrapes again.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use clap::Args;
use kperf_cluster::{provisioning::nodepool::KWOK_IMAGE, server_metrics::Scraper};
use kperf_input::{overrides::Override, plugins::shorthands, settings::Origin};
use kperf_monitoring::server_metrics::ServerMetrics;
use kperf_plan::Input;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
};
use kperf_run::{
    FinishedRun, Invocation,
    output::live_progress::LiveView,
    target::{self, RunTarget},
};
use kperf_text::TextBuilder;
use kperf_workloads::{
    benchmark::PoolPlacement,
    runner_group::{LocalTarget, Placement},
};
use run_result::names::metric;
use serde_json::{Value, json};

use crate::cli::{
    EngineArgs, LoadArgs, TargetArgs, node_affinity_flags,
    run_flags::{CommonArgs, defaults},
    runner_placement_flags::RunnersArgs,
    table::{self, ListFormat},
};

pub fn run(args: &WarmupArgs, invocation: &Invocation, live: &LiveView) -> Result<Exit, ExitError> {
    if args.target.control_plane.is_some() {
        bail_usage!(
            "--control-plane needs no warm-up, because a local control plane does not scale; select a managed cluster"
        );
    }
    let start = Instant::now();
    let runners = args
        .runners_at
        .placement(&args.target, &invocation.warnings)?;
    // Keeps a simulator alive from the first scrape to the last.
    let target = match &runners {
        Some(Placement::Local(local)) => Arc::clone(local),
        _ => Arc::new(args.target.for_local_runners(&invocation.warnings)?),
    };
    let resolved = target::resolve(target.choice(), invocation)?;
    let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
    let scrape = || runtime.block_on(scrape_cores(&resolved, live));
    let before = scrape();
    let mut result = WarmupResult {
        threshold: args.core_warmup_ready_threshold,
        ready: args.is_ready(&before),
        after: before.clone(),
        before,
        run: None,
    };
    if !result.ready {
        let finished = args.run_benchmark(&target, runners, invocation, live)?;
        result.after = scrape();
        result.ready = args.is_ready(&result.after);
        result.run = Some(finished);
    }
    let seconds = start.elapsed().as_secs_f64();
    table::print(
        args.output,
        &result.to_json(args, seconds),
        &result.to_text(),
    )?;
    Ok(result.run.map_or(Exit::Success, |run| run.exit))
}

#[derive(Debug, Args)]
#[command(after_long_help = "\
Creates the virtual node pool `warmup`, repeatedly runs a Job with many pods on it while listing pods and events, \
and then deletes everything. Does nothing if an API server already has enough cores.

Examples:
  kperf-host warmup --sim --nodes 5 --pods 100 --total 50
  # Warm up the current kubectl context
  kperf-host warmup
  # Generate the load from pods; replace the image with your own
  kperf-host warmup --runner-image registry.example/kperf-host:1 \\
    --rg-affinity pool=load")]
pub struct WarmupArgs {
    /// Requests per second per runner.
    ///
    /// 0 = closed loop.
    #[arg(long, aliases = ["qps", "rps"], value_name = "PER_SECOND", default_value_t = 20.0, allow_negative_numbers = true, value_parser = super::parse_rate)]
    pub rate: f64,
    /// Total number of requests per runner.
    #[arg(long, alias = "requests", value_name = "N", default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    pub total: u64,
    /// Number of runners.
    ///
    /// Each runner has 10 connections and 100 clients.
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub runners: u32,
    /// Number of virtual nodes.
    #[arg(long, value_name = "N", default_value_t = 100)]
    pub nodes: u32,
    /// Number of pods per Job.
    #[arg(long, value_name = "N", default_value_t = 3000, value_parser = clap::value_parser!(u32).range(1..))]
    pub pods: u32,
    /// Pods that a Job runs in parallel.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    pub parallelism: u32,
    /// Cores at which an API server counts as ready.
    #[arg(long, value_name = "N", default_value_t = 8)]
    pub core_warmup_ready_threshold: u32,
    /// Node affinity of the KWOK controllers: run them on nodes with one of these labels. Repeatable.
    #[arg(long, value_name = "KEY=V[,V]", value_parser = node_affinity_flags::parse_key_values, hide_short_help = true)]
    pub vc_affinity: Vec<(String, Vec<String>)>,
    /// Container image of the KWOK controllers.
    #[arg(long, value_name = "IMAGE", default_value = KWOK_IMAGE, hide_short_help = true)]
    pub kwok_image: String,
    /// On EKS: keep its DaemonSets off the virtual nodes during the warm-up, and give those nodes the provider ID of a real node.
    #[arg(long, hide = true)]
    pub eks: bool,
    /// Maximum time to wait for the virtual nodes to become ready, and again for their deletion.
    #[arg(
        long,
        value_name = "TIME",
        default_value = "30m",
        value_parser = super::parse_seconds_or_duration,
        hide_short_help = true
    )]
    pub timeout: Duration,
    #[command(flatten)]
    pub target: TargetArgs,
    /// Result format.
    #[arg(
        long,
        short,
        value_name = "FORMAT",
        default_value = "table",
        help_heading = "Results"
    )]
    pub output: ListFormat,
    #[command(flatten)]
    pub runners_at: RunnersArgs,
    #[command(flatten)]
    pub engine: EngineArgs,
}

/// Core count per API server instance; `None` if the instance does not report it.
type Cores = BTreeMap<String, Option<u32>>;

async fn scrape_cores(resolved: &RunTarget, live: &LiveView) -> Cores {
    let scrape = Scraper::discover(&resolved.server).await.scrape().await;
    for failure in &scrape.failures {
        live.warn(format_args!(
            "cannot get the CPU core count of API server {}: {}",
            failure.instance, failure.error
        ));
    }
    scrape.cores().into_iter().collect()
}

impl WarmupArgs {
    fn is_ready(&self, cores: &Cores) -> bool {
        // EKS has two instances, and a client may be routed to either.
        let needed = if self.eks { 2 } else { 1 };
        let has_enough = |cores: &Option<u32>| {
            cores.is_some_and(|cores| cores >= self.core_warmup_ready_threshold)
        };
        cores.values().filter(|cores| has_enough(cores)).count() >= needed
    }

    fn run_benchmark(
        &self,
        target: &LocalTarget,
        runners: Option<Placement>,
        invocation: &Invocation,
        live: &LiveView,
    ) -> Result<FinishedRun, ExitError> {
        let input = Input::Plugin {
            name: shorthands::WARMUP.to_owned(),
            config: None,
        };
        let mut request = defaults::<CommonArgs>()?.to_request(
            invocation,
            input,
            &LoadArgs::default(),
            &self.engine,
        )?;
        let settings = [
            ("rate", json!(self.rate)),
            ("total", json!(self.total)),
            ("runners", json!(self.runners)),
            ("nodes", json!(self.nodes)),
            ("pods", json!(self.pods)),
            ("parallelism", json!(self.parallelism)),
        ];
        let overrides = settings
            .map(|(key, value)| Override::new(key, value, Origin::flag(format!("--{key}"))));
        request.parameters.sets.0.extend(overrides);
        request.target.choice = Ok(target.choice().clone());
        request.is_kperf_command = true;
        request.placement = runners;
        request.server = ServerMetrics::Off;
        request.cleanup.timeout = self.timeout;
        request.summary_on_stderr = self.output != ListFormat::Table;
        request.pools = PoolPlacement {
            affinity: node_affinity_flags::to_map(&self.vc_affinity),
            kwok_image: self.kwok_image.clone(),
            timeout: self.timeout,
            eks: self.eks,
            removes_eks_tolerations: self.eks,
        };
        kperf_plan::resolve(&request, &mut |warning| live.warn(warning))?.run(live.detached())
    }
}

/// The result that the command prints.
struct WarmupResult {
    /// Number of cores at which an instance counts as ready.
    threshold: u32,
    /// True if enough instances have that many cores now.
    ready: bool,
    before: Cores,
    after: Cores,
    /// The benchmark run; `None` if the API servers were already ready.
    run: Option<FinishedRun>,
}

impl WarmupResult {
    /// Core counts use the same layout as `info` in kperf's results.
    fn to_json(&self, args: &WarmupArgs, seconds: f64) -> Value {
        let run = self.run.as_ref();
        let mut metrics = run.iter().flat_map(|run| &run.metrics);
        let jobs = metrics.find(|metric| metric.name == metric::JOBS_COMPLETED);
        let jobs = jobs.map_or(0, |jobs| jobs.value as u64);
        json!({
            "coreWarmupReadyThreshold": self.threshold,
            "ready": self.ready,
            "skipped": run.is_none(),
            "apiserver": {"cores": {"before": self.before, "after": self.after}},
            "nodes": run.map_or(0, |_| args.nodes),
            "jobs": jobs,
            "pods": jobs * u64::from(args.pods),
            "requests": run.map_or(0, |run| run.requests),
            "seconds": seconds,
        })
    }

    fn to_text(&self) -> String {
        let mut text = TextBuilder::default();
        let is_skipped = self.run.is_none();
        for (stage, cores) in [("before", &self.before), ("after", &self.after)] {
            if is_skipped && stage == "after" {
                continue;
            }
            let instances: Vec<String> = cores
                .iter()
                .map(|(instance, cores)| match cores {
                    Some(cores) => format!("{instance} {cores}"),
                    None => format!("{instance} unknown"),
                })
                .collect();
            writeln!(text, "cores {stage}: {}", instances.join(", "));
        }
        let threshold = self.threshold;
        match (self.ready, is_skipped) {
            (true, true) => writeln!(
                text,
                "ready: the API server already has at least {threshold} cores; warm-up skipped"
            ),
            (true, false) => writeln!(
                text,
                "ready: the API server now has at least {threshold} cores"
            ),
            (false, _) => writeln!(
                text,
                "not ready: the API server did not scale up to {threshold} CPU cores; warm-up works only on a control plane that scales automatically"
            ),
        }
        text.into_text()
    }
}

#[cfg(test)]
mod tests;
