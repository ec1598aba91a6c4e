//! `plugin search`: searches the names and summaries of published and built-in plugins.

use std::path::PathBuf;

use anyhow::{Context as _, bail};
use clap::Args;
use kperf_input::plugins::{
    PluginLoader,
    plugin_index::{self, PublishedPlugin},
};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal,
};
use kperf_text::TextBuilder;
use serde_json::{Value, json};

use super::{Format, inspect, print_json};

pub(super) fn run(args: &SearchArgs, loader: &PluginLoader) -> Result<Exit, ExitError> {
    let mut published = plugin_index::read(args.list.as_deref()).or_exit(Exit::Usage)?;
    published.retain(|plugin| args.matches_terms(&[&plugin.name, &plugin.summary, &plugin.world]));
    if args.check {
        return Ok(verify_all(&published, loader));
    }
    let builtin = kperf_plugins::all().iter().filter(|plugin| {
        !args.words.is_empty() && args.matches_terms(&[plugin.name, plugin.summary])
    });
    if args.output == Format::Json {
        let builtin = builtin.map(|plugin| json!({"name": plugin.name, "summary": plugin.summary}));
        print_json(&json!({"published": published, "bundled": builtin.collect::<Value>()}))?;
        return Ok(Exit::Success);
    }
    let mut page = TextBuilder::default();
    for plugin in &published {
        writeln!(
            page,
            "published  {} {}, {}",
            plugin.name, plugin.version, plugin.world
        );
        writeln!(page, "           {}", plugin.summary);
        writeln!(page, "from       {}", plugin.reference);
        writeln!(page, "sha256     {}", plugin.sha256);
        for line in inspect::requirement_lines(&plugin.world, plugin.grants.as_deref()) {
            writeln!(page, "requires   {line}");
        }
        writeln!(page);
    }
    for plugin in builtin {
        writeln!(page, "built-in   {}: {}", plugin.name, plugin.summary);
    }
    terminal::print(&page.into_text(), false)?;
    if published.is_empty() {
        terminal::print_message(
            "no published plugin found; create your own with `kperf-host plugin new`",
        );
    }
    Ok(Exit::Success)
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host plugin search watch")]
pub struct SearchArgs {
    /// Search terms; all must occur in the name or summary.
    ///
    /// Without terms, all published plugins are listed.
    #[arg(value_name = "WORD")]
    pub words: Vec<String>,
    /// Search this list of published plugins instead of the built-in list.
    #[arg(long, value_name = "FILE")]
    pub list: Option<PathBuf>,
    /// Download and verify each matching published plugin.
    ///
    /// Each plugin is verified against its entry. The exit code is 5 if any plugin differs.
    #[arg(long, conflicts_with = "output")]
    pub check: bool,
    /// Output format.
    #[arg(short, long, value_name = "FORMAT", default_value = "text")]
    pub output: Format,
}

impl SearchArgs {
    fn matches_terms(&self, texts: &[&str]) -> bool {
        let normalise = |text: &str| text.to_lowercase().replace('-', "_");
        let text = normalise(&texts.join(" "));
        self.words
            .iter()
            .all(|word| text.contains(&normalise(word)))
    }
}

fn verify_all(published: &[PublishedPlugin], loader: &PluginLoader) -> Exit {
    let mut exit = Exit::Success;
    for listed in published {
        match verify_entry(listed, loader) {
            Ok(()) => terminal::print_message(format_args!(
                "plugin {}: matches its entry in the list of published plugins",
                listed.name
            )),
            Err(error) => {
                terminal::print_message(format_args!("plugin {}: {error:#}", listed.name));
                exit = Exit::Plugin;
            }
        }
    }
    terminal::print_message(format_args!("entries checked: {}", published.len()));
    exit
}

fn verify_entry(listed: &PublishedPlugin, loader: &PluginLoader) -> anyhow::Result<()> {
    let actual =
        inspect::published_entry(&listed.reference, loader).map_err(|failure| failure.error);
    let (listed, actual) = (
        json!(listed),
        json!(actual.context("cannot load the plugin")?),
    );
    for (key, value) in listed.as_object().into_iter().flatten() {
        if actual[key] != *value {
            bail!(
                "`{key}` is {value} in the list of published plugins, but {} in the plugin itself",
                actual[key]
            );
        }
    }
    Ok(())
}
