//! Resident memory over time: for a run without a rate limit, for a run with many distinct URLs (one series each), and
//! for a run of workflows.

use std::{
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Instant,
};

use anyhow::{Context as _, bail, ensure};
use kperf_tests::process_memory::resident_kib;

use crate::{
    nginx_server::Server,
    process_measurement::{pinned, run_monitored},
    request_cost::WORKFLOW,
};

/// The report grows with each interval, so the run of workflows has a fixed number of intervals.
const WORKFLOW_INTERVALS: u64 = 12;
/// Allows for the intervals and for an allocator that grows in steps of 2 MiB.
const MAX_GROWTH_KIB: u64 = 6 << 10;

pub(crate) fn memory(kperf: &Path, server: &Server, seconds: u64, urls: u32) -> anyhow::Result<()> {
    let duration = format!("--duration={seconds}");
    println!("resident memory without a rate limit, sampled every second");
    let many_clients = [&*duration, "--conns=100", "--client=1000", "--shards=1"];
    let command = server.kperf_command(kperf, "small", &many_clients);
    let name = "1000 clients on 100 connections";
    print_memory(name, &mut pinned(1, command))?;

    let dir = server.dir.path();
    let profile = write_urls_profile(dir, urls.into(), &format!("duration: {seconds}"))?;
    let export_flags = [
        format!("--output=json={}", dir.join("urls.json").display()),
        format!("--output=html={}", dir.join("urls.html").display()),
        "--threshold=response p99 <= 10s".to_owned(),
    ];
    for (suffix, extra_args) in [
        ("", &[][..]),
        (", JSON, HTML and a threshold", &export_flags[..]),
    ] {
        let mut command = Command::new(kperf);
        command
            .args(["run", "--plain", "--shards=2", "--insecure-skip-tls-verify"])
            .arg(format!("--server={}", server.url()))
            .args(extra_args)
            .arg(&profile);
        print_memory(&format!("{urls} URLs, two threads{suffix}"), &mut command)?;
    }
    workflow_memory(kperf, server, seconds)
}

/// Fails if memory grows with the number of workflows.
pub(crate) fn workflow_memory(kperf: &Path, server: &Server, seconds: u64) -> anyhow::Result<()> {
    let mut command = WORKFLOW.command(kperf, server, 100, &format!("duration: {seconds}"))?;
    let interval_ms = seconds * 1000 / WORKFLOW_INTERVALS;
    command.push(format!("--interval={interval_ms}ms"));
    let samples = print_memory("workflows of two steps", &mut pinned(1, command))?;
    // The first half includes the start-up, and the last sample may include the writing of the report.
    let steady = samples.get(samples.len() / 2..samples.len().saturating_sub(1));
    let Some([first, .., last]) = steady else {
        bail!("the run was too short; use more --seconds");
    };
    let growth_kib = last.saturating_sub(*first);
    ensure!(
        growth_kib <= MAX_GROWTH_KIB,
        "memory grew by {growth_kib} KiB in the second half of the run; the limit is {MAX_GROWTH_KIB} KiB"
    );
    Ok(())
}

/// Writes a profile with `urls` distinct URLs. `stop_condition` is the YAML entry that ends the load, such as
/// `total: 100`.
pub(crate) fn write_urls_profile(
    dir: &Path,
    urls: u64,
    stop_condition: &str,
) -> anyhow::Result<PathBuf> {
    let mut text = format!(
        "version: 1\nspecs:\n- {stop_condition}\n  conns: 10\n  client: 100\n  requests:\n"
    );
    for number in 0..urls {
        writeln!(
            text,
            "  - {{shares: 1, staleGet: {{version: v1, resource: configmaps, namespace: bench, name: small-{number}}}}}"
        )?;
    }
    let profile = dir.join("urls.yaml");
    fs::write(&profile, text)?;
    Ok(profile)
}

/// Returns the resident memory in KiB after each second.
fn print_memory(name: &str, command: &mut Command) -> anyhow::Result<Vec<u64>> {
    let (started, mut samples) = (Instant::now(), Vec::new());
    let (_, peak) = run_monitored(command, |pid| {
        if started.elapsed().as_secs() > samples.len() as u64 {
            samples.extend(resident_kib(pid));
        }
    })?;
    let mib = |kib: u64| kib as f64 / 1024.0;
    let last = samples.last().context("the run was too short")?;
    let sample_at = |index: usize| samples.get(index).unwrap_or(last);
    println!(
        "{name}: {:.1} MiB after 5 s, {:.1} MiB halfway, {:.1} MiB at the end, {:.1} MiB peak",
        mib(*sample_at(5)),
        mib(*sample_at(samples.len() / 2)),
        mib(*last),
        mib(peak),
    );
    Ok(samples)
}
