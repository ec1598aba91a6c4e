//! CPU time and memory of `top` and `validate` for a large audit log.

use std::{
    fs,
    io::Write as _,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context as _, ensure};
use flate2::{Compression, write::GzEncoder};

use crate::{
    paired_ratio::PairedRatio,
    process_measurement::{Spread, Usage, run_monitored},
};

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// An uncompressed audit log. It is repeated or truncated to the given size. Copies repeat their IDs and times, so
    /// prefer a log of the full size.
    log: PathBuf,
    #[arg(long, default_value_t = 100)]
    megabytes: usize,
    /// Measure only this command.
    #[arg(long, value_parser = COMMANDS, default_values = COMMANDS)]
    only: Vec<String>,
    #[arg(long, default_value_t = 5)]
    rounds: usize,
}

const COMMANDS: [&str; 2] = ["top", "validate"];

pub(crate) fn measure(builds: &[(&str, &Path)], arguments: &Arguments) -> anyhow::Result<()> {
    let sample = fs::read(&arguments.log).context("cannot read the audit log")?;
    let size = arguments.megabytes * 1_000_000;
    let mut log = sample.repeat(size.div_ceil(sample.len().max(1)));
    log.truncate(size);
    let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
    gzip.write_all(&log)?;
    let directory = tempfile::tempdir()?;
    for (name, content) in [("audit.log", log), ("audit.log.gz", gzip.finish()?)] {
        let path = directory.path().join(name);
        fs::write(&path, content)?;
        for command in &arguments.only {
            println!("{command} {name}: CPU seconds (min-max), ratio, peak MiB");
            compare(builds, command, &path, arguments.rounds)?;
        }
    }
    Ok(())
}

fn compare(
    builds: &[(&str, &Path)],
    subcommand: &str,
    log: &Path,
    rounds: usize,
) -> anyhow::Result<()> {
    // With a shared cache, `validate` would use the faster code that `top` compiles.
    let cache = tempfile::tempdir()?;
    let command = |binary: &Path| {
        let mut command = Command::new(binary);
        command
            .arg(subcommand)
            .arg(log)
            .env("KPERF_CACHE_DIR", cache.path().join("plugins"));
        command
    };
    let mut outputs = Vec::new();
    for (_, binary) in builds {
        outputs.push(command(binary).output()?.stdout);
    }
    ensure!(
        subcommand != "top" || outputs.first() == outputs.last(),
        "the outputs of `top` differ"
    );
    let mut results: Vec<_> = builds.iter().map(|_| (Vec::new(), 0)).collect();
    for _ in 0..rounds {
        for ((_, binary), (runs, peak_kib)) in builds.iter().zip(&mut results) {
            let (usage, kib) = run_monitored(&mut command(binary), drop)?;
            runs.push(usage);
            *peak_kib = kib.max(*peak_kib);
        }
    }
    for ((name, _), (runs, peak_kib)) in builds.iter().zip(&results) {
        let cpu = Spread::from_values(runs.iter().map(Usage::cpu_seconds).collect());
        let ratio = PairedRatio::new(runs, &results[0].0, Usage::cpu_seconds);
        println!("  {name:<18} {cpu} {ratio:>18} {:>6}", peak_kib / 1024);
    }
    Ok(())
}
