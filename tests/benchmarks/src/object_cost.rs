//! CPU time and memory for creating pods and measuring their start-up latency, compared with kube-burner and ClusterLoader2.

mod server;
mod workload;

use std::path::{Path, PathBuf};

use anyhow::{Context as _, ensure};
use kperf_tests::Kperf;

use self::{
    server::{Requests, Server},
    workload::{Format, Workload},
};
use crate::process_measurement::{Spread, median, run_monitored};

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The kube-burner binary.
    #[arg(long, value_name = "PROGRAM")]
    kube_burner: Option<PathBuf>,
    /// The ClusterLoader2 binary.
    #[arg(long, value_name = "PROGRAM")]
    clusterloader2: Option<PathBuf>,
    /// Use a real control plane with KWOK instead of the simulator.
    #[arg(long)]
    real: bool,
    /// Rounded up to a multiple of 200.
    #[arg(long, default_value_t = 2000)]
    pods: u32,
    /// Pods per second.
    #[arg(long, default_value_t = 200)]
    rate: u32,
    /// The default is one node for 100 pods.
    #[arg(long)]
    nodes: Option<u32>,
    #[arg(long, default_value_t = 3)]
    rounds: usize,
}

#[derive(Clone, Copy)]
enum Tool<'a> {
    Peer(&'a Path),
    KperfHost(&'a Path),
}

struct Measurement {
    cpu_seconds: f64,
    peak_mib: f64,
    requests: Requests,
    /// The distributions of kperf-host that lack samples, with the numbers of those samples.
    untimed: Vec<(String, u64)>,
}

pub(crate) fn measure(builds: &[(&str, &Path)], arguments: &Arguments) -> anyhow::Result<()> {
    let (_, current) = builds.last().context("no build to measure")?;
    let kperf = Kperf::new(current);
    let peers = [
        (Format::KubeBurner, &arguments.kube_burner),
        (Format::ClusterLoader2, &arguments.clusterloader2),
    ];
    for (format, peer) in peers {
        // Without any peer, kperf-host runs the kube-burner file alone.
        if peer.is_none() && (format != Format::KubeBurner || arguments.clusterloader2.is_some()) {
            continue;
        }
        let mut tools = Vec::from_iter(
            peer.as_deref()
                .map(|path| (format.name(), Tool::Peer(path))),
        );
        for &(name, path) in builds {
            // The first run compiles the plugins.
            let warm_up = Workload::new(format, 1, 1000);
            run(
                &kperf,
                &Server::simulator(&kperf, 2),
                Tool::KperfHost(path),
                &warm_up,
            )?;
            tools.push((name, Tool::KperfHost(path)));
        }
        let workload = Workload::new(format, arguments.pods, arguments.rate);
        let nodes = arguments.nodes.unwrap_or(workload.pods().div_ceil(100));
        let mut rows = Vec::from_iter(tools.iter().map(|(name, _)| (*name, Vec::new())));
        for _ in 0..arguments.rounds {
            for ((name, tool), (_, runs)) in tools.iter().zip(&mut rows) {
                let server = match arguments.real {
                    true => Server::control_plane(&kperf, nodes)?,
                    false => Server::simulator(&kperf, nodes),
                };
                runs.push(run(&kperf, &server, *tool, &workload).context((*name).to_owned())?);
            }
        }
        let server = if arguments.real {
            "kube-apiserver with KWOK"
        } else {
            "simulator"
        };
        println!(
            "{} file: {} pods at {} per second on {nodes} nodes, {server}, medians of {} runs",
            format.name(),
            workload.pods(),
            arguments.rate,
            arguments.rounds
        );
        print_table(&rows);
    }
    Ok(())
}

/// Fails unless the audit log has exactly the planned creations.
fn run(
    kperf: &Kperf,
    server: &Server,
    tool: Tool<'_>,
    workload: &Workload,
) -> anyhow::Result<Measurement> {
    let mut command = workload.command(kperf, tool);
    let (usage, peak_kib) =
        run_monitored(command.arg("--kubeconfig").arg(server.kubeconfig()), |_| {})?;
    let requests = server.requests()?;
    ensure!(
        (requests.created_pods, requests.created_namespaces)
            == (workload.pods(), workload.namespaces),
        "the audit log does not have the planned work: {requests:?}"
    );
    Ok(Measurement {
        cpu_seconds: usage.cpu_seconds(),
        peak_mib: peak_kib as f64 / 1024.0,
        requests,
        untimed: match tool {
            Tool::Peer(_) => Vec::new(),
            Tool::KperfHost(_) => untimed_samples(kperf),
        },
    })
}

fn untimed_samples(kperf: &Kperf) -> Vec<(String, u64)> {
    let report = kperf.json(workload::REPORT);
    let distributions = report["distributions"].as_array().into_iter().flatten();
    distributions
        .filter_map(|distribution| {
            let missing = distribution["missing"]
                .as_u64()
                .filter(|count| *count > 0)?;
            let name = distribution["labels"]["condition"].as_str();
            Some((name.or(distribution["name"].as_str())?.to_owned(), missing))
        })
        .collect()
}

/// Prints each tool's costs, and their ratios to those of the first tool.
fn print_table(rows: &[(&str, Vec<Measurement>)]) {
    let Some((_, baseline)) = rows.first() else {
        return;
    };
    let values = |runs: &[Measurement], value: fn(&Measurement) -> f64| {
        Vec::from_iter(runs.iter().map(value))
    };
    println!(
        "  {:<18} {:>22} {:>6} {:>9} {:>6} {:>8} {:>6} {:>13}",
        "", "CPU s (min-max)", "ratio", "peak MiB", "ratio", "watches", "reads", "other writes"
    );
    for (name, runs) in rows {
        let ratio = |value| median(values(runs, value)) / median(values(baseline, value));
        println!(
            "  {name:<18} {:>22} {:>6.2} {:>9.0} {:>6.2} {:>8.0} {:>6.0} {:>13.0}",
            Spread::from_values(values(runs, |run| run.cpu_seconds)).to_string(),
            ratio(|run| run.cpu_seconds),
            median(values(runs, |run| run.peak_mib)),
            ratio(|run| run.peak_mib),
            median(values(runs, |run| run.requests.watches.into())),
            median(values(runs, |run| run.requests.reads.into())),
            median(values(runs, |run| run.requests.other_writes.into())),
        );
        for (number, run) in (1..).zip(runs).filter(|(_, run)| !run.untimed.is_empty()) {
            println!(
                "    pods without a sample in run {number}: {:?}",
                run.untimed
            );
        }
    }
}
