//! The effect of read coalescing on the throughput and the CPU time of a closed loop.

use std::path::Path;

use anyhow::Context as _;
use kperf_tests::Kperf;

use crate::{
    cpu_per_request::cases,
    nginx_server::Server,
    paired_ratio::PairedRatio,
    process_measurement::{Usage, median, run, run_interleaved, to_strings},
};

pub(crate) fn throughput(
    builds: &[(&str, &Path)],
    server: &Server,
    requests: u64,
    rounds: usize,
) -> anyhow::Result<()> {
    println!(
        "closed loop, {rounds} interleaved rounds, medians, and ratios to `--pile-up 0` with 95% confidence intervals"
    );
    for (_, kperf) in builds {
        // Warm up: the first run of each build compiles the plugin.
        run(&server.kperf_command(kperf, "small", &["--total=1"]))?;
    }
    for case in cases(requests) {
        let command = |kperf: &Path| case.command(kperf, server);
        compare(case.name, builds, command, case.requests, rounds)?;
    }
    // Requests queue at nginx, which hides a late read. This server has spare capacity, so latency limits the throughput.
    let (_, newest) = builds.last().context("no build to measure")?;
    let kperf = Kperf::new(newest);
    let sim = kperf.start_sim(&["--faults", "latency=1ms"]);
    let requests = requests / 20;
    let command = |kperf: &Path| {
        to_strings(&[
            &kperf.display().to_string(),
            "run",
            "--plain",
            "--plugin=quorum_get",
            "--set=version=v1",
            "--set=resource=nodes",
            "--set=namespace=",
            "--set=name=node-0",
            "--conns=1",
            "--client=8",
            &format!("--total={requests}"),
            &format!("--kubeconfig={}", sim.kubeconfig()),
        ])
    };
    compare("simulator, 1 ms, 1 x 8", builds, command, requests, rounds)
}

/// Compares the default of each build with `--pile-up 0` of the last build.
fn compare(
    case: &str,
    builds: &[(&str, &Path)],
    command: impl Fn(&Path) -> Vec<String>,
    requests: u64,
    rounds: usize,
) -> anyhow::Result<()> {
    let (_, newest) = builds.last().context("no build to measure")?;
    let mut without_coalescing = command(newest);
    without_coalescing.push("--pile-up=0".to_owned());
    let mut clients = vec![("--pile-up 0", without_coalescing)];
    clients.extend(builds.iter().map(|(name, kperf)| (*name, command(kperf))));
    let runs = run_interleaved(&clients, rounds)?;
    let baseline = runs.first().map_or(&[][..], Vec::as_slice);
    println!(
        "{case:<24} {:>10} {:>18} {:>12} {:>18}",
        "requests/s", "ratio", "us/request", "ratio"
    );
    let runs_per_second = |usage: &Usage| usage.wall.as_secs_f64().recip();
    for ((name, _), runs) in clients.iter().zip(&runs) {
        println!(
            "  {name:<22} {:>10.0} {:>18} {:>12.2} {:>18}",
            median(runs.iter().map(runs_per_second).collect()) * requests as f64,
            PairedRatio::new(runs, baseline, runs_per_second),
            median(runs.iter().map(Usage::cpu_seconds).collect()) * 1e6 / requests as f64,
            PairedRatio::new(runs, baseline, Usage::cpu_seconds),
        );
    }
    Ok(())
}
