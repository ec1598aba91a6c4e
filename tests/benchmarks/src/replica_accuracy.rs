//! Checks results on three real API servers behind HAProxy against independent measurements.

mod capacity;
mod cpu_time;
mod hang;
mod slow_replica;
mod testbed;

use std::path::{Path, PathBuf};

use anyhow::ensure;
use clap::{Args, ValueEnum};

use testbed::Testbed;

#[derive(Args)]
pub(crate) struct Arguments {
    /// Run only this check. Repeatable.
    #[arg(long)]
    only: Vec<Check>,
    /// Store the reports in this directory.
    #[arg(long, value_name = "DIRECTORY")]
    keep: Option<PathBuf>,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Check {
    /// A search with `--conns auto` brackets a planted capacity.
    Capacity,
    /// The total CPU time is within 10% of `/proc`.
    Cpu,
    /// A slow replica is named, and no other.
    SlowReplica,
    /// The failures during a hang are within 20% of those of client-go.
    Hang,
}

/// Prints one line for each comparison. Fails if any is wrong.
pub(crate) fn measure(kperf: &Path, arguments: &Arguments) -> anyhow::Result<()> {
    let testbed = Testbed::start(kperf, arguments.keep.clone())?;
    let checks = Check::value_variants().iter();
    for check in checks.filter(|check| arguments.only.is_empty() || arguments.only.contains(check))
    {
        match check {
            Check::Capacity => capacity::check(&testbed)?,
            Check::Cpu => cpu_time::check(&testbed)?,
            Check::SlowReplica => slow_replica::check(&testbed)?,
            Check::Hang => hang::check(&testbed)?,
        }
    }
    ensure!(testbed.are_all_right(), "some results are wrong");
    Ok(())
}
