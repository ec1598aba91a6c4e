//! `plugin search`: searches the names and summaries of published and built-in plugins.

use std::path::PathBuf;

use anyhow::{Context as _, bail};
use clap::Args;
use kperf_text::Page;
use serde_json::{Value, json};

use super::{Format, inspect, print_json};
use crate::{
    plugins::published::{self, Published},
    process::exit::{Exit, Failed, OrExit as _},
    terminal,
};

pub(super) fn run(args: &SearchArgs) -> Result<Exit, Failed> {
    let mut published = published::read(args.list.as_deref()).or_exit(Exit::Usage)?;
    published.retain(|one| args.fits(&[&one.name, &one.summary, &one.world]));
    if args.check {
        return Ok(check(&published));
    }
    let bundled = kperf_plugins::all().iter();
    let bundled =
        bundled.filter(|one| !args.words.is_empty() && args.fits(&[one.name, one.summary]));
    if args.output == Format::Json {
        let bundled = bundled.map(|one| json!({"name": one.name, "summary": one.summary}));
        print_json(&json!({"published": published, "bundled": bundled.collect::<Value>()}))?;
        return Ok(Exit::Success);
    }
    let mut page = Page::default();
    for one in &published {
        writeln!(
            page,
            "published  {} {}, {}",
            one.name, one.version, one.world
        );
        writeln!(page, "           {}", one.summary);
        writeln!(page, "from       {}", one.reference);
        writeln!(page, "sha256     {}", one.sha256);
        for line in inspect::asks_for(&one.world, one.grants.as_deref()) {
            writeln!(page, "requires   {line}");
        }
        writeln!(page);
    }
    for one in bundled {
        writeln!(page, "built-in   {}: {}", one.name, one.summary);
    }
    terminal::print(&page.into_text(), false)?;
    if published.is_empty() {
        terminal::say("no published plugin found; create your own with `kperf-host plugin new`");
    }
    Ok(Exit::Success)
}

#[derive(Debug, Args)]
pub struct SearchArgs {
    /// Search terms; all must occur in the name or summary. Without terms, all published plugins are listed.
    #[arg(value_name = "WORD")]
    pub words: Vec<String>,
    /// Search this list of published plugins instead of the built-in list.
    #[arg(long, value_name = "FILE")]
    pub list: Option<PathBuf>,
    /// Download each matching published plugin and verify it against its entry. The exit code is 5 if any plugin
    /// differs.
    #[arg(long, conflicts_with = "output")]
    pub check: bool,
    /// Output format.
    #[arg(long, value_name = "FORMAT", default_value = "text")]
    pub output: Format,
}

impl SearchArgs {
    fn fits(&self, texts: &[&str]) -> bool {
        let plain = |text: &str| text.to_lowercase().replace('-', "_");
        let text = plain(&texts.join(" "));
        self.words.iter().all(|word| text.contains(&plain(word)))
    }
}

fn check(published: &[Published]) -> Exit {
    let mut exit = Exit::Success;
    for listed in published {
        match compare(listed) {
            Ok(()) => terminal::say(format_args!("plugin {}: matches its entry", listed.name)),
            Err(error) => {
                terminal::say(format_args!("plugin {}: {error:#}", listed.name));
                exit = Exit::Plugin;
            }
        }
    }
    terminal::say(format_args!("entries checked: {}", published.len()));
    exit
}

fn compare(listed: &Published) -> anyhow::Result<()> {
    let real = inspect::entry(&listed.reference).map_err(|failed| failed.error);
    let (listed, real) = (
        json!(listed),
        json!(real.context("cannot load the plugin")?),
    );
    for (key, value) in listed.as_object().into_iter().flatten() {
        if real[key] != *value {
            bail!(
                "`{key}` is {value} in the list, but {} in the plugin",
                real[key]
            );
        }
    }
    Ok(())
}
