//! `plugin test`: checks a plugin without a server and prints one line per check.

use std::{path::PathBuf, sync::Arc, time::SystemTime};

use clap::Args;
use kperf_results::answer::{self, Circumstances};
use kperf_runtime::{DataFiles, Plugin};
use serde_json::Value;

use crate::{
    benchmark::trial::{self, Checks, Outcome},
    cli::{
        config::{read_config, set_keys},
        output::{self, OutputArgs},
    },
    load::run_id,
    output::export::Exports,
    plugins::{Plugins, files::Files},
    process::exit::{Exit, Failed, OrExit as _},
    terminal,
};

pub(super) fn run(args: &TestArgs) -> Result<Exit, Failed> {
    let mut plugins = Plugins::new().or_exit(Exit::Failure)?;
    let outputs = output::prepare(&args.output, &mut plugins)?;
    let mut checks = Checks::default();
    let mut loaded = None;
    checks.add("loads", || {
        let plugin = plugins.load_argument(&args.plugin);
        let plugin = plugin.map_err(|error| format!("{error:#}"))?;
        let info = plugin.info();
        let words = format!("{} {}, {}", info.name, info.version, plugin.world());
        loaded = Some(plugin);
        Ok(words)
    });
    if let Some(plugin) = &loaded {
        let is_bundled = plugins.is_bundled(plugin);
        let files = Files::new(args.files.as_deref(), args.config.as_deref(), is_bundled);
        let files: Arc<dyn DataFiles> = Arc::new(files);
        trial::of_plugin(&mut checks, plugin, config(args, plugin)?, files);
    }
    let name = loaded.map_or_else(|| args.plugin.clone(), |plugin| plugin.info().name.clone());
    let now = SystemTime::now();
    let run_id = run_id::new(now, run_id::drawn_seed());
    let exports = Exports::begin(outputs, &run_id)?;
    let is_printed = terminal::report(&text(&checks), exports.are_on_stdout());
    let mut report = checks.report(&name, run_id, now);
    let exit = Exit::from(answer::give(&mut report, &Circumstances::default()));
    let is_delivered = exports.finish(report).say_failures();
    Ok(Exit::of_measurement(
        exit,
        is_printed && is_delivered,
        false,
    ))
}

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  kperf-host plugin test target/wasm32-wasip2/release/hot_pods.wasm
  kperf-host plugin test hot_pods.wasm --set pods=3 --output junit=plugin.xml

No requests are sent. The exit code is 5 if a check fails.
")]
pub struct TestArgs {
    /// Plugin to test: a path or the name of a built-in plugin.
    pub plugin: String,
    /// Set a key of the plugin's configuration. Repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub sets: Vec<String>,
    /// Plugin configuration file (YAML or JSON); --set overrides it.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Directory from which a generator may read files.
    #[arg(long, value_name = "DIR")]
    pub files: Option<PathBuf>,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Builds the configuration from the flags. `None` means the plugin's default configuration.
fn config(args: &TestArgs, plugin: &Plugin) -> Result<Option<Value>, Failed> {
    let base = match &args.config {
        Some(path) => read_config(path)?,
        None if args.sets.is_empty() => return Ok(None),
        None => plugin.default_config(),
    };
    set_keys(base, &args.sets).map(Some)
}

fn text(checks: &Checks) -> String {
    let lines = checks.0.iter().map(|check| {
        let (mark, words) = match &check.outcome {
            Outcome::Passed(seen) => ("ok", seen),
            Outcome::Skipped(why) => ("skipped", why),
            Outcome::Failed(wrong) => ("FAILED", wrong),
        };
        format!("{mark:<9}{:<26}{}\n", check.name, kperf_text::line(words))
    });
    lines.collect()
}
