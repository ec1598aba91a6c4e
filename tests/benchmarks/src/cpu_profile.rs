//! CPU profile of the load generator, broken down by subsystem.

use std::{collections::BTreeMap, path::Path, process::Command};

use anyhow::{Context as _, bail};

use crate::{
    cpu_per_request,
    cpu_vs_peers::{ApiServer, CASES, Tool},
    nginx_server::Server,
    process_measurement::{is_on_path, run, to_strings},
};

/// Subsystems, identified by the crate name at the start of a symbol's path.
const SUBSYSTEMS: [(&str, &[&str]); 6] = [
    ("load engine", &["kperf_engine"]),
    ("histograms", &["hdrhistogram"]),
    ("TLS", &["tokio_rustls", "rustls", "ring"]),
    ("tokio", &["tokio", "mio"]),
    (PLUGIN, &["kperf_generator", "kperf_runtime", "wasmtime"]),
    ("allocator", &["mi"]),
];
const PLUGIN: &str = "plugin and its runtime";

/// Profiles the cases of the `cost` benchmark and, if `real` is set, those of the `peers` benchmark.
pub(crate) fn profile(
    kperf: &Path,
    server: &Server,
    requests: u64,
    real: bool,
) -> anyhow::Result<()> {
    if !is_on_path("perf") {
        bail!("perf is not installed; install the package linux-perf");
    }
    let file = server.dir.path().join("perf.data").display().to_string();
    let record = to_strings(&["perf", "record", "-q", "-F", "4999", "-o", &file, "--"]);
    // The first run compiles the plugin.
    run(&server.kperf_command(kperf, "small", &["--total=1"]))?;
    for case in cpu_per_request::cases(requests) {
        run(&[record.clone(), case.command(kperf, server)].concat())?;
        print_profile(case.name, &file)?;
    }
    if real {
        let (api_server, tool) = (ApiServer::start()?, Tool::KperfHost(kperf));
        for case in CASES {
            api_server.run(tool, case.shortened(), &[])?;
            api_server.run(tool, case, &record)?;
            print_profile(case.name, &file)?;
        }
    }
    Ok(())
}

fn print_profile(case: &str, file: &str) -> anyhow::Result<()> {
    let report = Command::new("perf")
        .args(["report", "-i", file, "--stdio", "-F", "period,comm,dso,sym"])
        .output()?;
    let mut subsystems =
        Vec::from_iter(sum_by_subsystem(&String::from_utf8_lossy(&report.stdout))?);
    subsystems.sort_by(|a, b| b.1.total_cmp(&a.1));
    let total: f64 = subsystems.iter().map(|(_, samples)| samples).sum();
    println!("{case}: share of samples");
    for (subsystem, samples) in subsystems {
        println!("  {:>5.1} %  {subsystem}", samples / total * 100.0);
    }
    Ok(())
}

/// Sums the samples per subsystem, from lines of the form `SAMPLES THREAD DSO [k] symbol`.
fn sum_by_subsystem(report: &str) -> anyhow::Result<BTreeMap<&'static str, f64>> {
    // Show the plugin's share even if it has no samples.
    let mut subsystems = BTreeMap::from([(PLUGIN, 0.0)]);
    for line in report.lines().filter(|line| !line.starts_with('#')) {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let [samples, thread, dso, symbol @ ..] = fields.as_slice() else {
            continue;
        };
        let samples: f64 = samples
            .parse()
            .with_context(|| format!("unexpected line in the perf report: {line:?}"))?;
        let subsystem = if thread.starts_with("kperf-shard") {
            classify_symbol(dso, &symbol.join(" "))
        } else {
            "other threads (startup, report)"
        };
        *subsystems.entry(subsystem).or_insert(0.0) += samples;
    }
    if subsystems.len() == 1 {
        bail!("the perf report contains no samples");
    }
    Ok(subsystems)
}

fn classify_symbol(dso: &str, symbol: &str) -> &'static str {
    if dso.starts_with("[kernel") {
        return "kernel";
    }
    // Plugin code is either in anonymous memory or mapped from the compiled plugin cache.
    if dso == "[JIT]" || dso.contains("cwasm") {
        return PLUGIN;
    }
    if dso.starts_with("libc") || dso == "[vdso]" {
        return "libc (copies, clocks, system calls)";
    }
    // Use the first known crate in the path, which skips the standard library: `<core::pin::Pin<P> as tokio::…`.
    let crate_name = symbol
        .split(|c: char| !(c.is_alphanumeric() || c == '_'))
        .find(|word| {
            SUBSYSTEMS
                .iter()
                .any(|(_, crates)| crates.iter().any(|name| belongs_to_crate(word, name)))
        });
    let Some(crate_name) = crate_name else {
        return "other";
    };
    SUBSYSTEMS
        .iter()
        .find(|(_, crates)| crates.iter().any(|name| belongs_to_crate(crate_name, name)))
        .map_or("other", |(subsystem, _)| subsystem)
}

/// Whether `word` is the crate's name, or a C symbol with the crate's prefix.
fn belongs_to_crate(word: &str, name: &str) -> bool {
    word == name
        || word
            .trim_start_matches('_')
            .strip_prefix(name)
            .is_some_and(|rest| matches!(name, "mi" | "ring") && rest.starts_with('_'))
}
