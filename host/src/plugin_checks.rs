//! `plugin test`: finds bugs in a plugin without running it against a cluster. No requests are sent.
//!
//! Every check calls the plugin in the same way as a run, with the same limits.

mod benchmark;
mod exporter;
mod generator;
mod tool;

use std::{
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use kperf_report::{EndState, Finding, Phase, Report, Severity};
use kperf_results::report_builder::{self, ExtraResults, RunMetadata};
use kperf_runtime::{ConfigError, DataFiles, Plugin, World};
use serde_json::Value;

use crate::process::blocking_runtime::BlockingRuntime;

/// The result of a check. The text is the observation if it passed, and the reason if it was skipped or failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Passed(String),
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

    /// Returns whether no check failed. Skipped checks are ignored.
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
        let findings = self
            .0
            .iter()
            .filter_map(|check| Some((check.name.to_string(), check.finding()?)));
        let results = ExtraResults::default().with_subject_findings(findings);
        Report {
            length_ns: phases.iter().map(|phase| phase.length_ns).sum(),
            ended: end_state(self.passed()),
            phases,
            ..report_builder::build(&facts, &[], results)
        }
    }
}

fn new_waiter() -> Result<BlockingRuntime, String> {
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
            Outcome::Passed(_) => true,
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
            Outcome::Failed(reason) => (
                Severity::Error,
                "plugin-test",
                format!("{}: {reason}", self.name),
            ),
            Outcome::Skipped(reason) => (
                Severity::Info,
                "not-measured",
                format!("{} is not tested: {reason}", self.name),
            ),
        };
        Some(Finding::with_severity(severity, code, message))
    }
}

/// Runs all checks for a plugin. Without a `config`, the plugin's default configuration is used.
pub fn check_plugin(
    checks: &mut Checks,
    plugin: &Arc<Plugin>,
    config: Option<Value>,
    files: Arc<dyn DataFiles>,
) {
    if !checks.add("schema", || check_schema(plugin)) {
        return;
    }
    checks.add("unknown keys", || check_unknown_keys(plugin));
    let has_user_config = config.is_some();
    let config = match crate::input::units::resolve_config(plugin, config) {
        Ok(config) => config,
        Err(error) if has_user_config => {
            checks.add("configuration", || Outcome::Failed(error.to_string()));
            return;
        }
        Err(error) if concerns_present_value(&error, &plugin.default_config()) => {
            let reason = format!("{error}; correct the `default` at the top of the schema");
            checks.add("configuration", || Outcome::Failed(reason));
            return;
        }
        Err(error) => {
            let reason =
                format!("{error}; provide a configuration with --set KEY=VALUE or --config FILE");
            checks.skip("configuration", &reason);
            return;
        }
    };
    match plugin.world() {
        World::Exporter => exporter::check(checks, plugin, &config),
        World::Benchmark => benchmark::check(checks, plugin, &config),
        World::Tool => tool::check(checks, plugin, &config),
        _ => generator::check(checks, plugin, &config, &files),
    }
}

/// Returns whether the error concerns a value that is present in `config`. Missing keys are for the user to provide.
fn concerns_present_value(error: &ConfigError, config: &Value) -> bool {
    let mut pointers = error.problems.iter().map(|problem| &problem.pointer);
    pointers.any(|pointer| !pointer.is_empty() && config.pointer(pointer).is_some())
}

fn check_schema(plugin: &Plugin) -> Result<String, String> {
    plugin.check_schema().map_err(|error| error.to_string())?;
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
