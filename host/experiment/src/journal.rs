//! The journal of an experiment: a header line, then one line for each change of a run's state or of the plan.
//!
//! Lines are only appended, so the journal survives a SIGKILL at any moment.

use std::{
    collections::BTreeMap,
    fs::{self, File, TryLockError},
    io::Write as _,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail, ensure};
use kperf_input::report_files::stored_path;
use kperf_process::atomic_file;
use kperf_text::file::{self, Kind};
use serde::{Deserialize, Serialize};

pub const SCHEMA: &str = "kperf-host/experiment/v1";
/// Commands that read all reports of a directory ignore this extension.
pub const FILE_NAME: &str = "experiment.jsonl";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Header {
    pub schema: String,
    pub factors: Vec<Factor>,
    pub seed: u64,
    pub table: TableOptions,
    /// The command line, without secrets.
    pub command: String,
    pub file_name: Option<String>,
    /// Without secrets. `None` for a file that only a plugin can parse.
    pub file_text: Option<String>,
    /// A digest of each file, plugin and flag that defines the runs.
    pub inputs: BTreeMap<String, String>,
    /// In the order of execution.
    pub runs: Vec<PlannedRun>,
}

/// A varied name and its values, in the user's order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Factor {
    pub name: String,
    pub levels: Vec<String>,
    /// True if the levels are only names, which set no variable, key or flag to their own value.
    #[serde(default)]
    pub has_names: bool,
}

/// The repetitions that `--resume` or an undecided gate added to the plan.
#[derive(Debug, Serialize, Deserialize)]
pub struct Extension {
    /// Replaces the command of the header.
    pub command: String,
    pub added_runs: Vec<PlannedRun>,
    /// See [`TableOptions::is_sequential`].
    #[serde(default)]
    pub is_sequential: bool,
}

/// The settings of a table, as written.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TableOptions {
    pub columns: Vec<String>,
    /// `NAME=VALUE`.
    pub baseline: Option<String>,
    pub tolerances: Vec<String>,
    /// `None` means true.
    pub fail_on_inconclusive: Option<bool>,
    /// True if the gate repeats until it has decided. Every later table of its runs needs the same correction.
    #[serde(default)]
    pub is_sequential: bool,
}

impl TableOptions {
    /// Takes each unset option from `defaults`. New tolerances define a new gate, which does not inherit an opt-out.
    #[must_use]
    pub fn or(self, defaults: Self) -> Self {
        let list = |own: Vec<String>, default| if own.is_empty() { default } else { own };
        let inherited = defaults
            .fail_on_inconclusive
            .filter(|_| self.tolerances.is_empty());
        Self {
            columns: list(self.columns, defaults.columns),
            baseline: self.baseline.or(defaults.baseline),
            tolerances: list(self.tolerances, defaults.tolerances),
            fail_on_inconclusive: self.fail_on_inconclusive.or(inherited),
            is_sequential: self.is_sequential || defaults.is_sequential,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedRun {
    /// The file name of the report.
    pub report: String,
    /// One level of each factor.
    pub levels: Vec<String>,
    /// Starts at 1.
    pub repetition: usize,
}

impl PlannedRun {
    /// The facts that let an exporter keep the runs apart at its destination.
    pub fn facts(&self, factors: &[Factor]) -> Vec<(String, String)> {
        let levels = factors.iter().zip(&self.levels);
        let variant: Vec<_> = levels
            .map(|(factor, level)| format!("{}={level}", factor.name))
            .collect();
        vec![
            ("experiment/variant".to_owned(), variant.join(" ")),
            (
                "experiment/repetition".to_owned(),
                self.repetition.to_string(),
            ),
        ]
    }
}

/// Returns the run of a report, and the factors, if the report is in the results directory of an experiment.
pub fn find_stored_run(report: &Path) -> Option<(PlannedRun, Vec<Factor>)> {
    let header = Progress::read(report.parent()?).ok()??.header;
    let name = report.file_name()?.to_str()?.trim_end_matches(".gz");
    let run = header.runs.into_iter().find(|run| run.report == name)?;
    Some((run, header.factors))
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunState {
    /// `None` if the run has not started, or was interrupted. Its report is then partial.
    pub end: Option<RunEnd>,
    /// The ID of a run whose objects may still exist.
    pub pending_cleanup: Option<String>,
    /// The namespaces of these objects. An empty name stands for the whole cluster. `None` if they are unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cleanup_scope: Option<Vec<String>>,
    /// The namespaces that are searched if the user may do so. They have denied a creation.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub denied_namespaces: Vec<String>,
    /// The collections of these objects, as `NAMESPACE/RESOURCE`. Empty if they are unknown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cleanup_collections: Vec<String>,
    /// Whether a `--resume` has reported a forbidden search. The next one repeats it, but continues if it is still forbidden.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_reported_forbidden_search: bool,
    /// Whether the `after` commands have yet to succeed.
    pub pending_after: bool,
    /// Whether an output has yet to receive the run.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pending_export: bool,
    /// The contexts and servers of all variants at the time of the change, if they are known.
    pub targets: Option<String>,
}

impl RunState {
    pub fn has_report(&self) -> bool {
        self.end.as_ref().is_some_and(|end| end.error.is_none())
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunEnd {
    /// The reason if the run has no report.
    pub error: Option<String>,
    /// The outcome that corresponds to `error`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outcome: Option<String>,
    /// Whether `error` rejects the input, which has no outcome of its own.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_invalid_input: bool,
}

/// The content of a journal.
#[derive(Debug)]
pub struct Progress {
    pub header: Header,
    /// One state for each of the header's runs.
    pub states: Vec<RunState>,
    /// The targets of the last line.
    pub targets: Option<String>,
    /// The length without a partly written last line.
    complete_bytes: usize,
}

impl Progress {
    /// Returns `None` if the directory has no journal.
    pub fn read(directory: &Path) -> anyhow::Result<Option<Self>> {
        let path = stored_path(directory.join(FILE_NAME));
        if !path.is_file() {
            return Ok(None);
        }
        let read = || Self::parse(&read_decompressed(&path)?);
        read().with_context(|| format!("cannot read {}; without this file, `kperf-host report DIR --by NAME` still tabulates the reports", path.display()))
    }

    fn parse(bytes: &[u8]) -> anyhow::Result<Option<Self>> {
        let Some(end) = bytes.iter().rposition(|byte| *byte == b'\n') else {
            return Ok(None);
        };
        let mut lines = bytes.split_at(end).0.split(|byte| *byte == b'\n');
        let mut header: Header = serde_json::from_slice(lines.next().unwrap_or_default())?;
        ensure!(
            header.schema == SCHEMA,
            "unsupported schema; expected `{SCHEMA}`"
        );
        let mut states = vec![RunState::default(); header.runs.len()];
        let mut targets = None;
        for line in lines {
            if line.starts_with(b"{") {
                let extension: Extension = serde_json::from_slice(line)?;
                header.command = extension.command;
                header.table.is_sequential |= extension.is_sequential;
                header.runs.extend(extension.added_runs);
                states.resize(header.runs.len(), RunState::default());
                continue;
            }
            let (index, state): (usize, RunState) = serde_json::from_slice(line)?;
            targets.clone_from(&state.targets);
            *states
                .get_mut(index)
                .context("a line refers to an unknown run")? = state;
        }
        let is_valid = |run: &PlannedRun| {
            !run.report.contains('/') && run.levels.len() == header.factors.len()
        };
        ensure!(
            header.runs.iter().all(is_valid),
            "the list of runs is corrupt"
        );
        Ok(Some(Self {
            header,
            states,
            targets,
            complete_bytes: end + 1,
        }))
    }
}

fn read_decompressed(path: &Path) -> anyhow::Result<Vec<u8>> {
    Ok(file::bytes(file::open(path, Kind::REPORT)?, Kind::REPORT)?)
}

/// A journal that is open for writing, and locked against other processes.
pub struct Journal {
    file: File,
    path: PathBuf,
}

impl Journal {
    /// Creates the journal if it does not exist, and decompresses it if it is compressed.
    pub fn open(directory: &Path) -> anyhow::Result<(Self, Option<Progress>)> {
        let path = directory.join(FILE_NAME);
        let stored = stored_path(path.clone());
        if stored != path {
            read_decompressed(&stored)
                .and_then(|bytes| Ok(atomic_file::replace(&path, &bytes)?))
                .and_then(|()| Ok(fs::remove_file(&stored)?))
                .with_context(|| format!("cannot decompress {}", stored.display()))?;
        }
        let file = fs::create_dir_all(directory)
            .and_then(|()| File::options().create(true).append(true).open(&path))
            .with_context(|| {
                format!(
                    "cannot write {}; choose another --results-dir",
                    path.display()
                )
            })?;
        // Some network file systems have no locks.
        if let Err(TryLockError::WouldBlock) = file.try_lock() {
            bail!(
                "the experiment in {} is still running in another process",
                directory.display()
            );
        }
        let progress = Progress::read(directory)?;
        file.set_len(
            progress
                .as_ref()
                .map_or(0, |progress| progress.complete_bytes as u64),
        )?;
        Ok((Self { file, path }, progress))
    }

    /// The first entry is the [`Header`]. Each later entry is the index of a run and its [`RunState`], or an [`Extension`].
    pub fn append(&self, entry: &impl Serialize) -> anyhow::Result<()> {
        let line = serde_json::to_string(entry)? + "\n";
        (&self.file)
            .write_all(line.as_bytes())
            .with_context(|| format!("cannot write {}", self.path.display()))
    }

    /// Makes the entries survive a power failure too.
    pub fn sync(&self) -> anyhow::Result<()> {
        (self.file.sync_data()).with_context(|| format!("cannot write {}", self.path.display()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn fuzz_journal() {
        let run = json!({"report": "a.json", "levels": ["1"], "repetition": 1});
        let header = json!({
            "schema": SCHEMA, "factors": [{"name": "n", "levels": ["1"]}], "seed": 1,
            "table": TableOptions::default(), "command": "", "inputs": {}, "runs": [run],
        });
        let (extension, state) = (
            json!({"command": "", "added_runs": [run]}),
            json!(RunState::default()),
        );
        let sample = format!("{header}\n[0,{state}]\n{extension}\n[1,{state}]\n[0,");
        kperf_test_support::fuzz(&[sample], |bytes| {
            let Ok(Some(progress)) = Progress::parse(bytes) else {
                return false;
            };
            assert_eq!(progress.states.len(), progress.header.runs.len());
            assert!(bytes[..progress.complete_bytes].ends_with(b"\n"));
            true
        });
    }
}
