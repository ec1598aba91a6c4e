//! The configuration of a generator that is named on the command line.

use std::path::Path;

use anyhow::Context as _;
use kperf_runtime::Plugin;
use kperf_text::file::{self, Kind};
use serde_json::{Map, Value};

use crate::{
    input::{document, overrides::Overrides},
    plugins::shorthands,
    process::exit_code::{Exit, ExitError, OrExit as _},
};

/// Applies the overrides to the file, or else to the generator's defaults. Returns `None` if there is neither a file nor an override.
pub fn read(
    plugin: &Plugin,
    file: Option<&Path>,
    overrides: &Overrides,
) -> Result<Option<Value>, ExitError> {
    let config = file.map(read_file).transpose()?;
    if overrides.is_empty() {
        return Ok(config);
    }
    let config = config.unwrap_or_else(|| defaults(plugin, overrides));
    overrides
        .apply(config, &plugin.manifest().config_schema)
        .map(Some)
        .or_exit(Exit::Usage)
}

pub fn read_file(path: &Path) -> Result<Value, ExitError> {
    let text = file::read(path, Kind::CONFIGURATION).or_exit(Exit::Usage)?;
    document::config_to_json(&text)
        .with_context(|| path.display().to_string())
        .or_exit(Exit::Usage)
}

/// If the overrides select another resource, only `version` is retained: the default namespace for pods, for example, does
/// not apply to nodes.
fn defaults(plugin: &Plugin, overrides: &Overrides) -> Value {
    let find = |key: &str| overrides.0.iter().find(|item| item.key() == key);
    // The keys `verb` and `steps` are alternatives to the default `path`.
    if plugin.manifest().name == shorthands::REQUEST
        && (find("verb").is_some() || find("steps").is_some())
    {
        return Map::new().into();
    }
    let mut defaults = plugin.default_config();
    let selected = find("resource").map(|item| item.value(&defaults, &Value::Null));
    if defaults["resource"].is_string()
        && selected.is_some_and(|resource| resource != defaults["resource"])
        && let Some(fields) = defaults.as_object_mut()
    {
        fields.retain(|key, _| key == "version");
    }
    defaults
}
