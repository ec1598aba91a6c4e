//! `originals FILE…` runs each file with its original tool and with kperf-host, and reports the differences.

#![allow(
    clippy::print_stdout,
    reason = "the command reports to the user on stdout"
)]

mod results;
mod run;

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::Context as _;
use clap::Parser;
use kperf_originals::{Accepted, Clock, Tool, differences};
use run::{Programs, Ran, run};

/// Runs each file with its original tool and with kperf-host, each against a fresh API server, and reports the
/// differences.
///
/// Exit code: 0 if there are only accepted differences, 1 if there are other differences, 2 if the comparison failed.
#[derive(Parser)]
struct Arguments {
    /// kube-burner, kperf or ClusterLoader2 files. Default: the kube-burner and kperf files in tests/data/originals.
    files: Vec<PathBuf>,
    /// Run only the original tool, and save its trace next to each file.
    #[arg(long)]
    keep: bool,
    /// Path of the original tool. Default: build kube-burner or kperf once and cache it.
    #[arg(long, value_name = "PATH")]
    original: Option<PathBuf>,
    /// Path of kperf-host. Default: the binary in the same directory as this program.
    #[arg(long, value_name = "PATH")]
    kperf: Option<PathBuf>,
}

fn main() -> ExitCode {
    match compare(Arguments::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            eprintln!("error: the comparison failed: {error:#}");
            ExitCode::from(2)
        }
    }
}

/// Returns true if no file has any differences other than the accepted ones.
fn compare(arguments: Arguments) -> anyhow::Result<bool> {
    let mut files = arguments.files;
    if files.is_empty() {
        files = kperf_originals::files()?;
        // ClusterLoader2 is published as source only, and cannot be built here.
        files.retain(|file| !Tool::of(file).is_ok_and(|tool| tool == Tool::ClusterLoader2));
    }
    let programs = Programs::new(arguments.original, arguments.kperf);
    let accepted = Accepted::read()?;
    let mut rows = Vec::new();
    for file in &files {
        let file = fs::canonicalize(file).with_context(|| file.display().to_string())?;
        let tool = Tool::of(&file)?;
        let original = programs.original(tool)?;
        if arguments.keep {
            let ran = run(&original, &file, false)?;
            let kept = file.with_extension("trace");
            fs::write(&kept, ran.trace.to_string())?;
            println!("{}: {} requests", kept.display(), ran.trace.requests.len());
            continue;
        }
        let original = run(&original, &file, false)?;
        // kperf-host deletes its objects by default. Keep them if the original does, because leftovers are compared.
        let ours = run(&programs.kperf()?, &file, !original.trace.left.is_empty())?;
        rows.push(row(&file, tool, &original, &ours, &accepted));
    }
    if rows.is_empty() {
        return Ok(true);
    }
    println!(
        "{:<48}{:>9}{:>9}{:>9}{:>9}",
        "file", "original", "ours", "accepted", "differs"
    );
    for (row, _) in &rows {
        println!("{row}");
    }
    Ok(rows.iter().all(|(_, is_same)| *is_same))
}

/// Prints the differences for a file. Returns its row of the summary table, and whether all differences are accepted.
fn row(file: &Path, tool: Tool, original: &Ran, ours: &Ran, accepted: &Accepted) -> (String, bool) {
    let mut found = differences(
        &original.trace,
        &ours.trace,
        tool.draws_lots(),
        Clock::Exact,
    );
    found.extend(results::differences(&original.results, &ours.results));
    let name = file.strip_prefix(kperf_originals::folder()).unwrap_or(file);
    println!("{}", name.display());
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    let mut meant = 0;
    for difference in &found {
        if let Some(reason) = accepted.reason(&format!("{stem}: {difference}")) {
            meant += 1;
            println!("  ≈ {difference} ({reason})");
        } else {
            println!("  ≠ {difference}");
        }
    }
    let differs = found.len() - meant;
    if differs > 0 {
        let is_said = |line: &&str| {
            ["warning", "error", "problem"]
                .iter()
                .any(|one| line.starts_with(one))
        };
        for line in ours.said.lines().filter(is_said) {
            println!("  kperf-host stderr: {line}");
        }
    }
    let (one, other) = (original.trace.requests.len(), ours.trace.requests.len());
    let name = name.display().to_string();
    (
        format!("{name:<48}{one:>9}{other:>9}{meant:>9}{differs:>9}"),
        differs == 0,
    )
}
