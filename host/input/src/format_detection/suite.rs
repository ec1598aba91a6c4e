//! Suites: files that list several runs. The declaration of the file type names the keys of the entries.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use serde_json::Value;

use crate::{file_types::SuiteKeys, profile};

/// One run of a suite.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SuiteTest {
    pub name: Option<String>,
    /// The file to run.
    pub file: PathBuf,
    /// Files with template variables. Later files take precedence.
    pub variable_files: Vec<PathBuf>,
}

/// Parses a suite, and resolves its paths.
pub(super) fn read(text: &str, keys: &SuiteKeys, path: &Path) -> anyhow::Result<Vec<SuiteTest>> {
    let mut tests = parse(text, keys).unwrap_or_default();
    let suite_path = std::path::absolute(path)?;
    for test in &mut tests {
        for path in std::iter::once(&mut test.file).chain(&mut test.variable_files) {
            *path = resolve_suite_path(path, &suite_path)?;
        }
    }
    Ok(tests)
}

/// Returns `None` unless the text is a list whose entries all name a file.
pub(super) fn parse(text: &str, keys: &SuiteKeys) -> Option<Vec<SuiteTest>> {
    // Avoids parsing megabytes of a log as YAML.
    if !text.contains(&keys.file) {
        return None;
    }
    let document = profile::yaml_to_json(text).ok()?;
    let entries = document.as_array().filter(|entries| !entries.is_empty())?;
    entries
        .iter()
        .map(|entry| parse_test(entry, keys))
        .collect()
}

fn parse_test(entry: &Value, keys: &SuiteKeys) -> Option<SuiteTest> {
    let optional = |key: Option<&String>| entry.get(key?).filter(|value| !value.is_null());
    let path = |value: &Value| value.as_str().map(PathBuf::from);
    let name = optional(keys.name.as_ref()).map(|name| {
        name.as_str()
            .map_or_else(|| name.to_string(), str::to_owned)
    });
    let variable_files = match optional(keys.variables.as_ref()) {
        Some(files) => files.as_array()?.iter().map(path).collect::<Option<_>>()?,
        None => Vec::new(),
    };
    Some(SuiteTest {
        name: name.filter(|name| !name.is_empty()),
        file: path(entry.get(&keys.file)?)?,
        variable_files,
    })
}

/// Paths in a suite are relative to the directory in which the suite's own tool is started: the current directory, or an
/// ancestor of the suite file.
fn resolve_suite_path(path: &Path, suite: &Path) -> anyhow::Result<PathBuf> {
    let in_ancestors = suite
        .ancestors()
        .skip(1)
        .map(|directory| directory.join(path));
    std::iter::once(path.to_owned())
        .chain(in_ancestors)
        .find(|path| path.is_file())
        .with_context(|| {
            format!(
                "{}: cannot find {} in the current directory or in any parent directory of the suite",
                suite.display(),
                kperf_text::line(&path.to_string_lossy())
            )
        })
}
