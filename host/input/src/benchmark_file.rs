//! Splits the file of a benchmark into the common keys and the plugin's own configuration.
//!
//! The *common keys*, such as `variables`, `setup` and `thresholds`, are read by the host. A plugin opts in to all of them
//! with `x-common-keys` in its manifest.

use std::{collections::BTreeSet, path::Path};

use anyhow::{Context as _, anyhow, bail, ensure};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_runtime::{CommonKeysOptIn, ConfigError, Plugin, PluginManifest, unknown_key_message};
use kperf_text::file::{self, Kind};
use kperf_variables::{
    Variables, fill_typed_fields, manifest_fields, remove_written_texts, used_in,
};
use serde_json::{Map, Value, json};

use super::{
    common_keys::{COMMON_KEYS, CommonKeys},
    document::{Document, FieldReader, ProfileError},
    file_types::file_types,
    keys::{key_names, schema},
    overrides::Overrides,
    settings::differ,
    units,
    variables::{Format, ResolvedVariables, check_growth, variants::Source},
};
use crate::plugins::file_access::FileAccess;

/// The common keys that the host reads even without `x-common-keys`.
const BASIC_KEYS: [&str; 2] = ["thresholds", "grants"];

#[derive(Clone, Debug)]
pub struct BenchmarkFile {
    /// The plugin's own keys, validated against its schema.
    pub config: Value,
    pub common: CommonKeys,
}

/// Reads the user's file, or else the plugin's default configuration, and applies the overrides. The default
/// configuration cannot set common keys. `flags` set keys of the plugin, even if a variable has the same name.
pub fn read(
    plugin: &Plugin,
    file: Option<&Path>,
    overrides: &Overrides,
    flags: &Overrides,
    files: &FileAccess,
) -> Result<BenchmarkFile, ExitError> {
    let document = file
        .map(|file| read_document(plugin, file))
        .transpose()
        .or_exit(Exit::Usage)?;
    resolve(plugin, document, file, overrides, flags, files)
}

/// Like [`read`], for the content of a file that is embedded in another configuration. `key` names it in errors.
pub fn from_value(
    plugin: &Plugin,
    value: &Value,
    key: &str,
    files: &FileAccess,
) -> Result<BenchmarkFile, ExitError> {
    let document = Document::from_json(value, Path::new(key));
    let none = &Overrides::default();
    resolve(plugin, Some(document), None, none, none, files)
}

/// Like [`read`], with the result of [`read_document`].
pub fn resolve(
    plugin: &Plugin,
    document: Option<Document>,
    file: Option<&Path>,
    overrides: &Overrides,
    flags: &Overrides,
    files: &FileAccess,
) -> Result<BenchmarkFile, ExitError> {
    let parts = match &plugin.manifest().declarations.common_keys {
        Some(opt_in) => {
            let document = document.unwrap_or_else(|| default_document(plugin));
            split_all_keys(document, plugin, opt_in, overrides, files)
        }
        None => split_host_keys(document.as_ref(), plugin, overrides),
    };
    let BenchmarkFile {
        mut config,
        mut common,
    } = parts.or_exit(Exit::Usage)?;
    if !plugin.manifest().declarations.accepts_written_scalars {
        remove_written_texts(&mut config);
    }
    let changed = flags
        .apply(config.clone(), &plugin.manifest().config_schema)
        .or_exit(Exit::Usage)?;
    for flag in &flags.0 {
        if differ(&config[flag.key()], changed.get(flag.key())) {
            common
                .settings
                .record_change(flag.origin.clone(), flag.key());
        }
    }
    let is_as_written = overrides.is_empty() && flags.is_empty();
    let config = units::resolve_config(plugin, Some(changed))
        .map_err(|error| add_common_keys(error, plugin.manifest(), &common))
        .map_err(|error| add_error_locations(error, file, &common, is_as_written))
        .or_exit(Exit::Usage)?;
    Ok(BenchmarkFile { config, common })
}

/// The schema of a plugin's configuration file: the plugin's own keys and, with `x-common-keys`, those of the host.
pub fn file_schema(manifest: &PluginManifest) -> Value {
    let mut file = manifest.config_schema.clone();
    let properties = file.get_mut("properties").and_then(Value::as_object_mut);
    let Some(properties) = properties.filter(|_| manifest.declarations.common_keys.is_some())
    else {
        return file;
    };
    for key in COMMON_KEYS {
        let mut property = schema::property(key);
        if let Some(default) = properties.get(key.name).and_then(|own| own.get("default")) {
            property["default"] = default.clone();
        }
        for pointer in ["/items/properties", "/items/anyOf/0/properties"] {
            if let Some(Value::Object(entry_keys)) = property.pointer_mut(pointer) {
                entry_keys
                    .values_mut()
                    .filter_map(Value::as_object_mut)
                    .for_each(make_nullable);
            }
        }
        properties.insert(key.name.to_owned(), property);
    }
    file
}

/// The common keys of a file belong to the host, so only `--set` reaches a plugin's own key with such a name.
fn is_hidden_by_common_key(schema: &Value, key: &str) -> bool {
    matches!(key, "setup" | "observe" | "experiment" | "controlPlane")
        && !schema["properties"][key].is_null()
}

/// Describes an optional key as the schemas of plugins do: null is allowed, and there is no default to fill in.
fn make_nullable(keywords: &mut Map<String, Value>) {
    keywords.remove("default");
    match keywords.get_mut("type") {
        Some(Value::Array(types)) => types.push(json!("null")),
        Some(single) => *single = json!([single, "null"]),
        None => {}
    }
}

/// Without `x-common-keys`, all overrides, and all keys except `thresholds` and `grants`, belong to the plugin.
fn split_host_keys(
    document: Option<&Document>,
    plugin: &Plugin,
    overrides: &Overrides,
) -> anyhow::Result<BenchmarkFile> {
    let mut file = match document {
        Some(document) => split(document, ResolvedVariables::default(), &BASIC_KEYS)?,
        None => BenchmarkFile {
            config: plugin.default_config(),
            common: CommonKeys::default(),
        },
    };
    let schema = &plugin.manifest().config_schema;
    file.config = overrides.apply_and_record(file.config, schema, &mut file.common.settings)?;
    Ok(file)
}

/// For a plugin with `x-common-keys`: applies the overrides, substitutes the variables, and splits off all common keys.
fn split_all_keys(
    mut document: Document,
    plugin: &Plugin,
    opt_in: &CommonKeysOptIn,
    overrides: &Overrides,
    files: &FileAccess,
) -> anyhow::Result<BenchmarkFile> {
    let schema = &plugin.manifest().config_schema;
    let own_keys = schema["properties"]
        .as_object()
        .into_iter()
        .flatten()
        .map(|(key, _)| key.as_str());
    // An override of a hidden key goes to the plugin after the split, unless a declared variable has that name.
    let is_variable = |name: &str| document.value["variables"].get(name).is_some();
    let (hidden, overrides) = (overrides.0.iter().cloned())
        .partition(|item| is_hidden_by_common_key(schema, item.key()) && !is_variable(item.key()));
    let overrides = &Overrides(overrides);
    let format = Format {
        keys: own_keys.chain(key_names(COMMON_KEYS)).collect(),
        schema,
        templates: &opt_in.templates,
    };
    let written = document.to_json().map_err(ProfileError::from)?;
    let mut variables = format.resolve(&mut document, overrides)?;
    let source = Source {
        // `variables.file` is null if there are neither variables nor overrides.
        file: if variables.file.is_null() {
            &written
        } else {
            &variables.file
        },
        variables: &variables.written,
    };
    let variants = format
        .resolve_variants(opt_in, &source, &document, overrides)
        .map_err(ProfileError::from)?;
    // An undeclared variable is valid if the file, or a manifest file that it names, uses the variable.
    variables.check_undeclared(|name, values| {
        let entries = document.value["setup"].as_sequence().into_iter().flatten();
        let own_paths = opt_in.manifest_files.keys().flat_map(|key| {
            let of_variants = variants
                .iter()
                .map(move |variant| variant.keys.get(key)?.as_str());
            of_variants.chain([document.value[key].as_str()])
        });
        let paths = entries.map(|entry| entry["file"].as_str()).chain(own_paths);
        let mut texts = paths
            .filter_map(|path| files.read(path?).ok())
            .chain([written.to_string()]);
        texts.any(|text| used_in(&text, values).contains(name))
    })?;
    let mut file = split(&document, variables, &key_names(COMMON_KEYS))?;
    file.config =
        Overrides(hidden).apply_and_record(file.config, schema, &mut file.common.settings)?;
    if let Value::Object(config) = &mut file.config {
        let location = |key: &str| file.common.location(key);
        complete_templates(config, &file.common.variables, &location, opt_in, files)?;
    }
    for mut variant in variants {
        let location = |key: &str| {
            file.common
                .location(&format!("{}[{}].{key}", variant.list, variant.index))
        };
        complete_templates(&mut variant.keys, &variant.values, &location, opt_in, files)?;
        file.config[&variant.list][variant.index] = variant.keys.into();
    }
    Ok(file)
}

/// The keys other than `host_keys` belong to the plugin.
fn split(
    document: &Document,
    variables: ResolvedVariables,
    host_keys: &[&str],
) -> Result<BenchmarkFile, ProfileError> {
    let mut reader = FieldReader::new(document, false);
    let common = CommonKeys::read(&mut reader, variables, host_keys);
    if !reader.problems.is_empty() {
        return Err(ProfileError::new(reader.problems));
    }
    let mut config = match document.to_json()? {
        Value::Null => Map::new(),
        Value::Object(config) => config,
        _ => {
            return Err(document
                .problem("", "the configuration is not a mapping of keys to values")
                .into());
        }
    };
    config.retain(|key, _| !host_keys.contains(&key.as_str()));
    Ok(BenchmarkFile {
        config: config.into(),
        common,
    })
}

/// Adds the manifests of the files that the configuration names, and the variables that only the plugin can evaluate.
fn complete_templates(
    config: &mut Map<String, Value>,
    values: &Map<String, Value>,
    location: &dyn Fn(&str) -> String,
    opt_in: &CommonKeysOptIn,
    files: &FileAccess,
) -> anyhow::Result<()> {
    let variables = Variables::declared(values.clone());
    for (file_key, key) in &opt_in.manifest_files {
        let Some(Value::String(path)) = config.get(file_key) else {
            continue;
        };
        let location = location(file_key);
        ensure!(
            config.get(key).is_none_or(Value::is_null),
            "{location}: set either `{key}` or `{file_key}`"
        );
        let manifest = read_manifest(path, files, values).context(location)?;
        let manifest = fill_typed_fields(&manifest, values, manifest_fields::find);
        let manifest = if opt_in.templates.contains(key) {
            variables.substitute_in_template(&manifest)
        } else {
            variables.substitute_declared(&manifest)
        };
        config.insert(key.clone(), manifest);
    }
    let per_object = variables.per_object_values();
    if !opt_in.templates.is_empty() && !per_object.is_empty() {
        config.insert("variables".to_owned(), per_object.into());
    }
    Ok(())
}

fn read_manifest(
    path: &str,
    files: &FileAccess,
    variables: &Map<String, Value>,
) -> anyhow::Result<Value> {
    let text = files
        .read(path)
        .map_err(|failure| anyhow!(failure.message))?;
    let documents = yaml::documents(&text).with_context(|| format!("{path} is not valid YAML"))?;
    let Ok([manifest]) = <[Value; 1]>::try_from(documents) else {
        bail!("{path} must have exactly one manifest; put other objects into `setup`");
    };
    check_growth(&manifest, variables).map_err(|message| anyhow!("{path}: {message}"))?;
    Ok(manifest)
}

fn default_document(plugin: &Plugin) -> Document {
    let mut config = plugin.default_config();
    if let Value::Object(keys) = &mut config {
        keys.retain(|name, _| COMMON_KEYS.iter().all(|key| key.name != name));
    }
    Document::from_json(&config, Path::new(&plugin.manifest().name))
}

/// A configuration that is also the input file of another tool is parsed by the rules of that tool.
pub fn read_document(plugin: &Plugin, file: &Path) -> anyhow::Result<Document> {
    let types = file_types(plugin.manifest()).unwrap_or_default();
    let rules = yaml::Rules::Kubernetes;
    if types
        .iter()
        .any(|file_type| file_type.file.is_none() && file_type.yaml_rules() == rules)
    {
        return Document::read_with_rules(file, rules);
    }
    let text = file::read(file, Kind::CONFIGURATION)?;
    Ok(if plugin.manifest().declarations.accepts_written_scalars {
        Document::parse(&text, file, false)?
    } else {
        Document::parse_plain(&text, file, false)?
    })
}

/// The plugin's schema lacks the common keys, so its errors for unknown top-level keys neither suggest nor list them.
fn add_common_keys(
    mut error: ConfigError,
    manifest: &PluginManifest,
    common: &CommonKeys,
) -> ConfigError {
    let schema = &manifest.config_schema;
    let is_closed =
        schema["additionalProperties"] == false && schema["patternProperties"].is_null();
    let Some(document) = common.document.as_ref().filter(|_| is_closed) else {
        return error;
    };
    let common_keys = match manifest.declarations.common_keys {
        Some(_) => key_names(COMMON_KEYS),
        None => BASIC_KEYS.to_vec(),
    };
    let own_keys = schema["properties"].as_object().into_iter().flatten();
    let known: BTreeSet<&str> = own_keys
        .map(|(key, _)| key.as_str())
        .chain(common_keys)
        .collect();
    let known = Vec::from_iter(known);
    for problem in &mut error.problems {
        let key = problem.pointer.trim_start_matches('/');
        if document.value.get(key).is_some() && !known.contains(&key) {
            problem.message = unknown_key_message(key, &known);
        }
    }
    error
}

/// Adds the file name to validation errors, and line numbers unless overrides changed the configuration.
fn add_error_locations(
    mut error: ConfigError,
    path: Option<&Path>,
    common: &CommonKeys,
    is_as_written: bool,
) -> anyhow::Error {
    let Some(path) = path else {
        return error.into();
    };
    if is_as_written {
        for problem in &mut error.problems {
            let keys = problem.pointer.replace('/', ".");
            if let Some((line, _)) = common.problem(&keys, "").position {
                problem.message = format!("{} (line {line})", problem.message);
            }
        }
    }
    anyhow!("{}: {error}", path.display())
}
