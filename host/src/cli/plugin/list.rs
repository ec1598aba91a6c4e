//! `plugin list`: lists the built-in and installed plugins.

use clap::Args;
use kperf_input::plugins::{PluginLoader, catalog::CatalogEntry};
use kperf_process::{
    exit_code::{Exit, ExitError},
    terminal,
};
use kperf_text::TextBuilder;
use serde_json::{Value, json};

use super::{Format, print_json};

pub(super) fn run(args: &ListArgs, loader: &PluginLoader) -> Result<Exit, ExitError> {
    let mut entries: Vec<&CatalogEntry> = loader.catalog().entries().collect();
    entries.sort_by_key(|entry| (!entry.is_builtin, entry.manifest.world.as_str()));
    match args.output {
        Format::Json => {
            let entries = entries.into_iter().map(|entry| to_json(entry, loader));
            print_json(&entries.collect())?;
        }
        Format::Text => terminal::print(&table(&entries), false)?,
    }
    Ok(Exit::Success)
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host plugin list
  kperf-host plugin list --output json")]
pub struct ListArgs {
    /// Output format.
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: Format,
}

fn to_json(entry: &CatalogEntry, loader: &PluginLoader) -> Value {
    let manifest = &entry.manifest;
    let mut fields = json!({
        "name": entry.name,
        "version": manifest.version,
        "world": manifest.world.to_string(),
        "summary": manifest.summary,
        "bundled": entry.is_builtin,
    });
    let mut records = loader.installed_plugins().iter();
    if let Some(record) = records.find(|record| record.manifest.name == entry.name) {
        fields["source"] = json!(record.source);
        fields["sha256"] = json!(record.sha256);
    }
    fields
}

fn table(entries: &[&CatalogEntry]) -> String {
    let width = |cell: fn(&CatalogEntry) -> &str| {
        let widths = entries.iter().map(|entry| cell(entry).len());
        widths.max().unwrap_or(0)
    };
    let names = width(|entry| &entry.name);
    let versions = width(|entry| &entry.manifest.version);
    let worlds = width(|entry| entry.manifest.world.as_str());
    let first_installed = entries.iter().position(|entry| !entry.is_builtin);
    let mut text = TextBuilder::default();
    for (index, CatalogEntry { name, manifest, .. }) in entries.iter().enumerate() {
        if Some(index) == first_installed {
            writeln!(text);
            writeln!(text, "Installed third-party plugins:");
        }
        writeln!(
            text,
            "{name:<names$}  {:<versions$}  {:<worlds$}  {}",
            manifest.version,
            manifest.world.as_str(),
            manifest.summary
        );
    }
    text.into_text()
}
