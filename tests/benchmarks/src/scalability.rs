//! Shows whether cost grows faster than the workload: CPU time and memory of one command at three sizes, each ten times
//! the previous one.
//!
//! The cost per unit is the difference between two sizes, divided by the number of additional units. This excludes
//! startup and other fixed costs.

use std::{fmt::Write as _, fs, path::Path, process::Command};

use kperf_tests::Kperf;

use crate::{
    memory_usage::write_urls_profile,
    nginx_server::Server,
    process_measurement::{median, run_monitored},
    runner_group_overhead::ReportTemplate,
    tracking_overhead,
};

const ROUNDS: usize = 3;
/// The number of requests in the workloads that scale another dimension.
const REQUESTS: u64 = 200_000;

/// The name, the smallest size, and a function that builds the command for a size.
type Workload<'a> = (&'a str, u64, &'a dyn Fn(u64) -> anyhow::Result<Command>);

pub(crate) fn scale(program: &Path, server: &Server, only: &str) -> anyhow::Result<()> {
    let kperf = Kperf::new(program);
    let sim = tracking_overhead::start_simulator(&kperf);
    let against_server = |arguments: &[&str]| {
        let mut command = kperf.command(&["run", "--plain", "--output=json=report.json"]);
        command.args(["--server", &server.url(), "--insecure-skip-tls-verify"]);
        command.arg("--shards=1").args(arguments);
        command
    };
    let gets = |flags: String| {
        let plugin =
            "--plugin=quorum_get --set=resource=configmaps --set=namespace=bench --set=name=small";
        Ok(against_server(&Vec::from_iter(
            plugin.split(' ').chain(flags.split(' ')),
        )))
    };
    let workloads: [Workload<'_>; 7] = [
        ("kinds of requests", 50, &|urls| {
            let profile = write_urls_profile(kperf.dir(), urls, &format!("total: {REQUESTS}"))?;
            Ok(against_server(&[&profile.to_string_lossy()]))
        }),
        ("clients", 200, &|clients| {
            gets(format!("--total={REQUESTS} --conns=100 --client={clients}"))
        }),
        ("connections", 10, &|conns| {
            gets(format!("--total={REQUESTS} --conns={conns} --client=1000"))
        }),
        ("seconds of a run, 1000/s", 1, &|seconds| {
            gets(format!(
                "--duration={seconds} --rate=1000 --conns=10 --client=100"
            ))
        }),
        ("tracked objects", 200, &|objects| {
            tracking_overhead::command(&kperf, &sim, "VirtualMachineInstance", objects)
        }),
        ("lines of an audit log", 2000, &|lines| {
            fs::write(kperf.path("audit.log"), audit_log(lines)?)?;
            Ok(against_server(&["audit.log"]))
        }),
        ("runners to merge", 100, &|runners| {
            let (reports, dir) = (ReportTemplate::new(&kperf), format!("reports-{runners}"));
            for runner in 0..runners {
                kperf.write(&format!("{dir}/{runner}.json"), &reports.for_runner(runner));
            }
            Ok(kperf.command(&["merge", &dir, "--output=json=report.json"]))
        }),
    ];
    println!("medians of {ROUNDS} runs; the cost per unit is the increase over the previous size");
    println!(
        "{:<26} {:>8} {:>8} {:>9} {:>12} {:>12}",
        "workload", "size", "CPU s", "peak MiB", "us/unit", "bytes/unit"
    );
    let mut selected = workloads
        .into_iter()
        .filter(|(name, ..)| name.contains(only));
    selected.try_for_each(print_growth)
}

fn print_growth((name, smallest, command): Workload<'_>) -> anyhow::Result<()> {
    // The first run compiles the plugins.
    run_monitored(&mut command(smallest)?, |_| {})?;
    let mut previous = None;
    for size in [smallest, smallest * 10, smallest * 100] {
        let (mut command, mut cpu, mut bytes) = (command(size)?, Vec::new(), Vec::new());
        for _ in 0..ROUNDS {
            let (usage, peak_kib) = run_monitored(&mut command, |_| {})?;
            cpu.push(usage.cpu_seconds());
            bytes.push(peak_kib as f64 * 1024.0);
        }
        let (cpu, bytes) = (median(cpu), median(bytes));
        print!(
            "{name:<26} {size:>8} {cpu:>8.2} {:>9.1}",
            bytes / 1_048_576.0
        );
        if let Some((last_size, last_cpu, last_bytes)) = previous.replace((size, cpu, bytes)) {
            let units = (size - last_size) as f64;
            let (us, bytes) = ((cpu - last_cpu) * 1e6 / units, (bytes - last_bytes) / units);
            print!(" {us:>12.1} {bytes:>12.0}");
        }
        println!();
    }
    Ok(())
}

/// Generates an audit log with GET requests for 1,000 objects at 20,000 req/s.
fn audit_log(lines: u64) -> anyhow::Result<String> {
    let mut log = String::new();
    for line in 0..lines {
        let (name, us) = (line % 1000, line * 50);
        let time = format!(
            "2026-01-02T03:04:{:02}.{:06}Z",
            us / 1_000_000,
            us % 1_000_000
        );
        let event = serde_json::json!({
            "kind": "Event", "apiVersion": "audit.k8s.io/v1", "level": "Metadata", "auditID": line.to_string(),
            "stage": "ResponseComplete", "verb": "get", "user": {"username": "reader"},
            "requestURI": format!("/api/v1/namespaces/bench/configmaps/small-{name}"),
            "requestReceivedTimestamp": time, "stageTimestamp": time,
        });
        writeln!(log, "{event}")?;
    }
    Ok(log)
}
