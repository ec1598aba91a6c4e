//! The time between the runs of an experiment, and its resident memory. Each run sends one request.

use std::{fs, path::Path, time::UNIX_EPOCH};

use anyhow::ensure;
use kperf_report::Report;
use kperf_tests::{Kperf, process_memory::resident_kib};

use crate::process_measurement::{Spread, median, run_monitored};

const BUDGET_MS: u32 = 200;
/// Allows for an allocator that grows in steps of 2 MiB.
const MAX_GROWTH_MIB: f64 = 6.0;

pub(crate) fn measure(binary: &Path, repeat: usize) -> anyhow::Result<()> {
    ensure!(repeat >= 10, "--repeat must be at least 10");
    let kperf = Kperf::new(binary);
    let sim = kperf.start_sim(&[]);
    let mut command = kperf.command(&["run", "--plugin=stale_get", "--total=1"]);
    command.args(["--kubeconfig", sim.kubeconfig()]);
    // Warm up: the first run compiles the plugin.
    run_monitored(&mut command, |_| {})?;

    command
        .args(["--vary=client=1,2", "--results-dir=results"])
        .arg(format!("--repeat={repeat}"));
    let mut samples = Vec::new();
    let (_, peak_kib) = run_monitored(&mut command, |pid| {
        samples.extend(UNIX_EPOCH.elapsed().ok().zip(resident_kib(pid)));
    })?;
    let starts = load_starts(&kperf.path("results"))?;
    let runs = starts.len();
    ensure!(runs == 2 * repeat, "found the reports of {runs} runs");

    let gaps_ms = starts
        .windows(2)
        .map(|pair| (pair[1] - pair[0]) * 1e3)
        .collect();
    println!(
        "time between {runs} runs: {} ms; the budget is {BUDGET_MS} ms",
        Spread::from_values(gaps_ms)
    );

    let [early, halfway, late] = [1, 5, 9].map(|tenth| {
        let period = starts[runs * tenth / 10]..starts[runs * (tenth + 1) / 10 - 1];
        median(
            samples
                .iter()
                .filter(|(time, _)| period.contains(&time.as_secs_f64()))
                .map(|(_, kib)| *kib as f64 / 1024.0)
                .collect(),
        )
    });
    println!(
        "resident memory: {early:.1} MiB early, {halfway:.1} MiB halfway, {late:.1} MiB at the end, {:.1} MiB peak",
        peak_kib as f64 / 1024.0
    );
    // The first half includes the warm-up.
    ensure!(
        late - halfway <= MAX_GROWTH_MIB,
        "memory grew by more than {MAX_GROWTH_MIB} MiB in the second half"
    );
    Ok(())
}

/// Returns the start of each run's load in seconds since the Unix epoch, in ascending order.
fn load_starts(directory: &Path) -> anyhow::Result<Vec<f64>> {
    let mut starts = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        if path
            .extension()
            .is_some_and(|extension| extension == "json")
        {
            let report: Report = serde_json::from_slice(&fs::read(path)?)?;
            starts.extend(
                report
                    .phases
                    .first()
                    .map(|phase| phase.start_unix_us as f64 / 1e6),
            );
        }
    }
    starts.sort_by(f64::total_cmp);
    Ok(starts)
}
