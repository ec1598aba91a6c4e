//! Builds plugin configurations from `--config` and `--set`.

use std::path::Path;

use anyhow::Context as _;
use kperf_cluster::access::{authorization_gate::Access, grant::Grant};
use kperf_results::threshold::{ParseError, ThresholdSpec};
use kperf_runtime::Plugin;
use kperf_text::file::{self, Kind};
use serde_json::{Map, Value};

use crate::{
    cli::{grant_flags::GrantArgs, output_flags},
    input::{common_keys::CommonKeys, profile},
    plugins::shorthands,
    process::exit_code::{Exit, ExitError, OrExit as _, bail_usage},
};

/// Returns a benchmark's access. A built-in plugin gets the grants that it requests, because the user selected it by
/// name. Other plugins get only the user's grants.
pub(super) fn benchmark_access(
    plugin: &Plugin,
    is_builtin: bool,
    keys: &CommonKeys,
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
