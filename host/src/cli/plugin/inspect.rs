//! `plugin inspect`: shows a plugin's identity, required grants and configuration.

use std::sync::Arc;

use anyhow::{Context as _, anyhow};
use clap::Args;
use kperf_cluster::{
    access::{
        gate::Access,
        grant::{self, Grant, GrantError},
    },
    api::parcel::sha256,
};
use kperf_runtime::Plugin;
use serde_json::{Value, json};

use super::{Format, print_json};
use crate::{
    load::{access, source::Entry},
    plugins::{self, Found, Plugins, files::Files, interfaces, lock, published::Published},
    process::exit::{Exit, Failed, OrExit as _},
    terminal,
};

pub(super) fn run(args: &InspectArgs) -> Result<Exit, Failed> {
    if args.entry {
        let list = serde_yaml::to_string(&[entry(&args.plugin)?]).or_exit(Exit::Failure)?;
        terminal::write_data(list)?;
        return Ok(Exit::Success);
    }
    let (plugin, found) = load(&args.plugin)?;
    let wanted = Wanted::of(&plugin, found.bundled);
    match args.output {
        Format::Json => print_json(&describe(&plugin, &found, &wanted))?,
        Format::Text => {
            let text = describe_text(&plugin, &found, &wanted) + &configuration(&plugin);
            terminal::print(&text, false)?;
        }
    }
    Ok(Exit::Success)
}

fn load(name: &str) -> Result<(Arc<Plugin>, Found), Failed> {
    let found = plugins::find(name).or_exit(Exit::Plugin)?;
    // Only warn, because users inspect a changed plugin before they lock it again.
    if !found.bundled
        && let Err(error) = lock::check_argument(name, &sha256(&found.bytes))
    {
        terminal::warn(format_args!("{error:#}"));
    }
    // Load by digest, because a tag may move between two requests.
    let name = found.reference.as_deref().unwrap_or(name);
    let mut loaded = Plugins::new().or_exit(Exit::Failure)?;
    let plugin = loaded.load(name).or_exit(Exit::Plugin)?;
    plugin.check_schema().or_exit(Exit::Plugin)?;
    Ok((plugin, found))
}

/// Builds a plugin's entry for the list of published plugins.
pub(super) fn entry(reference: &str) -> Result<Published, Failed> {
    let (plugin, found) = load(reference)?;
    let reference = (found.reference)
        .with_context(|| {
            format!("{reference} is not in a registry; publish it with `kperf-host plugin push`")
        })
        .or_exit(Exit::Usage)?;
    let wanted = Wanted::of(&plugin, false);
    if let Some(error) = wanted.malformed.first() {
        return Err(anyhow!("{reference}: {error}")).or_exit(Exit::Plugin);
    }
    let info = plugin.info();
    Ok(Published {
        name: info.name.clone(),
        version: info.version.clone(),
        world: plugin.world().to_string(),
        summary: info.summary.clone(),
        reference,
        sha256: plugin.sha256().to_owned(),
        grants: wanted.joined(),
    })
}

#[derive(Debug, Args)]
pub struct InspectArgs {
    /// Path, built-in plugin name, or registry reference.
    pub plugin: String,
    /// Output format.
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub output: Format,
    /// Print a published plugin's entry for the list that `plugin search` reads.
    #[arg(long, conflicts_with = "output")]
    pub entry: bool,
}

/// The grants that a plugin requires.
struct Wanted {
    /// `None` if the grants depend on a configuration that has no default.
    grants: Option<Vec<Grant>>,
    /// Grants that the plugin declares but that cannot be parsed.
    malformed: Vec<GrantError>,
}

impl Wanted {
    fn of(plugin: &Arc<Plugin>, is_bundled: bool) -> Self {
        if plugin.world().is_generator() {
            return Self {
                grants: tried_out(plugin, is_bundled),
                malformed: Vec::new(),
            };
        }
        let (mut grants, mut malformed) = (Vec::new(), Vec::new());
        for text in &plugin.info().wanted_grants {
            match text.parse::<Grant>() {
                Ok(grant) => grants.push(grant),
                Err(error) => malformed.push(error),
            }
        }
        Self {
            grants: Some(grants),
            malformed,
        }
    }

    /// Merges the grants into a minimal list. Namespaces that a generator picks at random become one grant that covers
    /// all of them.
    fn joined(&self) -> Option<Vec<Grant>> {
        Some(grant::joined(self.grants.as_ref()?, 5))
    }
}

/// Returns the grants that a generator's requests need with its default configuration.
fn tried_out(plugin: &Arc<Plugin>, is_bundled: bool) -> Option<Vec<Grant>> {
    let entry = Entry {
        shares: 1,
        plugin: Arc::clone(plugin),
        config: plugin.resolve_config(None).ok()?,
        is_bundled,
        files: Arc::new(Files::none()),
        place: plugin.info().name.clone(),
        is_from_file: false,
        // No requests are sent.
        impersonates: false,
        user: None,
    };
    let noted = access::not_granted(&entry, &Access::default()).ok()?;
    Some(noted.grants.into_iter().collect())
}

fn describe(plugin: &Plugin, found: &Found, wanted: &Wanted) -> Value {
    let malformed = wanted.malformed.iter().map(ToString::to_string);
    let info = plugin.info();
    json!({
        "name": info.name,
        "version": info.version,
        "summary": info.summary,
        "world": plugin.world().to_string(),
        "bundled": found.bundled,
        "reference": found.reference,
        "sha256": plugin.sha256(),
        "size_bytes": found.bytes.len(),
        "exports": interfaces(plugin, true),
        "imports": interfaces(plugin, false),
        "wasi_imports": plugin.inspection().wasi_imports,
        "wanted_grants": wanted.grants,
        "malformed_grants": malformed.collect::<Vec<_>>(),
        "config_schema": info.config_schema,
    })
}

/// Describes the permissions that a plugin needs from the user, one per line.
pub(super) fn asks_for(world: &str, grants: Option<&[Grant]>) -> Vec<String> {
    let line = match (world, grants) {
        ("exporter", _) => "nothing; writes only to the --output destination",
        ("tool", _) => "permission to run its programs (--allow)",
        ("benchmark", Some([])) => "nothing outside its own namespaces",
        (_, Some([])) => "nothing",
        (_, None) => "grants that depend on its configuration; `run` lists them",
        (_, Some(grants)) => {
            let line = |grant: &Grant| format!("{grant}  ({})", grant.in_words());
            return grants.iter().map(line).collect();
        }
    };
    vec![line.to_owned()]
}

fn describe_text(plugin: &Plugin, found: &Found, wanted: &Wanted) -> String {
    let info = plugin.info();
    let from = match &found.reference {
        _ if found.bundled => "this binary",
        Some(reference) => reference,
        None => "a file",
    };
    let mut asked = asks_for(plugin.world().as_str(), wanted.joined().as_deref());
    asked.extend(wanted.malformed.iter().map(ToString::to_string));
    let asks_for = join(&asked);
    format!(
        "{} {}\n  {}\n\nworld      {}\nfrom       {from}\nsha256     {}\nsize       {}\nexports    {}\nimports    {}\nrequires   {asks_for}\n",
        info.name,
        info.version,
        info.summary,
        plugin.world(),
        plugin.sha256(),
        kperf_text::bytes(found.bytes.len() as u64),
        join(&interfaces(plugin, true)),
        join(&interfaces(plugin, false)),
    )
}

/// Describes the configuration keys, with their types and defaults.
fn configuration(plugin: &Plugin) -> String {
    let schema = kperf_text::value(&plugin.info().config_schema);
    let empty = serde_json::Map::new();
    let keys = schema["properties"].as_object().unwrap_or(&empty);
    let mut text = if keys.is_empty() {
        "\nno configuration\n".to_owned()
    } else {
        "\nconfiguration (--set KEY=VALUE, or a file with --config)\n".to_owned()
    };
    for (key, property) in keys {
        let required = schema["required"].as_array();
        let is_required = required.is_some_and(|names| names.iter().any(|name| name == key));
        let required = if is_required { "(required) " } else { "" };
        let summary = property["description"].as_str().unwrap_or_default();
        text.push_str(&format!(
            "  {key:<16} {:<8} {required}{}{}\n",
            kind(&schema, property),
            summary.replace('\n', " "),
            default_of(property),
        ));
    }
    if let Some(default) = schema.get("default") {
        text.push_str(&format!("\ndefault configuration\n  {default}\n"));
    }
    text
}

/// Describes the type or the allowed values of a key, such as `integer` or `histogram|summary`.
fn kind(document: &Value, schema: &Value) -> String {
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
pub(in crate::cli) fn default_of(schema: &Value) -> String {
    match schema.get("default") {
        None | Some(Value::Null) => String::new(),
        Some(Value::String(text)) if text.is_empty() => String::new(),
        Some(Value::Object(keys)) if keys.is_empty() => String::new(),
        Some(Value::Array(items)) if items.is_empty() => String::new(),
        Some(Value::String(text)) => format!(" [default: {text}]"),
        Some(value) => format!(" [default: {value}]"),
    }
}

fn join(names: &[String]) -> String {
    if names.is_empty() {
        "none".to_owned()
    } else {
        names.join("\n           ")
    }
}
