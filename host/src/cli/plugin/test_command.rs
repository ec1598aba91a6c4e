//! `plugin test`: checks a plugin without a cluster and prints one line per check.

use std::{
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

use anyhow::Context as _;
use clap::Args;
use kperf_input::{
    benchmark_file,
    common_keys::{ManifestSource, SetupEntry, SetupObjects},
    duration::parse_seconds_or_duration,
    overrides::Overrides,
    plugins::{Plugins, file_access::FileAccess},
};
use kperf_plan::generator_config;
use kperf_plugin_checks::{Checks, Config, Outcome, Simulation, Subject};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    terminal,
};
use kperf_results::overall_result::{self, ConclusionInputs};
use kperf_run::{Invocation, output::run_exporters::Exporters, run_id};
use kperf_runtime::{Plugin, World};
use kperf_text::file::{self, Kind};

use crate::cli::{
    EngineArgs,
    common_flags::parse_distinct_sets,
    output_flags::{self, OutputArgs},
    sim,
};

pub(super) fn run(args: &TestArgs, invocation: &Invocation) -> Result<Exit, ExitError> {
    let simulation = args.to_simulation(invocation)?;
    let mut plugins = Plugins::new(&invocation.plugins).or_exit(Exit::Failure)?;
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
    let mut name = args.plugin.clone();
    if let Some(plugin) = loaded {
        name.clone_from(&plugin.manifest().name);
        let files = FileAccess::new(
            &invocation.plugins,
            args.files.as_deref(),
            args.config.as_deref(),
        )
        .for_plugin(&plugin);
        let subject = Subject {
            argument: args.plugin.clone(),
            config: build_config(args, &plugin, &files)?,
            files,
            plugin,
        };
        kperf_plugin_checks::check_plugin(&mut checks, &subject, &simulation, plugins);
    }
    if invocation.shutdown.is_requested() {
        return Ok(Exit::Interrupted);
    }
    let now = SystemTime::now();
    let run_id = run_id::new(now, run_id::random_seed());
    let exports = Exporters::start(outputs, &run_id, invocation)?;
    let is_printed = terminal::print_report(&render_checks(&checks), exports.uses_stdout());
    let mut report = checks.report(&name, run_id, now);
    let exit = Exit::from(overall_result::conclude(
        &mut report,
        &ConclusionInputs::default(),
    ));
    let is_delivered = exports.finish(report).print_failures(&invocation.warnings);
    Ok(exit.with_outputs(is_printed && is_delivered))
}

#[derive(Debug, Args)]
#[command(after_long_help = "\
Generators and benchmarks run against the simulator, and exporters get the
report of such a run. The exit code is 5 if a check fails; warnings and skipped
checks do not change it.

Examples:
  kperf-host plugin test stale_get
  kperf-host plugin test stale_get --set name=node-1 --output junit=plugin.xml
  kperf-host plugin test stale_get --sim-faults respond=404:get:nodes:2")]
pub struct TestArgs {
    /// Plugin to test: a path or the name of a built-in plugin.
    pub plugin: String,
    /// Set a key of the plugin's configuration. Repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub sets: Vec<String>,
    /// Plugin configuration file (YAML or JSON); --set overrides it.
    ///
    /// A benchmark's file is read as in `run`. Of its common keys, the test applies `variables` and `setup`.
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Directory from which the plugin may read files.
    #[arg(long, value_name = "DIR")]
    pub files: Option<PathBuf>,
    /// Manifests to create first, such as a CRD and its objects. Repeatable.
    ///
    /// As in the `setup` of a load profile, objects without a namespace are created in the run's namespace, which is
    /// `$namespace` in a generator's configuration.
    #[arg(long, value_name = "FILE")]
    pub setup: Vec<PathBuf>,
    /// Initial objects of the simulator, such as nodes=100,pods=1000.
    ///
    /// `sim --help` lists the keys.
    #[arg(long, value_name = "OBJECTS", num_args = 0..=1, require_equals = true, default_missing_value = "")]
    pub sim: Option<String>,
    /// Faults and scripted responses, such as respond=409:update:widgets:2.
    ///
    /// `sim --help` lists the faults.
    #[arg(long, value_name = "FAULTS")]
    pub sim_faults: Option<String>,
    /// Stop the run after this time, with a warning.
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = parse_seconds_or_duration)]
    pub timeout: Duration,
    #[command(flatten)]
    pub output: OutputArgs,
}

impl TestArgs {
    fn to_simulation(&self, invocation: &Invocation) -> Result<Simulation, ExitError> {
        let objects = ("--sim", self.sim.as_deref().unwrap_or_default());
        let faults = (
            "--sim-faults",
            self.sim_faults.as_deref().unwrap_or_default(),
        );
        let mut setup = Vec::new();
        for path in &self.setup {
            setup.extend(read_setup(path)?);
        }
        let simulation = Simulation {
            invocation: invocation.clone(),
            simulator: sim::parse_config(objects, faults).or_exit(Exit::Usage)?,
            setup,
            engine: EngineArgs::defaults(None)?.to_engine_config(None)?,
            timeout: self.timeout,
        };
        simulation.validate()?;
        Ok(simulation)
    }
}

/// Returns an entry for each document of a file.
fn read_setup(path: &Path) -> Result<Vec<SetupEntry>, ExitError> {
    let flag = kperf_text::flag("--setup", path.display());
    let text = file::read(path, Kind::WORKLOAD).or_exit(Exit::Usage)?;
    let documents = yaml::documents(&text).with_context(|| flag.clone());
    let documents = documents.or_exit(Exit::Usage)?;
    if documents.is_empty() {
        bail_usage!("{flag}: the file contains no manifest");
    }
    let entries = (1..).zip(documents).map(|(number, manifest)| {
        SetupEntry::Objects(Box::new(SetupObjects {
            source: ManifestSource::Inline(manifest),
            count: 1,
            payload_bytes: None,
            rate_per_sec: 0.0,
            path: format!("{flag}, document {number}"),
            is_literal: false,
            ready: None,
        }))
    });
    Ok(entries.collect())
}

fn build_config(args: &TestArgs, plugin: &Plugin, files: &FileAccess) -> Result<Config, ExitError> {
    let path = args.config.as_deref();
    let sets = parse_distinct_sets(&args.sets)?;
    if path.is_none() && sets.is_empty() {
        return Ok(Config::Default);
    }
    if plugin.world() == World::Benchmark {
        let document = path.map(|path| benchmark_file::read_document(plugin, path));
        let document = document.transpose().or_exit(Exit::Usage)?;
        let no_flags = Overrides::default();
        return Ok(
            match benchmark_file::resolve(plugin, document, path, &sets, &no_flags, files) {
                Ok(file) => Config::BenchmarkFile(Box::new(file)),
                Err(error) => Config::Invalid(error.to_string()),
            },
        );
    }
    let base = match path {
        Some(path) => generator_config::read_file(path)?,
        None => plugin.default_config(),
    };
    sets.apply(base, &plugin.manifest().config_schema)
        .map(Config::Written)
        .or_exit(Exit::Usage)
}

fn render_checks(checks: &Checks) -> String {
    let lines = checks.0.iter().map(|check| {
        let (status, detail) = match &check.outcome {
            Outcome::Passed(detail) => ("ok", detail),
            Outcome::Warning(reason) => ("warning", reason),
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
