//! `plugin list`: lists the built-in plugins.

use clap::Args;
use kperf_runtime::{PluginError, World};
use serde_json::{Value, json};

use super::{Format, print_json};
use crate::{
    process::exit_code::{Exit, ExitError},
    terminal,
};

pub(super) fn run(args: &ListArgs) -> Result<Exit, ExitError> {
    // Inspect the components without compiling them: compiling all of them takes as long as a run.
    let mut rows: Vec<Row> = kperf_plugins::all()
        .iter()
        .map(|builtin| Row {
            name: builtin.name,
            summary: builtin.summary,
            world: kperf_runtime::inspect(builtin.name, &builtin.wasm())
                .map(|inspection| inspection.world),
        })
        .collect();
    rows.sort_by_key(|row| (row.world.as_ref().ok().map(ToString::to_string), row.name));
    match args.output {
        Format::Json => print_json(&rows.iter().map(Row::to_json).collect())?,
        Format::Text => terminal::print(&table(&rows), false)?,
    }
    Ok(if rows.iter().all(|row| row.world.is_ok()) {
        Exit::Success
    } else {
        Exit::Plugin
    })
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

/// One row of `plugin list`.
struct Row {
    name: &'static str,
    summary: &'static str,
    /// The plugin's world, or the error that prevents loading it.
    world: Result<World, PluginError>,
}

/// Built-in plugins have the same version as kperf-host.
const VERSION: &str = env!("CARGO_PKG_VERSION");

impl Row {
    fn to_json(&self) -> Value {
        match &self.world {
            Ok(world) => json!({
                "name": self.name, "version": VERSION, "world": world.to_string(), "summary": self.summary,
            }),
            Err(error) => json!({ "name": self.name, "error": error.to_string() }),
        }
    }
}

fn table(rows: &[Row]) -> String {
    let names = rows.iter().map(|row| row.name.len()).max().unwrap_or(0);
    let worlds = rows
        .iter()
        .filter_map(|row| row.world.as_ref().ok())
        .map(|world| world.as_str().len())
        .max()
        .unwrap_or(0);
    let mut text = String::new();
    for Row {
        name,
        summary,
        world,
    } in rows
    {
        text.push_str(&match world {
            Ok(world) => {
                format!(
                    "{name:<names$}  {VERSION}  {:<worlds$}  {summary}\n",
                    world.as_str()
                )
            }
            Err(error) => format!("{name:<names$}  cannot be loaded: {error}\n"),
        });
    }
    text
}

#[cfg(test)]
mod tests;
