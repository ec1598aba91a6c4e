//! CPU time and memory of commands that send almost no requests, with a warm plugin cache.

use std::{path::Path, process::Command};

use anyhow::Context as _;
use kperf_tests::Kperf;
use serde_json::json;

use crate::process_measurement::{median, run_monitored};

const ONE_REQUEST: &str = "--plugin=stale_get --total=1";

pub(crate) fn measure(builds: &[(&str, &Path)], rounds: usize) -> anyhow::Result<()> {
    let (_, current) = builds.last().context("no build to measure")?;
    let kperf = Kperf::new(current);
    let simulator = kperf.start_sim(&[]);
    write_loads(&kperf, 64);
    let levels = "1,2,3,4,5,6,7,8,9,10";
    let cases = [
        ("one request", ONE_REQUEST.to_owned()),
        ("64 loads", "loads.yaml".to_owned()),
        (
            "experiment of 20 runs",
            format!("{ONE_REQUEST} --vary=client=1,2 --repeat=10"),
        ),
        (
            "dry run of 1,000 variants",
            format!(
                "{ONE_REQUEST} --dry-run --vary=client={levels} --vary=conns={levels} --vary=rate={levels}"
            ),
        ),
    ];
    let run = |binary: &Path, arguments: &str| {
        let mut command = Command::new(binary);
        command
            .args(["run", "--kubeconfig", simulator.kubeconfig()])
            .args(arguments.split(' '))
            .current_dir(kperf.dir());
        run_monitored(&mut command, |_| {})
    };
    for (_, binary) in builds {
        // The first run compiles the plugins.
        run(binary, &format!("{ONE_REQUEST} --output=json=report.json"))?;
    }
    println!("medians of {rounds} interleaved runs against a simulator in another process");
    for (case, arguments) in &cases {
        let mut samples = vec![(Vec::new(), Vec::new()); builds.len()];
        for _ in 0..rounds {
            for ((_, binary), (cpu_ms, peak_mib)) in builds.iter().zip(&mut samples) {
                let (usage, peak_kib) = run(binary, arguments)?;
                cpu_ms.push(usage.cpu_seconds() * 1e3);
                peak_mib.push(peak_kib as f64 / 1024.0);
            }
        }
        println!("{case:<26} {:>8} {:>9}", "CPU ms", "peak MiB");
        for ((name, _), (cpu_ms, peak_mib)) in builds.iter().zip(samples) {
            println!(
                "  {name:<24} {:>8.0} {:>9.0}",
                median(cpu_ms),
                median(peak_mib)
            );
        }
    }
    Ok(())
}

fn write_loads(kperf: &Kperf, count: usize) {
    let loads = Vec::from_iter((0..count).map(|index| {
        json!({
            "name": format!("load-{index}"), "rate": 1, "total": 2,
            "requests": [{"shares": 1, "staleGet": {"version": "v1", "resource": "namespaces", "name": "default"}}],
        })
    }));
    kperf.write(
        "loads.yaml",
        &json!({"version": 1, "loads": loads}).to_string(),
    );
}
