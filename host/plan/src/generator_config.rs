//! The configuration of a generator that is named on the command line.

use std::path::Path;

use anyhow::Context as _;
use kperf_input::{
    document::{self, ProfileError},
    overrides::{Override, Overrides},
    request_config,
    settings::Settings,
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_runtime::Plugin;
use kperf_text::file::{self, Kind};
use kperf_variables::{is_typed_parameter, written_text};
use serde_json::{Map, Value};

/// Applies the overrides to the file, or else to the generator's defaults. Returns `None` if there is neither a file nor an override.
pub fn read(
    plugin: &Plugin,
    file: Option<&Path>,
    overrides: &Overrides,
    settings: &mut Settings,
) -> Result<Option<Value>, ExitError> {
    let is_request = request_config::is_generator(&plugin.manifest().name);
    let parse = match is_request {
        true => document::request_to_json,
        false => document::config_to_json,
    };
    let config = file.map(|path| read_with(path, parse)).transpose()?;
    if overrides.is_empty() {
        return Ok(config);
    }
    let config = config.unwrap_or_else(|| defaults(plugin, overrides));
    let mut config = overrides
        .apply_and_record(config, &plugin.manifest().config_schema, settings)
        .or_exit(Exit::Usage)?;
    if is_request {
        for (index, item) in overrides.0.iter().enumerate() {
            let mut later = overrides.0.iter().skip(index + 1);
            let is_overridden = later.any(|other| item.path.starts_with(&other.path));
            if !is_overridden {
                restore_text(&mut config, item);
            }
        }
    }
    Ok(Some(config))
}

/// Restores the text of an override as the user typed it. The schema of `request` accepts any scalar as a query parameter,
/// header, variable or operand, so `--set query.version=1.30` has been parsed as the number 1.3.
fn restore_text(config: &mut Value, item: &Override) {
    let path: Vec<&str> = item.path.iter().map(String::as_str).collect();
    // Examples: `query.version`, `steps.0.headers.X-Id` and `steps.0.check.status.equals`.
    let ([section, name] | ["steps", _, section, name] | ["steps", _, section @ "check", _, name]) =
        path[..]
    else {
        return;
    };
    let pointer = format!("/{}", path.join("/"));
    let Some(value) = config
        .pointer_mut(&pointer)
        .filter(|value| !value.is_null())
    else {
        return;
    };
    let with_text = item.keep_text(value.clone());
    match (section, written_text(&with_text)) {
        // The API server parses some parameters as numbers or booleans. All other parameters and headers are plain text.
        ("query", _) if is_typed_parameter(name) => {}
        ("query" | "headers", Some(text)) => *value = text.into(),
        // `exists` is a boolean. Other operands and variables keep both their type and their text.
        ("check", _) if name == "exists" => {}
        ("variables" | "check", _) => *value = with_text.clone(),
        _ => {}
    }
}

pub fn read_file(path: &Path) -> Result<Value, ExitError> {
    read_with(path, document::config_to_json)
}

fn read_with(
    path: &Path,
    parse: fn(&str) -> Result<Value, ProfileError>,
) -> Result<Value, ExitError> {
    let text = file::read(path, Kind::CONFIGURATION).or_exit(Exit::Usage)?;
    parse(&text)
        .with_context(|| path.display().to_string())
        .or_exit(Exit::Usage)
}

/// If the overrides select another resource, only `version` is retained: the default namespace for pods, for example, does
/// not apply to nodes.
fn defaults(plugin: &Plugin, overrides: &Overrides) -> Value {
    let find = |key: &str| overrides.0.iter().find(|item| item.key() == key);
    // The keys `verb` and `steps` are alternatives to the default `path`.
    if request_config::is_generator(&plugin.manifest().name)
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
