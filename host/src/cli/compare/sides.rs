//! Reads the reports to compare.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use kperf_report::{Report, SCHEMA};
use kperf_text::file::{self, Kind};

use crate::{
    cli::reports::documents,
    process::exit::{Exit, Failed, OrExit as _, bail_usage},
};

/// Reads the reports of both sides. Rejects a run that appears twice, on the same side or on both.
pub(super) fn read(
    before: &[PathBuf],
    after: &[PathBuf],
) -> Result<(Vec<Report>, Vec<Report>), Failed> {
    let (before, after) = (documents(before)?, documents(after)?);
    let folder = common_folder(before.iter().chain(&after));
    let mut before = reports(&before, &folder, |_| ())?;
    let mut after = reports(&after, &folder, |_| ())?;
    for (side, runs) in [("before", &mut before), ("after", &mut after)] {
        for run in runs {
            run.labels.insert("side".to_owned(), side.to_owned());
        }
    }
    let is_before = |run: &&Report| before.iter().any(|one| one.run_id == run.run_id);
    if let Some(both) = after.iter().find(is_before) {
        let name = both.label("file").unwrap_or_default();
        bail_usage!("{name}: the same run is listed both before and after the change");
    }
    Ok((before, after))
}

/// Reads the runs of a history. There may be hundreds, so unneeded data is dropped.
pub(super) fn read_all(files: &[PathBuf]) -> Result<Vec<Report>, Failed> {
    let files = documents(files)?;
    let folder = common_folder(files.iter());
    reports(&files, &folder, |report| {
        report.intervals = Vec::new();
        report.objects = Vec::new();
        report.documents = Vec::new();
        for phase in &mut report.phases {
            phase.raw = None;
        }
    })
}

/// Reads the reports and adds each run's display name as the label `file`. `trim` drops unneeded data.
fn reports(
    files: &[PathBuf],
    folder: &Path,
    shorten: fn(&mut Report),
) -> Result<Vec<Report>, Failed> {
    let mut reports: Vec<Report> = Vec::new();
    for path in files {
        let mut report = report(path)
            .with_context(|| format!("cannot read a report from {}", path.display()))
            .or_exit(Exit::Usage)?;
        if reports.iter().any(|known| known.run_id == report.run_id) {
            bail_usage!(
                "{}: duplicate report for run {}; pass each run only once",
                path.display(),
                report.run_id
            );
        }
        report.labels.insert("file".to_owned(), name(path, folder));
        shorten(&mut report);
        reports.push(report);
    }
    Ok(reports)
}

fn report(path: &Path) -> anyhow::Result<Report> {
    let text = file::read(path, Kind::REPORT).map_err(|error| error.problem)?;
    let report: Report = serde_json::from_str(&text)?;
    if report.schema != SCHEMA {
        bail!(
            "unsupported report schema `{}`; expected `{SCHEMA}`",
            report.schema
        );
    }
    if report.phases.is_empty() && report.distributions.is_empty() {
        bail!("the report contains no measurements");
    }
    Ok(report)
}

/// Returns the deepest directory that contains all the files.
fn common_folder<'f>(files: impl Iterator<Item = &'f PathBuf>) -> PathBuf {
    let mut folders = files.filter_map(|file| file.parent());
    let mut common = folders.next().unwrap_or(Path::new("")).to_owned();
    for folder in folders {
        while !folder.starts_with(&common) && common.pop() {}
    }
    common
}

/// Returns a run's name for messages: `after/1` for `/tmp/after/1.json`.
fn name(file: &Path, folder: &Path) -> String {
    let name = file.strip_prefix(folder).unwrap_or(file).to_string_lossy();
    let name = name.strip_suffix(".gz").unwrap_or(&name);
    name.strip_suffix(".json").unwrap_or(name).to_owned()
}

#[cfg(test)]
mod tests;
