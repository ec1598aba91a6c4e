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
use kperf_results::measured::{self, Results, RunFacts};
use kperf_runtime::{ConfigError, DataFiles, Plugin, World};
use serde_json::Value;

use crate::process::waiter::Waiter;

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
            Ok(seen) => Self::Passed(seen),
            Err(wrong) => Self::Failed(wrong),
        }
    }
}

#[derive(Debug)]
pub struct Check {
    pub name: &'static str,
    pub outcome: Outcome,
    took: Duration,
}

#[derive(Debug, Default)]
pub struct Checks(pub Vec<Check>);

impl Checks {
    /// Runs a check and records its outcome. Returns whether it passed.
    pub fn add<O: Into<Outcome>>(&mut self, name: &'static str, check: impl FnOnce() -> O) -> bool {
        let begin = Instant::now();
        let outcome = check().into();
        let passed = matches!(outcome, Outcome::Passed(_));
        let took = begin.elapsed();
        self.0.push(Check {
            name,
            outcome,
            took,
        });
        passed
    }

    fn skip(&mut self, name: &'static str, why: &str) {
        self.0.push(Check {
            name,
            outcome: Outcome::Skipped(why.to_owned()),
            took: Duration::ZERO,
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
        let facts = RunFacts {
            run_id,
            description: format!("plugin test {plugin}"),
            labels: vec![("test".to_owned(), plugin.to_owned())],
            server: String::new(),
            environment: Vec::new(),
            plugins: Vec::new(),
            start,
        };
        let made = self.0.iter().filter_map(Check::phase);
        let phases: Vec<Phase> = made.collect();
        let results = Results {
            findings: self.0.iter().filter_map(Check::finding).collect(),
            ..Results::default()
        };
        Report {
            length_ns: phases.iter().map(|phase| phase.length_ns).sum(),
            ended: ended(self.passed()),
            phases,
            ..measured::report(&facts, &[], results)
        }
    }
}

fn waiter() -> Result<Waiter, String> {
    Waiter::new().map_err(|error| format!("{error:#}"))
}

fn ended(passed: bool) -> String {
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
            length_ns: u64::try_from(self.took.as_nanos()).unwrap_or(u64::MAX),
            ended: ended(passed),
            ..Phase::default()
        })
    }

    fn finding(&self) -> Option<Finding> {
        let (severity, code, message) = match &self.outcome {
            Outcome::Passed(_) => return None,
            Outcome::Failed(wrong) => (
                Severity::Error,
                "plugin-test",
                format!("{}: {wrong}", self.name),
            ),
            Outcome::Skipped(why) => (
                Severity::Info,
                "not-measured",
                format!("{} is not tested: {why}", self.name),
            ),
        };
        Some(Finding::with_severity(severity, code, message))
    }
}

/// Runs all checks for a plugin. Without a `config`, the plugin's default configuration is used.
pub fn of_plugin(
    checks: &mut Checks,
    plugin: &Arc<Plugin>,
    config: Option<Value>,
    files: Arc<dyn DataFiles>,
) {
    if !checks.add("schema", || schema(plugin)) {
        return;
    }
    checks.add("unknown keys", || unknown_keys(plugin));
    let is_given = config.is_some();
    let config = match plugin.resolve_config(config) {
        Ok(config) => config,
        Err(error) if is_given => {
            checks.add("configuration", || Outcome::Failed(error.to_string()));
            return;
        }
        Err(error) if is_about(&error, &plugin.default_config()) => {
            let why = format!("{error}; correct the `default` at the top of the schema");
            checks.add("configuration", || Outcome::Failed(why));
            return;
        }
        Err(error) => {
            let why =
                format!("{error}; provide a configuration with --set KEY=VALUE or --config FILE");
            checks.skip("configuration", &why);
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
fn is_about(error: &ConfigError, config: &Value) -> bool {
    let mut pointers = error.problems.iter().map(|problem| &problem.pointer);
    pointers.any(|pointer| !pointer.is_empty() && config.pointer(pointer).is_some())
}

fn schema(plugin: &Plugin) -> Result<String, String> {
    plugin.check_schema().map_err(|error| error.to_string())?;
    let keys = plugin.info().config_schema.get("properties");
    let keys = keys.and_then(Value::as_object).map_or(0, |keys| keys.len());
    Ok(match keys {
        0 => "takes no configuration".to_owned(),
        1 => "1 key".to_owned(),
        keys => format!("{keys} keys"),
    })
}

/// Checks that a misspelt key is rejected.
fn unknown_keys(plugin: &Plugin) -> Result<String, String> {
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
