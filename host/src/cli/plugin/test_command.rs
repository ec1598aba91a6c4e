//! `plugin test`: checks a plugin without a server and prints one line per check.

use std::{path::PathBuf, sync::Arc, time::SystemTime};

use clap::Args;
use kperf_results::overall_result::{self, ConclusionInputs};
use kperf_runtime::{DataFiles, Plugin};
use serde_json::Value;

use crate::{
    cli::{
        output_flags::{self, OutputArgs},
        plugin_config::{apply_sets, read_config},
    },
    output::run_exporters::Exporters,
    plugin_checks::{self, Checks, Outcome},
    plugins::{Plugins, file_access::FileAccess},
    process::exit_code::{Exit, ExitError, OrExit as _},
    run_id, terminal,
};

pub(super) fn run(args: &TestArgs) -> Result<Exit, ExitError> {
    let mut plugins = Plugins::new().or_exit(Exit::Failure)?;
    let outputs = output_flags::prepare(&args.output, &mut plugins)?;
    let mut checks = Checks::default();
    let mut loaded = None;
    checks.add("loads", || {
        let plugin = plugins.load_argument(&args.plugin);
        let plugin = plugin.map_err(|error| format!("{error:#}"))?;
        let info = plugin.manifest();
        let detail = format!("{} {}, {}", info.name, info.version, plugin.world());
        loaded = Some(plugin);
        Ok(detail)
    });
    if let Some(plugin) = &loaded {
        let is_builtin = plugins.is_builtin(plugin);
        let files = FileAccess::new(args.files.as_deref(), args.config.as_deref(), is_builtin);
        let files: Arc<dyn DataFiles> = Arc::new(files);
        plugin_checks::check_plugin(&mut checks, plugin, build_config(args, plugin)?, files);
    }
    let name = loaded.map_or_else(
        || args.plugin.clone(),
        |plugin| plugin.manifest().name.clone(),
    );
    let now = SystemTime::now();
    let run_id = run_id::new(now, run_id::random_seed());
    let exports = Exporters::start(outputs, &run_id)?;
    let is_printed = terminal::print_report(&render_checks(&checks), exports.uses_stdout());
    let mut report = checks.report(&name, run_id, now);
    let exit = Exit::from(overall_result::conclude(
        &mut report,
        &ConclusionInputs::default(),
    ));
    let is_delivered = exports.finish(report).print_failures();
    Ok(Exit::for_measurement(
        exit,
        is_printed && is_delivered,
        false,
    ))
}

#[derive(Debug, Args)]
#[command(after_long_help = "\
No requests are sent. The exit code is 5 if a check fails.

Examples:
  kperf-host plugin test stale_get
  kperf-host plugin test stale_get --set name=node-1 --output junit=plugin.xml")]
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
fn build_config(args: &TestArgs, plugin: &Plugin) -> Result<Option<Value>, ExitError> {
    let base = match &args.config {
        Some(path) => read_config(path)?,
        None if args.sets.is_empty() => return Ok(None),
        None => plugin.default_config(),
    };
    apply_sets(base, &args.sets).map(Some)
}

fn render_checks(checks: &Checks) -> String {
    let lines = checks.0.iter().map(|check| {
        let (status, detail) = match &check.outcome {
            Outcome::Passed(detail) => ("ok", detail),
            Outcome::Skipped(reason) => ("skipped", reason),
            Outcome::Failed(error) => ("FAILED", error),
        };
        format!(
            "{status:<9}{:<26}{}\n",
            check.name,
            kperf_text::line(detail)
        )
    });
    lines.collect()
}
