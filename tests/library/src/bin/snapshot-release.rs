//! Saves a snapshot of a release's public interface and reports. See `tests/data/released/README.md`.

use std::{fs, path::PathBuf};

use anyhow::ensure;
use clap::Parser;
use kperf_library_tests::public_interface::{commands, plugins};
use kperf_tests::{Kperf, repo_root};

#[derive(Parser)]
struct Cli {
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
    let Cli { version, kperf } = Cli::parse();
    let kperf = Kperf::new(fs::canonicalize(kperf)?);
    let release_dir = repo_root().join("tests/data/released").join(version);
    ensure!(
        !release_dir.exists(),
        "{} already exists; a release snapshot must not be overwritten",
        release_dir.display()
    );
    let reports = release_dir.join("reports");
    fs::create_dir_all(&reports)?;
    fs::write(
        release_dir.join("commands.txt"),
        commands::snapshot().to_text(),
    )?;
    let built_in = kperf_plugins::all().iter().map(|plugin| plugin.name);
    let plugins = plugins::snapshot(&kperf, built_in);
    fs::write(release_dir.join("plugins.txt"), plugins.to_text())?;
    let schema = "report-v1.schema.json";
    let published = repo_root().join("sdk/report").join(schema);
    fs::copy(published, reports.join(schema))?;
    for (name, command_line, exit_code) in RUNS {
        let output = format!(
            "json={}",
            reports.join(name).with_extension("json").display()
        );
        let args: Vec<&str> = command_line
            .split(' ')
            .chain(["--output", &output])
            .collect();
        let _ = kperf.run(&args).assert_exit_code(exit_code);
    }
    Ok(())
}
