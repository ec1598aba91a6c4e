//! `originals FILE…` runs each file with its original tool and with kperf-host, and reports the differences.

#![allow(
    clippy::print_stdout,
    reason = "the command reports to the user on stdout"
)]

mod result_comparison;
mod run_workload;

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::Context as _;
use clap::Parser;
use kperf_upstream_parity::{AcceptedDifferences, Timing, Tool, differences};
use run_workload::{Programs, RunOutput, run};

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
        files = kperf_upstream_parity::files()?;
        // ClusterLoader2 is published as source only, and cannot be built here.
        files.retain(|file| !Tool::detect(file).is_ok_and(|tool| tool == Tool::ClusterLoader2));
    }
    let programs = Programs::new(arguments.original, arguments.kperf);
    let accepted = AcceptedDifferences::read()?;
    let mut rows = Vec::new();
    for file in &files {
        let file = fs::canonicalize(file).with_context(|| file.display().to_string())?;
        let tool = Tool::detect(&file)?;
        let original = programs.original(tool)?;
        if arguments.keep {
            let output = run(&original, &file, false)?;
            let trace_path = file.with_extension("trace");
            fs::write(&trace_path, output.trace.to_string())?;
            println!(
                "{}: {} requests",
                trace_path.display(),
                output.trace.requests.len()
            );
            continue;
        }
        let original = run(&original, &file, false)?;
        // kperf-host deletes its objects by default. Keep them if the original does, because leftovers are compared.
        let ours = run(
            &programs.kperf()?,
            &file,
            !original.trace.leftovers.is_empty(),
        )?;
        rows.push(report_file(&file, tool, &original, &ours, &accepted));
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
fn report_file(
    file: &Path,
    tool: Tool,
    original: &RunOutput,
    ours: &RunOutput,
    accepted: &AcceptedDifferences,
) -> (String, bool) {
    let mut all_differences = differences(
        &original.trace,
        &ours.trace,
        tool.has_random_requests(),
        Timing::Exact,
    );
    all_differences.extend(result_comparison::differences(
        &original.results,
        &ours.results,
    ));
    let name = file
        .strip_prefix(kperf_upstream_parity::data_directory())
        .unwrap_or(file);
    println!("{}", name.display());
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    let mut accepted_count = 0;
    for difference in &all_differences {
        if let Some(reason) = accepted.reason(&format!("{stem}: {difference}")) {
            accepted_count += 1;
            println!("  ≈ {difference} ({reason})");
        } else {
            println!("  ≠ {difference}");
        }
    }
    let unexpected_count = all_differences.len() - accepted_count;
    if unexpected_count > 0 {
        let is_diagnostic = |line: &&str| {
            ["warning", "error", "problem"]
                .iter()
                .any(|prefix| line.starts_with(prefix))
        };
        for line in ours.stderr.lines().filter(is_diagnostic) {
            println!("  kperf-host stderr: {line}");
        }
    }
    let (original_requests, our_requests) =
        (original.trace.requests.len(), ours.trace.requests.len());
    let name = name.display().to_string();
    (
        format!(
            "{name:<48}{original_requests:>9}{our_requests:>9}{accepted_count:>9}{unexpected_count:>9}"
        ),
        unexpected_count == 0,
    )
}
