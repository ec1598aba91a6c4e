//! Splits the file of a benchmark into the common keys and the plugin's own configuration.

use std::{collections::BTreeMap, path::Path};

use anyhow::{Context as _, anyhow};
use kperf_runtime::{ConfigError, Plugin};
use kperf_text::file::{self, Kind};
use serde::Deserialize;
use serde_json::Value;

use super::{
    common_keys::CommonKeys,
    file_types::file_types,
    overrides::{Overrides, read_yaml},
    profile::{Document, FieldReader, ProfileError},
    units,
};
use crate::{
    plugins::file_access::FileAccess,
    process::exit_code::{Exit, ExitError, OrExit as _},
};

#[derive(Clone, Debug)]
pub struct BenchmarkFile {
    /// The plugin's own keys, validated against its schema.
    pub config: Value,
    pub common: CommonKeys,
}

/// The schema keyword `x-common-keys`. Without it, the host reads only `thresholds` and `grants`.
#[derive(Default, Deserialize)]
#[serde(default)]
struct OptIn {
    /// Maps other names to the common keys that they stand for.
    aliases: BTreeMap<String, String>,
}

/// Reads the user's file, or else the plugin's default configuration, and applies the overrides. The default
/// configuration cannot set common keys.
pub fn read(
    plugin: &Plugin,
    file: Option<&Path>,
    overrides: &Overrides,
    _files: &FileAccess,
) -> Result<BenchmarkFile, ExitError> {
    let BenchmarkFile { config, common } = match file {
        Some(file) => split(plugin, file).or_exit(Exit::Usage)?,
        None => BenchmarkFile {
            config: plugin.default_config(),
            common: CommonKeys::default(),
        },
    };
    let config = overrides
        .apply(config, &plugin.manifest().config_schema)
        .or_exit(Exit::Usage)?;
    let config = units::resolve_config(plugin, Some(config))
        .map_err(|error| add_error_locations(error, file, overrides))
        .or_exit(Exit::Usage)?;
    Ok(BenchmarkFile { config, common })
}

fn split(plugin: &Plugin, file: &Path) -> anyhow::Result<BenchmarkFile> {
    let keyword = plugin.manifest().config_schema.get("x-common-keys");
    let opt_in = keyword
        .map(OptIn::deserialize)
        .transpose()
        .context("invalid `x-common-keys`")?;
    let document = read_document(plugin, file)?;
    let mut config = document.to_json().map_err(ProfileError::from)?;
    let written_name = |key| {
        let mut aliases = opt_in.as_ref()?.aliases.iter();
        let alias =
            aliases.find(|(alias, name)| *name == key && document.value.get(alias).is_some());
        Some(alias.map_or(key, |(alias, _)| alias.as_str()))
    };
    let mut reader = FieldReader::new(&document, false);
    let common = CommonKeys::read(&mut reader, written_name);
    if !reader.problems.is_empty() {
        return Err(ProfileError::new(reader.problems).into());
    }
    if let Some(keys) = config.as_object_mut() {
        for key in ["thresholds", "grants"]
            .into_iter()
            .chain(written_name("setup"))
        {
            keys.remove(key);
        }
    }
    Ok(BenchmarkFile { config, common })
}

/// A configuration that is also the input file of another tool is parsed by the rules of that tool.
fn read_document(plugin: &Plugin, file: &Path) -> anyhow::Result<Document> {
    let types = file_types(plugin.manifest()).unwrap_or_default();
    let rules = yaml::Rules::Kubernetes;
    if types
        .iter()
        .any(|file_type| file_type.file.is_none() && file_type.yaml_rules() == rules)
    {
        return Ok(Document::from_json(&read_yaml(file, rules)?, file));
    }
    Ok(Document::parse(
        &file::read(file, Kind::CONFIGURATION)?,
        file,
        false,
    )?)
}

/// Adds the file name to validation errors, and line numbers unless overrides changed the configuration.
fn add_error_locations(
    mut error: ConfigError,
    path: Option<&Path>,
    overrides: &Overrides,
) -> anyhow::Error {
    let Some(path) = path else {
        return error.into();
    };
    // A pipe cannot be read twice.
    if path.is_file()
        && overrides.is_empty()
        && let Ok(text) = file::read(path, Kind::CONFIGURATION)
    {
        for problem in &mut error.problems {
            let keys = problem.pointer.replace('/', ".");
            if let Some((line, _)) = yaml::locate(&text, &keys) {
                problem.message = format!("{} (line {line})", problem.message);
            }
        }
    }
    anyhow!("{}: {error}", path.display())
}
