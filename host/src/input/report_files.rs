//! Finds and reads saved reports.

use std::{
    io,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, bail};
use kperf_report::{Report, SCHEMA};
use kperf_text::file::{self, Kind};
use serde::{Deserialize, de::IgnoredAny};

use crate::process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};

/// Returns the report paths in argument order. The files of a directory are sorted by name.
pub fn expand_paths(arguments: &[PathBuf]) -> Result<Vec<PathBuf>, ExitError> {
    let mut paths = Vec::with_capacity(arguments.len());
    for path in arguments {
        if !path.is_dir() {
            paths.push(path.clone());
            continue;
        }
        let mut files = list_reports(path)
            .with_context(|| format!("cannot read directory {}", path.display()))
            .or_exit(Exit::Usage)?;
        if files.is_empty() {
            bail_usage!("no .json or .json.gz files in directory {}", path.display());
        }
        files.sort();
        paths.append(&mut files);
    }
    Ok(paths)
}

/// The name that `gzip` gives a file.
pub fn compressed_path(path: &Path) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(".gz");
    name.into()
}

/// Returns the compressed file, if `gzip` has replaced the file at `path`.
pub fn stored_path(path: PathBuf) -> PathBuf {
    let compressed = compressed_path(&path);
    match !path.exists() && compressed.is_file() {
        true => compressed,
        false => path,
    }
}

fn list_reports(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let is_hidden = name.starts_with('.');
        if !is_hidden && (name.ends_with(".json") || name.ends_with(".json.gz")) && path.is_file() {
            paths.push(path);
        }
    }
    Ok(paths)
}

/// The content of a file that an earlier run wrote.
pub enum SavedResults {
    Report(Box<Report>),
    /// The results file of a network benchmark. `has_tool` is true if the file names its measurement tool.
    Network {
        has_tool: bool,
    },
}

/// The top-level fields that identify the format of a JSON file.
#[derive(Deserialize)]
struct FormatProbe {
    schema: Option<String>,
    results: Option<Vec<IgnoredAny>>,
    benchmark: Option<IgnoredAny>,
    #[serde(
        rename = "perSpecResults",
        alias = "totalReceivedBytes",
        alias = "loadSpec"
    )]
    kperf_marker: Option<IgnoredAny>,
}

/// Reads a file, or standard input if the path is `-`. The caller adds the path to errors.
pub fn read_saved_results(path: &Path) -> anyhow::Result<SavedResults> {
    const HINT: &str = "`--output json=FILE` writes a report";
    let text = if path == Path::new("-") {
        file::read_from(io::stdin(), Kind::REPORT)?
    } else {
        file::read(path, Kind::REPORT).map_err(|error| error.problem)?
    };
    let parsed = match serde_json::from_str::<Report>(&text) {
        Ok(report) if report.schema == SCHEMA => return Ok(SavedResults::Report(Box::new(report))),
        parsed => parsed,
    };
    let probe = match serde_json::from_str::<FormatProbe>(&text) {
        Ok(probe) => probe,
        Err(error) if text.trim_start().starts_with('{') => {
            bail!("truncated or corrupt report: {error}")
        }
        Err(_) => bail!("the file is not a JSON object; {HINT}"),
    };
    match (probe.schema, parsed) {
        (Some(schema), Err(error)) if schema == SCHEMA => bail!("corrupt report: {error}"),
        (Some(schema), _) => bail!("unsupported report schema `{schema}`; expected `{SCHEMA}`"),
        (None, _) if probe.results.is_some() => Ok(SavedResults::Network {
            has_tool: probe.benchmark.is_some(),
        }),
        (None, _) if probe.kperf_marker.is_some() => {
            bail!("the file is in kperf's JSON format, which has no histograms; {HINT}")
        }
        (None, _) => bail!("not a kperf-host report (no `schema` field); {HINT}"),
    }
}
