//! Reads the reports to compare.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use kperf_experiment::find_stored_run;
use kperf_input::report_files::{expand_paths, read_saved_results};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_report::Report;
use kperf_results::compare::trim;

/// Reads the reports of both sides. Rejects a run that appears twice, on the same side or on both.
pub(super) fn read_sides(
    before: &[PathBuf],
    after: &[PathBuf],
) -> Result<(Vec<Report>, Vec<Report>), ExitError> {
    let (before, after) = (expand_paths(before)?, expand_paths(after)?);
    check_single_variant(&before)?;
    check_single_variant(&after)?;
    let directory = common_directory(before.iter().chain(&after));
    let mut before = read_reports(&before, &directory, |_| ())?;
    let mut after = read_reports(&after, &directory, |_| ())?;
    for (side, runs) in [("before", &mut before), ("after", &mut after)] {
        for run in runs {
            run.labels.insert("side".to_owned(), side.to_owned());
        }
    }
    let is_before = |run: &&Report| before.iter().any(|other| other.run_id == run.run_id);
    if let Some(duplicate) = after.iter().find(is_before) {
        let name = duplicate.label("file").unwrap_or_default();
        bail_usage!("{name}: the same run is listed both before and after the change");
    }
    Ok((before, after))
}

/// The differences between the variants of an experiment would count as noise, and hide any regression.
fn check_single_variant(files: &[PathBuf]) -> Result<(), ExitError> {
    let mut first_variants = BTreeMap::new();
    for file in files {
        let Some((run, _)) = find_stored_run(file) else {
            continue;
        };
        if *first_variants
            .entry(file.parent())
            .or_insert_with(|| run.levels.clone())
            != run.levels
        {
            bail_usage!(
                "{}: one side has several variants of an experiment, whose differences would hide a regression; pass the reports of one variant, or tabulate all with `kperf-host report DIR… --by NAME…`",
                file.display()
            );
        }
    }
    Ok(())
}

/// Reads the runs of a history. There may be hundreds, so unneeded data is dropped.
pub(super) fn read_history(files: &[PathBuf]) -> Result<Vec<Report>, ExitError> {
    let files = expand_paths(files)?;
    let directory = common_directory(files.iter());
    read_reports(&files, &directory, trim)
}

/// Reads the reports and adds each run's display name as the label `file`. `trim` drops unneeded data.
fn read_reports(
    files: &[PathBuf],
    directory: &Path,
    trim: fn(&mut Report),
) -> Result<Vec<Report>, ExitError> {
    let mut reports: Vec<Report> = Vec::new();
    for path in files {
        let mut report = read_report(path)
            .with_context(|| format!("cannot read a report from {}", path.display()))
            .or_exit(Exit::Usage)?;
        if reports.iter().any(|other| other.run_id == report.run_id) {
            bail_usage!(
                "{}: duplicate report for run {}; pass each run only once",
                path.display(),
                report.run_id
            );
        }
        report
            .labels
            .insert("file".to_owned(), display_name(path, directory));
        trim(&mut report);
        reports.push(report);
    }
    Ok(reports)
}

fn read_report(path: &Path) -> anyhow::Result<Report> {
    let report = read_saved_results(path)?.into_report()?;
    if run_result::network::main_metric(&report).is_some() {
        bail!(
            "`compare` does not support network benchmarks; gate them with --threshold or --tolerance"
        );
    }
    // A cancelled run is an invalid run, which must not prevent the comparison of the others.
    let was_cancelled = report.end_state() == Some(kperf_report::EndState::Interrupted);
    let has_results = kperf_results::compare::has_described_results(&report);
    if !has_results && report.phases.is_empty() && report.distributions.is_empty() && !was_cancelled
    {
        bail!(
            "the report contains no measurements; if it is a comparison or a table, keep it apart from the reports of runs"
        );
    }
    Ok(report)
}

/// Returns the deepest directory that contains all the files.
fn common_directory<'f>(files: impl Iterator<Item = &'f PathBuf>) -> PathBuf {
    let mut directories = files.filter_map(|file| file.parent());
    let mut common = directories.next().unwrap_or(Path::new("")).to_owned();
    for directory in directories {
        while !directory.starts_with(&common) && common.pop() {}
    }
    common
}

/// Returns a run's name for messages: `after/1` for `/tmp/after/1.json`.
fn display_name(file: &Path, directory: &Path) -> String {
    let name = file
        .strip_prefix(directory)
        .unwrap_or(file)
        .to_string_lossy();
    let name = name.strip_suffix(".gz").unwrap_or(&name);
    name.strip_suffix(".json").unwrap_or(name).to_owned()
}

#[cfg(test)]
mod tests;
