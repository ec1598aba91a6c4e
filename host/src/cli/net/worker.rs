//! `kperf-host net worker`: runs an orchestrator's commands if the allow list permits them.

use std::{path::PathBuf, time::Duration};

use anyhow::{Context as _, anyhow};
use clap::Args;
use kperf_network::{
    Address, AllowList, RunCertificates, WorkerInfo, machine_identity,
    worker::{self, WorkerOptions},
};
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
};
use kperf_run::{Invocation, signals};
use kperf_text::flag;

use crate::cli::common_flags::parse_each;

pub fn run(args: WorkerArgs, invocation: &Invocation) -> Result<Exit, ExitError> {
    let (host, port) = args
        .orchestrator
        .rsplit_once(':')
        .and_then(|(host, port)| {
            Some((host.trim_matches(['[', ']']).to_owned(), port.parse().ok()?))
        })
        .with_context(|| {
            format!(
                "{}: expected HOST:PORT",
                flag("--orchestrator", &args.orchestrator)
            )
        })
        .or_exit(Exit::Usage)?;
    let addresses = parse_each(&args.addresses, |text| {
        let (path, host) = text
            .split_once('=')
            .with_context(|| format!("{}: expected PATH=HOST", flag("--address", text)))?;
        Ok(Address {
            path: path.to_owned(),
            host: host.to_owned(),
        })
    })?;
    let allow = AllowList::with_extra_programs(args.allow)
        .map_err(|error| anyhow!("--allow: {}", error.message))
        .or_exit(Exit::Usage)?;
    let stop = signals::new_stop(invocation);
    let runtime = BlockingRuntime::with_threads(1).or_exit(Exit::Failure)?;
    let options = WorkerOptions {
        host,
        port,
        certificates: Some(RunCertificates::in_directory(&args.tls)),
        info: WorkerInfo {
            name: args.name,
            addresses,
            hostname: args.node,
            zone: args.zone,
            network_namespace: machine_identity::network_namespace(),
        },
        allow_list: allow,
        timeout: args.timeout,
        deadline: args.deadline,
        rejoin: !args.no_rejoin,
    };
    runtime
        .block_on(worker::run(options, async move { stop.stopped().await }))
        .or_exit(Exit::Failure)?;
    Ok(Exit::Success)
}

#[derive(Debug, Args)]
#[command(
    override_usage = "kperf-host net worker [OPTIONS] --orchestrator <HOST:PORT> --name <NAME>\n       \
                      --address <PATH=HOST> --tls <DIR>",
    after_long_help = super::MANUAL_START_EXAMPLES
)]
pub struct WorkerArgs {
    /// Host and port of the orchestrator.
    #[arg(long, value_name = "HOST:PORT")]
    pub orchestrator: String,
    /// Unique name of this worker.
    ///
    /// The name must be unique within the run. In a cluster, it is the pod name.
    #[arg(long, value_name = "NAME", env = "KPERF_WORKER_NAME")]
    pub name: String,
    /// Address of this worker's servers on a network path.
    ///
    /// For example, `pod=10.0.0.7`, `service=NAME`. The first is the worker's own address. Repeatable.
    #[arg(long = "address", value_name = "PATH=HOST", required = true)]
    pub addresses: Vec<String>,
    /// Node of the worker.
    #[arg(long, value_name = "NAME", default_value = "", env = "KPERF_NODE_NAME")]
    pub node: String,
    /// Zone of the worker's node.
    #[arg(long, value_name = "NAME", default_value = "", env = "KPERF_ZONE")]
    pub zone: String,
    /// Directory with the run's TLS certificates.
    #[arg(long, value_name = "DIR")]
    pub tls: PathBuf,
    /// Additional program that the worker may run.
    ///
    /// For third-party tools: a name without a path. Repeatable.
    #[arg(long = "allow", value_name = "PROGRAM")]
    pub allow: Vec<String>,
    /// Timeout for connecting to the orchestrator.
    ///
    /// The worker retries until the timeout.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = crate::cli::parse_seconds_or_duration)]
    pub timeout: Duration,
    /// Maximum lifetime of the worker.
    ///
    /// The worker exits after this long, regardless of the orchestrator.
    #[arg(long, value_name = "TIME", default_value = "30m", value_parser = crate::cli::parse_seconds_or_duration)]
    pub deadline: Duration,
    /// Exit if the connection to the orchestrator is lost.
    ///
    /// By default, the worker reconnects.
    #[arg(long)]
    pub no_rejoin: bool,
}
