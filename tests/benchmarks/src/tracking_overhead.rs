//! Cost of tracking for the whole process: `kubevirt_density` creates 2000 virtual machine instances in the simulator,
//! tracks their phases and deletes them.
//!
//! CPU time is reported in two ways: the process total divided by the number of watch events, and the marginal cost of
//! one event. The baseline for the marginal cost is a second run that creates and deletes as many ConfigMaps with the
//! same bodies, which no controller acts on. The CPU time of the tracker's thread, which includes TLS and HTTP/2, gives the
//! number of events that one core can track.
//!
//! Memory is the increase in peak usage from a small run to the full run. It includes in-flight bodies and the report,
//! which lists every object.

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::Context as _;
use kperf_tests::{Kperf, SimServer};
use serde_json::Value;

use crate::process_measurement::{median, run_monitored};

const BASELINE_OBJECTS: u64 = 100;
const BUDGET_US_PER_EVENT: f64 = 10.0;
const BUDGET_BYTES_PER_OBJECT: f64 = 1024.0;

/// Resource usage of one run.
struct RunUsage {
    cpu: Duration,
    tracker_cpu: Duration,
    peak_kib: u64,
    events: f64,
}

pub(crate) fn track(kperf: &Path, objects: u64, rounds: usize) -> anyhow::Result<()> {
    let kperf = Kperf::new(kperf);
    let sim = start_simulator(&kperf);
    // The first run compiles the plugin.
    run(&kperf, &sim, "VirtualMachineInstance", BASELINE_OBJECTS)?;
    let (mut total_us, mut marginal_us, mut bytes) = (Vec::new(), Vec::new(), Vec::new());
    let mut event_rates = Vec::new();
    for _ in 0..rounds {
        let small = run(&kperf, &sim, "VirtualMachineInstance", BASELINE_OBJECTS)?;
        let full = run(&kperf, &sim, "VirtualMachineInstance", objects)?;
        let config_maps = run(&kperf, &sim, "ConfigMap", objects)?;
        let cpu_us = |usage: &RunUsage| usage.cpu.as_secs_f64() * 1e6;
        println!(
            "{objects} instances: {:.0} events, {:.2} s CPU, peak {} KiB; {BASELINE_OBJECTS}: peak {} KiB; ConfigMaps: {:.0} events, {:.2} s CPU",
            full.events,
            full.cpu.as_secs_f64(),
            full.peak_kib,
            small.peak_kib,
            config_maps.events,
            config_maps.cpu.as_secs_f64()
        );
        event_rates.push(full.events / full.tracker_cpu.as_secs_f64());
        total_us.push(cpu_us(&full) / full.events);
        marginal_us
            .push((cpu_us(&full) - cpu_us(&config_maps)) / (full.events - config_maps.events));
        let grown_bytes = full.peak_kib.saturating_sub(small.peak_kib) * 1024;
        bytes.push(grown_bytes as f64 / objects.saturating_sub(BASELINE_OBJECTS).max(1) as f64);
    }
    let (total_us, marginal_us, bytes) = (median(total_us), median(marginal_us), median(bytes));
    println!(
        "medians of {rounds} runs: {total_us:.1} us total process CPU per event; {marginal_us:.1} us per additional event \
         ({:.2} of the budget of {BUDGET_US_PER_EVENT} us); peak + {bytes:.0} bytes per object \
         ({:.2} of the budget of {BUDGET_BYTES_PER_OBJECT})",
        marginal_us / BUDGET_US_PER_EVENT,
        bytes / BUDGET_BYTES_PER_OBJECT
    );
    println!(
        "one core tracks {:.0} events per second",
        median(event_rates)
    );
    Ok(())
}

/// Starts a simulator whose nodes have capacity for 22,000 instances.
pub(crate) fn start_simulator(kperf: &Kperf) -> SimServer {
    kperf.start_sim(&["--objects", "nodes=200,pods=0,kubevirt=true"])
}

/// Returns the command that creates, tracks and deletes `objects` objects of the given kind.
pub(crate) fn command(
    kperf: &Kperf,
    sim: &SimServer,
    kind: &str,
    objects: u64,
) -> anyhow::Result<Command> {
    let config = kperf.write_density_workload(|text| {
        text.replace("waitWhenFinished: 30s", "waitWhenFinished: 0")
            .replace("replicas: 100", &format!("replicas: {objects}"))
            .replace("qps: 20", "qps: 0")
    });
    let template = std::fs::read_to_string(kperf.path("templates/vmi-ephemeral.yaml"))?;
    let api_version = if kind == "ConfigMap" {
        "v1"
    } else {
        "kubevirt.io/v1"
    };
    kperf.write(
        "templates/vmi-ephemeral.yaml",
        &template
            .replace("VirtualMachineInstance", kind)
            .replace("kubevirt.io/v1", api_version),
    );
    let config = config.to_str().context("the path is not valid UTF-8")?;
    let mut command = kperf.command(&["run", "--plugin", "kubevirt_density", "--config", config]);
    command.args(["--kubeconfig", sim.kubeconfig(), "--output", "json=r.json"]);
    Ok(command)
}

fn run(kperf: &Kperf, sim: &SimServer, kind: &str, objects: u64) -> anyhow::Result<RunUsage> {
    let mut threads = BTreeMap::new();
    let (usage, peak_kib) = run_monitored(&mut command(kperf, sim, kind, objects)?, |pid| {
        threads.extend(tracker_cpu_times(pid));
    })?;
    let report = kperf.json("r.json");
    let metrics = report["metrics"].as_array().into_iter().flatten();
    let events = metrics
        .filter(|metric| metric["name"] == "watch_events")
        .find_map(|metric: &Value| metric["value"].as_f64())
        .context("the report has no watch_events metric")?;
    Ok(RunUsage {
        cpu: usage.user + usage.system,
        tracker_cpu: threads.into_values().sum(),
        peak_kib,
        events,
    })
}

/// Returns the CPU time so far of each tracker thread of a process.
fn tracker_cpu_times(pid: u32) -> impl Iterator<Item = (PathBuf, Duration)> {
    let threads = fs::read_dir(format!("/proc/{pid}/task"))
        .into_iter()
        .flatten();
    threads.flatten().filter_map(|thread| {
        let read = |file| fs::read_to_string(thread.path().join(file)).ok();
        read("comm").filter(|name| name.trim_end() == "track")?;
        let cpu_ns = read("schedstat")?.split(' ').next()?.parse().ok()?;
        Some((thread.path(), Duration::from_nanos(cpu_ns)))
    })
}
