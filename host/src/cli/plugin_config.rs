//! Builds plugin configurations from `--config` and `--set`, and extracts the keys that are meant for the host.

use std::path::Path;

use anyhow::{Context as _, anyhow};
use kperf_cluster::access::{authorization_gate::Access, grant::Grant};
use kperf_results::threshold::{ParseError, ThresholdSpec};
use kperf_runtime::{ConfigError, Plugin};
use kperf_text::file::{self, Kind};
use serde_json::{Map, Value};

use crate::{
    cli::{grant_flags::GrantArgs, output_flags, run::read_yaml},
    input::{file_types::file_types, profile, units},
    plugins::shorthands,
    process::exit_code::{Exit, ExitError, OrExit as _, bail_usage},
};

/// Keys in a benchmark's configuration file that the host reads instead of the plugin.
#[derive(Default)]
pub(super) struct HostKeys {
    pub(super) thresholds: Vec<ThresholdSpec>,
    grants: Vec<Grant>,
}

/// Builds and validates a benchmark's configuration. Starts from the user's file or the plugin's default, then applies
/// `sets` and `apply_flags`. Only the user's file may contain host keys.
pub(super) fn benchmark_config(
    plugin: &Plugin,
    file: Option<&Path>,
    sets: &[String],
    apply_flags: impl FnOnce(Value) -> Value,
) -> Result<(Value, HostKeys), ExitError> {
    let (config, keys) = match file {
        Some(file) => read_with_host_keys(plugin, file)?,
        None => (plugin.default_config(), HostKeys::default()),
    };
    let config = apply_flags(apply_sets(config, sets)?);
    let config = units::resolve_config(plugin, Some(config))
        .map_err(|error| add_error_locations(error, file, sets))
        .or_exit(Exit::Usage)?;
    Ok((config, keys))
}

/// Returns whether the plugin's configuration is also the input file of a tool that parses YAML by Kubernetes' rules.
fn uses_kubernetes_yaml_rules(plugin: &Plugin) -> bool {
    let types = file_types(plugin.manifest()).unwrap_or_default();
    types.iter().any(|file_type| {
        file_type.file.is_none() && file_type.yaml_rules() == yaml::Rules::Kubernetes
    })
}

fn read_with_host_keys(plugin: &Plugin, file: &Path) -> Result<(Value, HostKeys), ExitError> {
    let mut config = if uses_kubernetes_yaml_rules(plugin) {
        read_yaml(file, yaml::Rules::Kubernetes).or_exit(Exit::Usage)?
    } else {
        read_config(file)?
    };
    let mut items = config["thresholds"].as_array().into_iter().flatten();
    if let Some(index) = items.position(Value::is_object) {
        bail_usage!(
            "{}: thresholds[{index}]: `window`, `abortOnFail` and `preset` apply only to load tests, not to benchmarks; \
             write the threshold as a string such as `response p99 < 1s`",
            file.display()
        );
    }
    let mut take_strings = |key: &str| -> Result<Vec<String>, ExitError> {
        let Some(value) = config.as_object_mut().and_then(|keys| keys.remove(key)) else {
            return Ok(Vec::new());
        };
        serde_json::from_value(value)
            .with_context(|| format!("{}: `{key}` must be a list of strings", file.display()))
            .or_exit(Exit::Usage)
    };
    let (expressions, grants) = (take_strings("thresholds")?, take_strings("grants")?);
    let location = |key: &str| format!("{}: {key}:", file.display());
    let thresholds = parse_thresholds(&location("thresholds"), &expressions)?
        .into_iter()
        .enumerate();
    let keys = HostKeys {
        thresholds: thresholds
            .map(|(index, threshold)| {
                threshold.with_location(format!("{}: thresholds[{index}]", file.display()))
            })
            .collect(),
        grants: parse_grants(&location("grants"), &grants)?,
    };
    Ok((config, keys))
}

/// Returns a benchmark's access. A built-in plugin gets the grants that it requests, because the user selected it by
/// name. Other plugins get only the user's grants.
pub(super) fn benchmark_access(
    plugin: &Plugin,
    is_builtin: bool,
    keys: &HostKeys,
    flags: &GrantArgs,
) -> Result<Access, ExitError> {
    let info = plugin.manifest();
    let mut grants = if is_builtin {
        parse_grants(&info.name, &info.wanted_grants)?
    } else {
        Vec::new()
    };
    grants.extend(keys.grants.iter().cloned());
    let mut access = Access::for_user_profile(grants);
    flags.add_to(&mut access.policy);
    Ok(access)
}

/// Parses each string. A parse failure is a usage error.
pub(super) fn parse_each<T>(
    texts: &[String],
    parse: impl Fn(&str) -> anyhow::Result<T>,
) -> Result<Vec<T>, ExitError> {
    let results = texts.iter().map(|text| parse(text));
    results.collect::<anyhow::Result<_>>().or_exit(Exit::Usage)
}

fn parse_grants(location: &str, texts: &[String]) -> Result<Vec<Grant>, ExitError> {
    parse_each(texts, |text| {
        text.parse().with_context(|| location.to_owned())
    })
}

/// Parses thresholds on a whole run. `location` names their flag or key in error messages.
pub(super) fn parse_thresholds(
    location: &str,
    texts: &[String],
) -> Result<Vec<ThresholdSpec>, ExitError> {
    parse_thresholds_with(location, texts, ThresholdSpec::parse)
}

/// Parses the values of `--threshold` for a load, which may have options or be presets.
pub(super) fn parse_load_thresholds(texts: &[String]) -> Result<Vec<ThresholdSpec>, ExitError> {
    parse_thresholds_with("--threshold", texts, ThresholdSpec::parse_for_load)
}

fn parse_thresholds_with(
    location: &str,
    texts: &[String],
    parse: fn(&str) -> Result<ThresholdSpec, ParseError>,
) -> Result<Vec<ThresholdSpec>, ExitError> {
    parse_each(texts, |text| {
        parse(text).with_context(|| format!("{location} {}", kperf_text::shell_quote(text)))
    })
}

pub(super) fn parse_labels(texts: &[String]) -> Result<Vec<(String, String)>, ExitError> {
    parse_each(texts, |text| {
        let label = text.split_once('=');
        let (key, value) = label.with_context(|| {
            format!("{}: expected KEY=VALUE", kperf_text::flag("--label", text))
        })?;
        Ok((key.to_owned(), value.to_owned()))
    })
}

pub(super) fn read_config(path: &Path) -> Result<Value, ExitError> {
    let text = file::read(path, Kind::CONFIGURATION).or_exit(Exit::Usage)?;
    profile::yaml_to_json(&text)
        .with_context(|| path.display().to_string())
        .or_exit(Exit::Usage)
}

/// Adds the file name to validation errors, and line numbers unless `sets` changed the configuration.
fn add_error_locations(
    mut error: ConfigError,
    path: Option<&Path>,
    sets: &[String],
) -> anyhow::Error {
    let Some(path) = path else {
        return error.into();
    };
    // A pipe cannot be read twice.
    if path.is_file()
        && sets.is_empty()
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

/// Returns a generator's default configuration, as the base for `sets`. If `sets` selects another resource, only
/// `version` is retained: the default namespace for pods, for example, does not apply to nodes.
pub(super) fn generator_defaults(plugin: &Plugin, sets: &[String]) -> Value {
    // The keys `verb` and `steps` are alternatives to the default `path`.
    let replaces_path =
        |set: &String| matches!(set.split(['=', '.', '[']).next(), Some("verb" | "steps"));
    if plugin.manifest().name == shorthands::REQUEST && sets.iter().any(replaces_path) {
        return Value::Object(Map::new());
    }
    let mut defaults = plugin.default_config();
    let default_resource = defaults
        .get("resource")
        .and_then(Value::as_str)
        .map(str::to_owned);
    let selected_resource = sets.iter().find_map(|set| set.strip_prefix("resource="));
    if let (Some(fields), Some(default_resource), Some(selected_resource)) = (
        defaults.as_object_mut(),
        default_resource,
        selected_resource,
    ) && selected_resource.trim_matches('"') != default_resource
    {
        fields.retain(|key, _| key == "version");
    }
    defaults
}

pub(super) fn apply_sets(mut config: Value, sets: &[String]) -> Result<Value, ExitError> {
    // An empty file is an empty configuration.
    if config.is_null() {
        config = Value::Object(Map::new());
    }
    let Value::Object(object) = &mut config else {
        bail_usage!("cannot apply --set: the configuration is not a mapping of keys to values");
    };
    for set in sets {
        output_flags::assign(object, set)
            .with_context(|| kperf_text::flag("--set", set))
            .or_exit(Exit::Usage)?;
    }
    Ok(config)
}
