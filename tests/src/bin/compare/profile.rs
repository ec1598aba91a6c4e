//! CPU profile of the load generator, broken down by subsystem.

use std::{collections::BTreeMap, path::Path, process::Command};

use anyhow::{Context as _, bail};

use crate::{
    cost, kperf,
    measure::{on_path, run, words},
    server::Server,
};

/// Subsystems, identified by the crate name at the start of a symbol's path.
const PARTS: [(&str, &[&str]); 6] = [
    ("load engine", &["kperf_load"]),
    ("histograms", &["hdrhistogram"]),
    ("TLS", &["tokio_rustls", "rustls", "ring"]),
    ("tokio", &["tokio", "mio"]),
    (PLUGIN, &["kperf_runtime", "wasmtime"]),
    ("allocator", &["mi"]),
];
const PLUGIN: &str = "plugin and its runtime";

/// Profiles the cases of the `cost` benchmark and, if `real` is set, those of the `kperf` benchmark.
pub(crate) fn profile(
    kperf: &Path,
    server: &Server,
    requests: u64,
    real: bool,
) -> anyhow::Result<()> {
    if !on_path("perf") {
        bail!("perf is not installed; install the package linux-perf");
    }
    let folder = server.dir.path();
    // The first run compiles the plugin.
    run(&server.kperf(kperf, "small", &["--total=1"]))?;
    for case in cost::cases(requests) {
        print_parts(case.name, case.command(kperf, server), folder)?;
    }
    if real {
        let plane = kperf::api_server(&[("kperf-host", kperf)])?;
        for case in kperf::CASES {
            print_parts(case.name, case.command(kperf, &plane, folder)?, folder)?;
        }
    }
    Ok(())
}

fn print_parts(case: &str, client: Vec<String>, folder: &Path) -> anyhow::Result<()> {
    let file = folder.join("perf.data").display().to_string();
    let record = words(&["perf", "record", "-q", "-F", "4999", "-o", &file, "--"]);
    run(&[record, client].concat())?;
    let report = Command::new("perf")
        .args([
            "report",
            "-i",
            &file,
            "--stdio",
            "-F",
            "period,comm,dso,sym",
        ])
        .output()?;
    let mut parts = Vec::from_iter(sum(&String::from_utf8_lossy(&report.stdout))?);
    parts.sort_by(|a, b| b.1.total_cmp(&a.1));
    let all: f64 = parts.iter().map(|(_, samples)| samples).sum();
    println!("{case}: share of samples");
    for (part, samples) in parts {
        println!("  {:>5.1} %  {part}", samples / all * 100.0);
    }
    Ok(())
}

/// Sums the samples per subsystem, from lines of the form `SAMPLES THREAD DSO [k] symbol`.
fn sum(report: &str) -> anyhow::Result<BTreeMap<&'static str, f64>> {
    // Show the plugin's share even if it has no samples.
    let mut parts = BTreeMap::from([(PLUGIN, 0.0)]);
    for line in report.lines().filter(|line| !line.starts_with('#')) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [samples, thread, object, symbol @ ..] = words.as_slice() else {
            continue;
        };
        let samples: f64 = samples
            .parse()
            .with_context(|| format!("unexpected line in the perf report: {line:?}"))?;
        let part = if thread.starts_with("kperf-shard") {
            part(object, &symbol.join(" "))
        } else {
            "other threads (startup, report)"
        };
        *parts.entry(part).or_insert(0.0) += samples;
    }
    if parts.len() == 1 {
        bail!("the perf report contains no samples");
    }
    Ok(parts)
}

fn part(object: &str, symbol: &str) -> &'static str {
    if object.starts_with("[kernel") {
        return "kernel";
    }
    // Plugin code is either in anonymous memory or mapped from the compiled plugin cache.
    if object == "[JIT]" || object.contains("cwasm") {
        return PLUGIN;
    }
    if object.starts_with("libc") || object == "[vdso]" {
        return "libc (copies, clocks, system calls)";
    }
    // Use the first known crate in the path, which skips the standard library: `<core::pin::Pin<P> as tokio::…`.
    let owner = symbol
        .split(|c: char| !(c.is_alphanumeric() || c == '_'))
        .find(|word| {
            PARTS
                .iter()
                .any(|(_, crates)| crates.iter().any(|name| starts(word, name)))
        });
    let Some(owner) = owner else {
        return "other";
    };
    PARTS
        .iter()
        .find(|(_, crates)| crates.iter().any(|name| starts(owner, name)))
        .map_or("other", |(part, _)| part)
}

/// Whether `word` is the crate's name, or a C symbol with the crate's prefix.
fn starts(word: &str, name: &str) -> bool {
    word == name
        || word
            .trim_start_matches('_')
            .strip_prefix(name)
            .is_some_and(|rest| matches!(name, "mi" | "ring") && rest.starts_with('_'))
}
