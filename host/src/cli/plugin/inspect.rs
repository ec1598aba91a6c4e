//! `plugin inspect`: shows a plugin's identity, required grants and configuration.

mod required_grants;

use std::{path::PathBuf, sync::Arc};

use anyhow::{Context as _, anyhow};
use clap::Args;
use kperf_cluster::{access::grant::Grant, api::chunked_payload::sha256};
use kperf_input::{
    benchmark_file::file_schema,
    file_types::file_type_names,
    plugins::{
        self, PluginLoader, Plugins, ResolvedComponent, interfaces, lockfile,
        plugin_index::PublishedPlugin,
    },
    yaml_value,
};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal,
};
use kperf_runtime::{Plugin, Role};
use serde_json::{Value, json};

use self::required_grants::{RequiredGrants, given_config};
use super::{Format, print_json};

pub(super) fn run(args: &InspectArgs, loader: &PluginLoader) -> Result<Exit, ExitError> {
    if args.entry {
        let list = yaml_value::to_string(&[published_entry(&args.plugin, loader)?])
            .or_exit(Exit::Failure)?;
        terminal::write_data(list)?;
        return Ok(Exit::Success);
    }
    let (plugin, component) = load(&args.plugin, loader)?;
    let config = given_config(&plugin, args.config.as_deref(), &args.sets, loader)?;
    let required = RequiredGrants::for_plugin(&plugin, config);
    match args.output {
        Format::Json => print_json(&describe_json(&plugin, &component, &required))?,
        Format::Text => {
            let text = describe_text(&plugin, &component, &required, loader)
                + &describe_file_types(&plugin)
                + &describe_config(&plugin);
            terminal::print(&text, false)?;
        }
    }
    Ok(Exit::Success)
}

fn load(name: &str, loader: &PluginLoader) -> Result<(Arc<Plugin>, ResolvedComponent), ExitError> {
    let component = loader.resolve(name).or_exit(Exit::Plugin)?;
    // Only warn, because users inspect a changed plugin before they lock it again.
    if !component.is_builtin
        && let Err(error) = lockfile::check_argument(name, &sha256(&component.bytes))
    {
        loader.warnings().warn(format_args!("{error:#}"));
    }
    // Load by digest, because a tag may move between two requests.
    let by_digest = component.reference.as_deref();
    let name = by_digest
        .filter(|_| plugins::is_reference(name))
        .unwrap_or(name);
    let mut plugins = Plugins::for_validation(loader).or_exit(Exit::Failure)?;
    let plugin = plugins.load(name).or_exit(Exit::Plugin)?;
    plugin.check_schema().or_exit(Exit::Plugin)?;
    Ok((plugin, component))
}

/// Builds a plugin's entry for the list of published plugins.
pub(super) fn published_entry(
    reference: &str,
    loader: &PluginLoader,
) -> Result<PublishedPlugin, ExitError> {
    let (plugin, component) = load(reference, loader)?;
    let reference = (component.reference)
        .with_context(|| {
            format!("{reference} is not in a registry; publish it with `kperf-host plugin push`")
        })
        .or_exit(Exit::Usage)?;
    let required = RequiredGrants::for_plugin(&plugin, None);
    if let Some(error) = required.malformed.first() {
        return Err(anyhow!("{reference}: {error}")).or_exit(Exit::Plugin);
    }
    let info = plugin.manifest();
    Ok(PublishedPlugin {
        name: info.name.clone(),
        version: info.version.clone(),
        world: plugin.world().to_string(),
        summary: info.summary.clone(),
        reference,
        sha256: plugin.sha256().to_owned(),
        grants: required.merged(),
    })
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host plugin inspect quorum_list
  kperf-host plugin inspect quorum_list --set namespace=team-a
  kperf-host plugin inspect quorum_list --output json")]
pub struct InspectArgs {
    /// Path, name of a built-in or installed plugin, or registry reference.
    pub plugin: String,
    /// Show the grants for the configuration in this file, instead of the default.
    #[arg(long, value_name = "FILE", conflicts_with = "entry")]
    pub config: Option<PathBuf>,
    /// Show the grants with this configuration key set. Repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE", conflicts_with = "entry")]
    pub sets: Vec<String>,
    /// Output format.
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: Format,
    /// Print a published plugin's entry for `plugin search`.
    ///
    /// The entry belongs in the list that `plugin search` reads.
    #[arg(long, conflicts_with = "output")]
    pub entry: bool,
}

fn describe_json(
    plugin: &Plugin,
    component: &ResolvedComponent,
    required: &RequiredGrants,
) -> Value {
    let info = plugin.manifest();
    json!({
        "name": info.name,
        "version": info.version,
        "summary": info.summary,
        "world": plugin.world().to_string(),
        "role": info.declarations.role.map(Role::as_str),
        "bundled": component.is_builtin,
        "reference": component.reference,
        "sha256": plugin.sha256(),
        "size_bytes": component.bytes.len(),
        "exports": interfaces(plugin, true),
        "imports": interfaces(plugin, false),
        "wasi_imports": plugin.inspection().wasi_imports,
        "wanted_grants": required.grants,
        "grants_may_be_incomplete": required.caveat.is_some(),
        "malformed_grants": required.malformed,
        "file_types": file_type_names(info).ok(),
        "config_schema": file_schema(info),
    })
}

/// Describes the permissions that a plugin needs from the user, one per line.
pub(super) fn requirement_lines(world: &str, grants: Option<&[Grant]>) -> Vec<String> {
    let line = match (world, grants) {
        ("exporter", _) => "no permissions; it writes only to the --output destination",
        ("tool", _) => "permission to run its programs (--allow)",
        ("benchmark", Some([])) => "no permissions outside its own namespaces",
        (_, Some([])) => "nothing",
        (_, None) => {
            "grants that depend on its configuration; `plugin inspect --config FILE` lists them"
        }
        (_, Some(grants)) => {
            let line = |grant: &Grant| format!("{grant}  ({})", grant.describe());
            return grants.iter().map(line).collect();
        }
    };
    vec![line.to_owned()]
}

fn describe_text(
    plugin: &Plugin,
    component: &ResolvedComponent,
    required: &RequiredGrants,
    loader: &PluginLoader,
) -> String {
    let info = plugin.manifest();
    let from = match &component.reference {
        _ if component.is_builtin => "this binary",
        Some(reference) => reference,
        None if loader.installed().contains(&component.label) => "an installed file",
        None => "a file",
    };
    let requirements = describe_requirements(plugin, required);
    let role = info.declarations.role.map_or_else(String::new, |role| {
        format!("role       {}\n", role.as_str())
    });
    format!(
        "{} {}\n  {}\n\nworld      {}\n{role}from       {from}\nsha256     {}\nsize       {}\nexports    {}\nimports    {}\nrequires   {requirements}\n",
        info.name,
        info.version,
        info.summary,
        plugin.world(),
        plugin.sha256(),
        kperf_text::bytes(component.bytes.len() as u64),
        join_indented(&interfaces(plugin, true)),
        join_indented(&interfaces(plugin, false)),
    )
}

fn describe_requirements(plugin: &Plugin, required: &RequiredGrants) -> String {
    let mut lines = requirement_lines(plugin.world().as_str(), required.merged().as_deref());
    lines.extend(required.notes());
    join_indented(&lines)
}

/// Describes the file types of a third-party plugin, and the grants that its default configuration needs.
pub(super) fn describe_use(plugin: &Arc<Plugin>) -> String {
    let required = RequiredGrants::for_plugin(plugin, None);
    let requirements = describe_requirements(plugin, &required);
    format!("{}requires   {requirements}\n", describe_file_types(plugin))
}

/// Lists the file types that `run FILE` hands to the plugin, if it declares any.
fn describe_file_types(plugin: &Plugin) -> String {
    match file_type_names(plugin.manifest()) {
        Ok(names) if names.is_empty() => String::new(),
        Ok(names) => format!("file types {}\n", join_indented(&names)),
        Err(reason) => format!("file types {reason}\n"),
    }
}

/// Describes the configuration keys, with their types and defaults.
fn describe_config(plugin: &Plugin) -> String {
    let schema = kperf_text::sanitise_json(&file_schema(plugin.manifest()));
    let empty = serde_json::Map::new();
    let keys = schema["properties"].as_object().unwrap_or(&empty);
    let mut text = if keys.is_empty() {
        "\nno configuration\n".to_owned()
    } else {
        "\nconfiguration (--set KEY=VALUE, or a file with --config)\n".to_owned()
    };
    for (key, property) in keys {
        let is_required = kperf_runtime::is_required(&schema, &schema, key);
        let required = if is_required { "(required) " } else { "" };
        let summary = property["description"].as_str().unwrap_or_default();
        text.push_str(&format!(
            "  {key:<16} {:<8} {required}{}{}\n",
            describe_type(&schema, property),
            summary.replace('\n', " "),
            default_suffix(property),
        ));
    }
    if let Some(default) = schema.get("default") {
        text.push_str(&format!("\ndefault configuration\n  {default}\n"));
    }
    text
}

/// Describes the type or the allowed values of a key, such as `integer` or `histogram|summary`.
fn describe_type(document: &Value, schema: &Value) -> String {
    let choices = kperf_runtime::choices(document, schema);
    if !choices.is_empty() {
        return choices.join("|");
    }
    match schema.get("type") {
        Some(Value::String(kind)) => kind.clone(),
        Some(Value::Array(kinds)) => kinds
            .iter()
            .filter_map(Value::as_str)
            .filter(|kind| *kind != "null")
            .collect::<Vec<_>>()
            .join(" or "),
        _ => "value".to_owned(),
    }
}

/// Returns ` [default: …]`, or an empty string if the default is missing or empty.
pub(in crate::cli) fn default_suffix(schema: &Value) -> String {
    match schema.get("default") {
        None | Some(Value::Null) => String::new(),
        Some(Value::String(text)) if text.is_empty() => String::new(),
        Some(Value::Object(keys)) if keys.is_empty() => String::new(),
        Some(Value::Array(items)) if items.is_empty() => String::new(),
        Some(Value::String(text)) => format!(" [default: {text}]"),
        Some(value) => format!(" [default: {value}]"),
    }
}

fn join_indented(names: &[String]) -> String {
    if names.is_empty() {
        "none".to_owned()
    } else {
        names.join("\n           ")
    }
}
