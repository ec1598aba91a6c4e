//! `plugin test`: finds bugs in a plugin without a cluster. Requests go only to the simulator.
//!
//! Every check calls the plugin in the same way as a run, with the same limits.
#![cfg_attr(not(test), warn(clippy::print_stderr))]
#![warn(clippy::disallowed_methods)]

mod benchmark;
mod exporter;
mod full_run;
mod generator;
mod grants;
mod simulation;
mod tool;

use std::{
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use kperf_input::{
    benchmark_file::BenchmarkFile,
    common_keys::CommonKeys,
    plugins::{Plugins, file_access::FileAccess},
    profile::Profile,
    units,
};
use kperf_process::blocking_runtime::BlockingRuntime;
use kperf_report::{EndState, Finding, Phase, Report, Severity};
use kperf_results::{
    names::code,
    report_builder::{self, ExtraResults, RunMetadata},
};
use kperf_runtime::{ConfigError, Plugin, World};
use kperf_workloads::benchmark::declared_descriptors;
use serde_json::Value;

pub use self::simulation::Simulation;

/// The plugin under test.
pub struct Subject {
    /// The name or path by which `plugin` was loaded.
    pub argument: String,
    pub plugin: Arc<Plugin>,
    pub config: Config,
    pub files: FileAccess,
}

/// The configuration of the plugin under test.
pub enum Config {
    Default,
    /// Not validated yet.
    Written(Value),
    BenchmarkFile(Box<BenchmarkFile>),
    /// The reason why a benchmark's file is invalid.
    Invalid(String),
}

/// The result of a check. The text is the observation if it passed, and otherwise the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Passed(String),
    /// A possible problem, which does not fail the test.
    Warning(String),
    Skipped(String),
    Failed(String),
}

impl From<Result<String, String>> for Outcome {
    fn from(result: Result<String, String>) -> Self {
        match result {
            Ok(observation) => Self::Passed(observation),
            Err(reason) => Self::Failed(reason),
        }
    }
}

#[derive(Debug)]
pub struct Check {
    pub name: &'static str,
    pub outcome: Outcome,
    duration: Duration,
}

#[derive(Debug, Default)]
pub struct Checks(pub Vec<Check>);

impl Checks {
    /// Runs a check and records its outcome. Returns whether it passed.
    pub fn add<O: Into<Outcome>>(&mut self, name: &'static str, check: impl FnOnce() -> O) -> bool {
        let started = Instant::now();
        let outcome = check().into();
        let passed = matches!(outcome, Outcome::Passed(_));
        let duration = started.elapsed();
        self.0.push(Check {
            name,
            outcome,
            duration,
        });
        passed
    }

    fn skip(&mut self, name: &'static str, reason: &str) {
        self.0.push(Check {
            name,
            outcome: Outcome::Skipped(reason.to_owned()),
            duration: Duration::ZERO,
        });
    }

    /// Returns whether no check failed. Warnings and skipped checks are ignored.
    #[must_use]
    pub fn passed(&self) -> bool {
        let mut checks = self.0.iter();
        !checks.any(|check| matches!(check.outcome, Outcome::Failed(_)))
    }

    /// Builds a report for exporters: each check becomes a phase, and each failure a finding.
    #[must_use]
    pub fn report(&self, plugin: &str, run_id: String, start: SystemTime) -> Report {
        let facts = RunMetadata {
            run_id,
            description: format!("plugin test {plugin}"),
            labels: vec![("test".to_owned(), plugin.to_owned())],
            server: String::new(),
            environment: Vec::new(),
            plugins: Vec::new(),
            start,
        };
        let executed = self.0.iter().filter_map(Check::phase);
        let phases: Vec<Phase> = executed.collect();
        let findings = Vec::from_iter(
            (self.0.iter())
                .filter_map(|check| Some(check.finding()?.with_subject(check.name.to_string()))),
        );
        let results = ExtraResults {
            documents: Vec::from_iter(report_builder::subjects_document(&findings)),
            findings,
            ..ExtraResults::default()
        };
        Report {
            length_ns: phases.iter().map(|phase| phase.length_ns).sum(),
            ended: end_state(self.passed()),
            phases,
            ..report_builder::build(&facts, &[], results)
        }
    }
}

fn new_runtime() -> Result<BlockingRuntime, String> {
    BlockingRuntime::new().map_err(|error| format!("{error:#}"))
}

fn end_state(passed: bool) -> String {
    let state = if passed {
        EndState::Completed
    } else {
        EndState::Failed
    };
    state.to_string()
}

impl Check {
    fn phase(&self) -> Option<Phase> {
        let passed = match self.outcome {
            Outcome::Passed(_) | Outcome::Warning(_) => true,
            Outcome::Failed(_) => false,
            Outcome::Skipped(_) => return None,
        };
        Some(Phase {
            name: self.name.to_owned(),
            length_ns: u64::try_from(self.duration.as_nanos()).unwrap_or(u64::MAX),
            ended: end_state(passed),
            ..Phase::default()
        })
    }

    fn finding(&self) -> Option<Finding> {
        let (severity, code, message) = match &self.outcome {
            Outcome::Passed(_) => return None,
            Outcome::Warning(reason) => (
                Severity::Warning,
                code::PLUGIN_TEST,
                format!("{}: {reason}", self.name),
            ),
            Outcome::Failed(reason) => (
                Severity::Error,
                code::PLUGIN_TEST,
                format!("{}: {reason}", self.name),
            ),
            Outcome::Skipped(reason) => (
                Severity::Info,
                code::NOT_MEASURED,
                format!("{} is not tested: {reason}", self.name),
            ),
        };
        Some(Finding::with_severity(severity, code, message))
    }
}

/// Runs all checks for a plugin that `plugins` has loaded.
pub fn check_plugin(
    checks: &mut Checks,
    subject: &Subject,
    simulation: &Simulation,
    mut plugins: Plugins,
) {
    let plugin = &subject.plugin;
    checks.add("manifest", || check_manifest(plugin));
    if !checks.add("schema", || check_schema(plugin)) {
        return;
    }
    checks.add("unknown keys", || check_unknown_keys(plugin));
    let written = match &subject.config {
        Config::Written(config) => Some(config.clone()),
        _ => None,
    };
    let mut profile = simulation.profile(&subject.argument, written);
    profile.files = Some(subject.files.clone());
    let config = match resolve_config(subject, &profile) {
        Ok(config) => config,
        Err(outcome) => {
            checks.add("configuration", || outcome);
            return;
        }
    };
    let common = match &subject.config {
        Config::BenchmarkFile(file) => file.common.clone(),
        _ => CommonKeys::default(),
    };
    skip_keys_of_runs(checks, &common);
    let run_namespace = profile.scope.default_namespace();
    let needed_grants = match plugin.world() {
        World::Exporter => {
            return exporter::check(checks, plugin, &config, simulation, &mut plugins);
        }
        World::Tool => return tool::check(checks, plugin, &config),
        World::Benchmark => {
            benchmark::check_denied_calls(checks, plugin, &config);
            let run = || simulation.run_benchmark(plugin, &config, common, &subject.files, plugins);
            full_run::check(checks, simulation, run, full_run::describe_benchmark)
        }
        _ => {
            let prepare = || simulation.prepare_generator(profile, plugin, &mut plugins);
            generator::check(checks, prepare).and_then(|load| {
                full_run::check(checks, simulation, || load.run(), full_run::describe_load)
            })
        }
    };
    if let Some(needed) = needed_grants.filter(|_| !plugin.is_trusted()) {
        checks.add("grants", || {
            grants::check(&needed, plugin.manifest(), &config, &run_namespace)
        });
    }
}

/// Returns the validated configuration, or the outcome of the check `configuration`.
fn resolve_config(subject: &Subject, profile: &Profile) -> Result<Value, Outcome> {
    let plugin = &subject.plugin;
    let config = match &subject.config {
        Config::BenchmarkFile(file) => return Ok(file.config.clone()),
        Config::Invalid(reason) => return Err(Outcome::Failed(reason.clone())),
        _ if plugin.world().is_generator() => {
            // As in a run, the schema applies after `$namespace` and `$run` are substituted.
            let profile = profile.with_variables();
            let mut entries = profile.specs.iter().flat_map(|spec| &spec.entries);
            entries.find_map(|entry| entry.config.clone())
        }
        Config::Written(config) => Some(config.clone()),
        Config::Default => None,
    };
    let has_user_config = config.is_some();
    units::resolve_config(plugin, config).map_err(|error| {
        if has_user_config {
            Outcome::Failed(error.to_string())
        } else if concerns_present_value(&error, &plugin.default_config()) {
            Outcome::Failed(format!(
                "{error}; correct the `default` at the top of the schema"
            ))
        } else {
            Outcome::Skipped(format!(
                "{error}; provide a configuration with --set KEY=VALUE or --config FILE"
            ))
        }
    })
}

/// Names the common keys of the file that the test does not apply.
fn skip_keys_of_runs(checks: &mut Checks, common: &CommonKeys) {
    let keys = [
        (common.observe.is_some(), "`observe`"),
        (!common.thresholds.is_empty(), "`thresholds`"),
        (common.has_experiment, "`experiment`"),
        (!common.grants.is_empty(), "`grants`"),
        (common.control_plane.is_some(), "`controlPlane`"),
    ];
    let keys: Vec<&str> = keys
        .into_iter()
        .filter_map(|(is_set, key)| is_set.then_some(key))
        .collect();
    if !keys.is_empty() {
        let reason = format!("the test ignores {}; use `run --sim`", keys.join(", "));
        checks.skip("common keys", &reason);
    }
}

fn check_manifest(plugin: &Plugin) -> Outcome {
    if plugin.inspection().manifest.is_some() {
        return Outcome::Passed("present, and agrees with `describe`".to_owned());
    }
    Outcome::Warning(
        "the component has no manifest section, so the host must compile it to read its declarations; add the section with \
         `kperf-host plugin component FILE --output FILE`"
            .to_owned(),
    )
}

/// Returns whether the error concerns a value that is present in `config`. Missing keys are for the user to provide.
fn concerns_present_value(error: &ConfigError, config: &Value) -> bool {
    let mut pointers = error.problems.iter().map(|problem| &problem.pointer);
    pointers.any(|pointer| !pointer.is_empty() && config.pointer(pointer).is_some())
}

fn check_schema(plugin: &Plugin) -> Result<String, String> {
    plugin.check_schema().map_err(|error| error.to_string())?;
    declared_descriptors(plugin).map_err(|error| error.to_string())?;
    let keys = plugin.manifest().config_schema.get("properties");
    let keys = keys.and_then(Value::as_object).map_or(0, |keys| keys.len());
    Ok(match keys {
        0 => "takes no configuration".to_owned(),
        1 => "1 key".to_owned(),
        keys => format!("{keys} keys"),
    })
}

/// Checks that a misspelt key is rejected.
fn check_unknown_keys(plugin: &Plugin) -> Result<String, String> {
    const KEY: &str = "noSuchKey";
    let mut config = plugin.default_config();
    if let Value::Object(keys) = &mut config {
        keys.insert(KEY.to_owned(), Value::Bool(true));
    }
    match plugin.resolve_config(Some(config)) {
        Err(error) if error.to_string().contains(KEY) => {
            Ok("rejected, and the error names the key".to_owned())
        }
        Err(error) => Err(format!(
            "the unknown key `{KEY}` is rejected, but the error does not name it: {error}"
        )),
        Ok(_) => Err(format!(
            "the schema accepts the unknown key `{KEY}`, so typos go unnoticed; set `\"additionalProperties\": false` in the schema"
        )),
    }
}
