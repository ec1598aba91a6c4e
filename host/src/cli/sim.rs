//! `kperf-host sim`: runs the simulator as a standalone server.

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, ensure};
use clap::Args;
use kperf_process::{
    atomic_file::write_private,
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
    terminal,
};
use kperf_run::{signals, target::SIMULATOR_CONTEXT};
use kperf_sim::{Sim, SimConfig, Version};

/// Serves until Ctrl-C.
pub fn run(args: &SimArgs) -> Result<Exit, ExitError> {
    let mut config = parse_config(("--objects", &args.objects), ("--faults", &args.faults))
        .or_exit(Exit::Usage)?;
    if let Some(path) = &args.kubeconfig {
        check_replaceable(path).or_exit(Exit::Usage)?;
    }
    config.listen = args.listen;
    config.audit_log.clone_from(&args.audit_log);
    config.threads = args.threads.unwrap_or(config.threads);
    config.version = args.kubernetes_version.unwrap_or(config.version);
    let streams = args.max_concurrent_streams;
    config.max_concurrent_streams = streams.unwrap_or(config.max_concurrent_streams);
    let sim = Sim::start(config).or_exit(Exit::Failure)?;
    let kubeconfig = match &args.kubeconfig {
        Some(path) => {
            write_private(path, sim.kubeconfig().as_bytes())
                .with_context(|| format!("cannot write {}", path.display()))
                .or_exit(Exit::Failure)?;
            format!("kubeconfig in {}", path.display())
        }
        None => "use --kubeconfig FILE to write a kubeconfig".to_owned(),
    };
    terminal::print_message(format_args!("serving {}; {kubeconfig}", sim.url()));
    let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
    runtime.block_on(signals::wait());
    sim.stop();
    Ok(Exit::Success)
}

/// Rejects a file with other content than a simulator's kubeconfig. For every other command, `--kubeconfig` is an input.
fn check_replaceable(path: &Path) -> anyhow::Result<()> {
    if !fs::metadata(path).is_ok_and(|metadata| metadata.is_file() && metadata.len() > 0) {
        return Ok(());
    }
    let config = kube::config::Kubeconfig::read_from(path);
    let is_own = config.is_ok_and(|config| {
        let clusters = config.clusters.iter().map(|cluster| &*cluster.name);
        let users = config.auth_infos.iter().map(|user| &*user.name);
        let contexts = config.contexts.iter().map(|context| &*context.name);
        clusters.eq([SIMULATOR_CONTEXT])
            && users.eq([SIMULATOR_CONTEXT])
            && contexts.eq([SIMULATOR_CONTEXT])
    });
    ensure!(
        is_own,
        "{}: the file exists, and has other content than a simulator's kubeconfig; choose a new file for the simulator to write",
        kperf_text::flag("--kubeconfig", path.display())
    );
    Ok(())
}

/// Builds the simulator configuration from two `(flag name, value)` pairs. The names appear in error messages.
pub(super) fn parse_config(
    (objects_flag, objects): (&str, &str),
    (faults_flag, faults): (&str, &str),
) -> anyhow::Result<SimConfig> {
    let seed_objects = objects.parse();
    let parsed_faults = faults.parse();
    Ok(SimConfig {
        seed_objects: seed_objects.with_context(|| kperf_text::flag(objects_flag, objects))?,
        faults: parsed_faults.with_context(|| kperf_text::flag(faults_flag, faults))?,
        ..SimConfig::default()
    })
}

const HELP: &str = "\
Objects (--objects, and the value of --sim), comma-separated:
  nodes=10        nodes node-<i>
  namespaces=4    namespaces ns-<i>, in addition to the four system namespaces
  pods=250        pods pod-<i> in each ns-<i>, labelled app=sim; pod i runs on
                  node i mod nodes, and its container `app` has logs
  configmaps=100  ConfigMaps cm-<i> in each ns-<i>, labelled app=sim
  secrets=0, services=0
  kubevirt=false  if true, simulate KubeVirt VirtualMachines,
                  VirtualMachineInstances and their replica sets

Faults (--faults, and --sim-faults), comma-separated:
  latency=5ms     delay every response by this long
  jitter=2ms      add a random delay of up to this long to every response
  capacity=2000   serve this many requests per second and queue the rest;
                  capacity=2000:0.1 adds noise
  stall=1s@3s     hold all responses for 1 s, once, starting 3 s after the
                  first request
  429=0.1:1s      reject this fraction of requests with 429 and Retry-After: 1
  5xx=0.01        fail this fraction of requests with 500, 503 or 504
  reset=0.001     reset the TCP connection for this fraction of requests
  goaway=50       send GOAWAY after this many requests on a connection, and
                  finish in-flight requests
  truncate=0.01   truncate this fraction of response bodies halfway
  respond=409:update:widgets:2
                  respond with this status to the first 2 requests with this
                  verb and resource, or without the count to all; repeatable
  seed=7          random seed";

const EXAMPLES: &str = "Examples:
  # Start a simulator with 100 nodes and 5 ms of latency, and load it
  kperf-host sim --kubeconfig sim.yaml --objects nodes=100 \\
    --faults latency=5ms --audit-log audit.log &
  until [ -e sim.yaml ]; do sleep 1; done
  kperf-host run --plugin quorum_list --rate 10 --total 50 --kubeconfig sim.yaml
  kill $!
  # Replay the recorded requests at twice their speed
  kperf-host run audit.log --speed 2 --sim";

fn long_help() -> String {
    let differences: String = kperf_sim::limitations::ALL
        .iter()
        .map(|limitation| super::help::list_item("  - ", limitation))
        .collect();
    format!("{HELP}\n\nDifferences from kube-apiserver:\n{differences}\n{EXAMPLES}")
}

#[derive(Debug, Args)]
#[command(after_long_help = long_help())]
pub struct SimArgs {
    /// Address to listen on.
    ///
    /// Port 0 selects a free port.
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:6443")]
    pub listen: SocketAddr,
    /// Write a kubeconfig for the simulator to this file (mode 0600).
    ///
    /// An existing file is replaced only if the simulator wrote it.
    #[arg(long, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Append all requests to this file, as an audit log.
    ///
    /// The file is an API server audit log with request bodies, which `run FILE` can replay.
    #[arg(long, value_name = "FILE")]
    pub audit_log: Option<PathBuf>,
    /// Initial objects, such as nodes=100,pods=1000.
    ///
    /// If empty: nodes=10,namespaces=4,pods=250,configmaps=100.
    #[arg(long, value_name = "OBJECTS", default_value = "")]
    pub objects: String,
    /// Faults to inject, such as latency=5ms,429=0.1.
    #[arg(long, value_name = "FAULTS", default_value = "")]
    pub faults: String,
    /// Kubernetes version to simulate [default: 1.36.3].
    ///
    /// The simulator reports this version and uses its feature gate defaults. 1.27 or later.
    #[arg(long, value_name = "VERSION")]
    pub kubernetes_version: Option<Version>,
    /// Number of server threads [default: 1].
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub threads: Option<usize>,
    /// Maximum number of concurrent streams per HTTP/2 connection [default: 100].
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_concurrent_streams: Option<u32>,
}
