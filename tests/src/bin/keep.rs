//! Saves a snapshot of a release's public interface and reports. See `tests/data/released/README.md`.

use std::{fs, path::PathBuf};

use anyhow::ensure;
use clap::Parser;
use kperf_tests::{
    Kperf,
    promise::{commands, plugins},
    repository,
};

#[derive(Parser)]
struct Arguments {
    /// The version being released.
    version: String,
    /// The release binary.
    #[arg(long, default_value = "target/release/kperf-host")]
    kperf: PathBuf,
}

/// Name, command line and expected exit code of each run whose report is stored.
const RUNS: [(&str, &str, i32); 3] = [
    ("benchmark", "run --plugin pod_startup_latency --sim", 0),
    (
        "load",
        "run --plugin stale_list --sim --total 200 --raw-data --label a=b",
        0,
    ),
    (
        "refused",
        "run --plugin stale_list --sim --sim-faults 5xx=1 --total 20",
        3,
    ),
];

fn main() -> anyhow::Result<()> {
    let Arguments { version, kperf } = Arguments::parse();
    let kperf = Kperf::new(&fs::canonicalize(kperf)?.to_string_lossy());
    let folder = repository().join("tests/data/released").join(version);
    ensure!(
        !folder.exists(),
        "{} already exists; a release snapshot must not be overwritten",
        folder.display()
    );
    let reports = folder.join("reports");
    fs::create_dir_all(&reports)?;
    fs::write(folder.join("commands.txt"), commands::promises().text())?;
    let bundled = kperf_plugins::all().iter().map(|plugin| plugin.name);
    let plugins = plugins::promises(&kperf, bundled);
    fs::write(folder.join("plugins.txt"), plugins.text())?;
    let schema = "report-v1.schema.json";
    let published = repository().join("sdk/report").join(schema);
    fs::copy(published, reports.join(schema))?;
    for (name, run, exit_code) in RUNS {
        let output = format!(
            "json={}",
            reports.join(name).with_extension("json").display()
        );
        let words: Vec<&str> = run.split(' ').chain(["--output", &output]).collect();
        let _ = kperf.run(&words).expect(exit_code);
    }
    Ok(())
}
