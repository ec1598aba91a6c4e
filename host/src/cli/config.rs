//! Builds plugin configurations from `--config` and `--set`, and extracts the keys that are meant for the host.

use std::path::Path;

use anyhow::{Context as _, anyhow};
use kperf_cluster::access::{gate::Access, grant::Grant};
use kperf_results::threshold::ThresholdSpec;
use kperf_runtime::{ConfigError, Plugin};
use kperf_text::file::{self, Kind};
use serde_json::{Map, Value};

use crate::{
    cli::{output, run::read_by},
    input::{profile, recognise::is_read_as_by_kubernetes},
    process::exit::{Exit, Failed, OrExit as _, bail_usage},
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
    flags: impl FnOnce(Value) -> Value,
) -> Result<(Value, HostKeys), Failed> {
    let (config, keys) = match file {
        Some(file) => with_host_keys(plugin, file)?,
        None => (plugin.default_config(), HostKeys::default()),
    };
    let config = flags(set_keys(config, sets)?);
    let config = plugin
        .resolve_config(Some(config))
        .map_err(|error| placed(error, file, sets))
        .or_exit(Exit::Usage)?;
    Ok((config, keys))
}

fn with_host_keys(plugin: &Plugin, file: &Path) -> Result<(Value, HostKeys), Failed> {
    let mut config = if is_read_as_by_kubernetes(plugin) {
        read_by(file, yaml::Rules::Kubernetes).or_exit(Exit::Usage)?
    } else {
        read_config(file)?
    };
    let mut texts = |key: &str| -> Result<Vec<String>, Failed> {
        let Some(value) = config.as_object_mut().and_then(|keys| keys.remove(key)) else {
            return Ok(Vec::new());
        };
        serde_json::from_value(value)
            .with_context(|| format!("{}: `{key}` must be a list of strings", file.display()))
            .or_exit(Exit::Usage)
    };
    let (limits, grants) = (texts("thresholds")?, texts("grants")?);
    let place = |key: &str| format!("{}: {key}:", file.display());
    let keys = HostKeys {
        thresholds: thresholds(&place("thresholds"), &limits)?,
        grants: parse_grants(&place("grants"), &grants)?,
    };
    Ok((config, keys))
}

/// Returns a benchmark's access. A built-in plugin gets the grants that it requests, because the user selected it by
/// name. Other plugins get only the user's grants.
pub(super) fn benchmark_access(
    plugin: &Plugin,
    is_bundled: bool,
    keys: &HostKeys,
    flags: &[Grant],
) -> Result<Access, Failed> {
    let info = plugin.info();
    let mut grants = if is_bundled {
        parse_grants(&info.name, &info.wanted_grants)?
    } else {
        Vec::new()
    };
    grants.extend(keys.grants.iter().chain(flags).cloned());
    Ok(Access::by_user(grants))
}

/// Parses each string. A parse failure is a usage error.
pub(super) fn each<T>(
    texts: &[String],
    read: impl Fn(&str) -> anyhow::Result<T>,
) -> Result<Vec<T>, Failed> {
    let all = texts.iter().map(|text| read(text));
    all.collect::<anyhow::Result<_>>().or_exit(Exit::Usage)
}

fn parse_grants(place: &str, texts: &[String]) -> Result<Vec<Grant>, Failed> {
    each(texts, |text| text.parse().with_context(|| place.to_owned()))
}

/// Parses threshold expressions. `location` names their flag or key in error messages.
pub(super) fn thresholds(place: &str, texts: &[String]) -> Result<Vec<ThresholdSpec>, Failed> {
    each(texts, |text| {
        ThresholdSpec::parse(text).with_context(|| format!("{place} {}", kperf_text::word(text)))
    })
}

pub(super) fn labels(texts: &[String]) -> Result<Vec<(String, String)>, Failed> {
    each(texts, |text| {
        let label = text.split_once('=');
        let (key, value) = label.with_context(|| {
            format!("{}: expected KEY=VALUE", kperf_text::flag("--label", text))
        })?;
        Ok((key.to_owned(), value.to_owned()))
    })
}

pub(super) fn read_config(path: &Path) -> Result<Value, Failed> {
    let text = file::read(path, Kind::CONFIGURATION).or_exit(Exit::Usage)?;
    profile::yaml_value(&text)
        .with_context(|| path.display().to_string())
        .or_exit(Exit::Usage)
}

/// Adds the file name to validation errors, and line numbers unless `sets` changed the configuration.
fn placed(mut error: ConfigError, path: Option<&Path>, sets: &[String]) -> anyhow::Error {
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
            if let Some((line, _)) = yaml::place(&text, &keys) {
                problem.message = format!("{} (line {line})", problem.message);
            }
        }
    }
    anyhow!("{}: {error}", path.display())
}

/// Returns a generator's default configuration, as the base for `sets`. If `sets` selects another resource, only
/// `version` is retained: the default namespace for pods, for example, does not apply to nodes.
pub(super) fn sample(plugin: &Plugin, sets: &[String]) -> Value {
    let mut sample = plugin.default_config();
    let own = sample
        .get("resource")
        .and_then(Value::as_str)
        .map(str::to_owned);
    let chosen = sets.iter().find_map(|set| set.strip_prefix("resource="));
    if let (Some(fields), Some(own), Some(chosen)) = (sample.as_object_mut(), own, chosen)
        && chosen.trim_matches('"') != own
    {
        fields.retain(|key, _| key == "version");
    }
    sample
}

pub(super) fn set_keys(mut config: Value, sets: &[String]) -> Result<Value, Failed> {
    // An empty file is an empty configuration.
    if config.is_null() {
        config = Value::Object(Map::new());
    }
    let Value::Object(object) = &mut config else {
        bail_usage!("cannot apply --set: the configuration is not a mapping of keys to values");
    };
    for set in sets {
        output::assign(object, set)
            .with_context(|| kperf_text::flag("--set", set))
            .or_exit(Exit::Usage)?;
    }
    Ok(config)
}
