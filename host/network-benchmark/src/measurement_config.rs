//! The configuration of a network benchmark, for local and cluster runs.

use std::{path::Path, sync::Arc, time::Duration};

use anyhow::{Context as _, anyhow, bail, ensure};
use kperf_input::{
    plugins::{Plugins, suggest_only},
    profile, units,
};
use kperf_network::{
    AllowList, Plan, Selection, StoredCriteria, Tolerance, ToolError, matrix,
    orchestrator::{OrchestratorOptions, Variant, never_abort},
    variant_name,
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_results::threshold::ThresholdSpec;
use kperf_runtime::{Plugin, World};
use kperf_text::{
    file::{self, Kind},
    flag,
};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::PluginTool;

/// The configuration of a network benchmark. The file format is YAML or JSON.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Measurement {
    /// The name of a built-in tool, or the path of a plugin file.
    pub benchmark: String,
    /// Parameters of the tool that differ from their defaults.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub parameters: Map<String, Value>,
    /// Parameters to vary. Every combination is measured, and the last parameter changes fastest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub vary: Vec<Axis>,
    /// The number of samples for each pair, path and parameter combination.
    #[serde(default = "default_samples")]
    pub samples: u32,
    /// The minimum timeout of one task. The tool may request a longer timeout.
    #[serde(default = "default_task_limit_seconds")]
    pub task_limit_seconds: u64,
    /// The pairs and paths to measure. An empty or missing list matches everything.
    #[serde(default)]
    pub pairs: Selection,
    /// How much worse one path may be than another: `pod within 10% of host`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<String>"))]
    pub tolerances: Vec<Tolerance>,
    /// Whether a tolerance passes only if the samples rule out a larger difference. The default is true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fail_on_inconclusive: Option<bool>,
    /// Thresholds on the results, as in profiles: `network_bandwidth_bits_per_second >= 1000000000`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub thresholds: Vec<String>,
    /// Names of programs that workers may run, in addition to those of the built-in tools.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub allow: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Axis {
    /// A key in the tool's configuration.
    pub parameter: String,
    /// The values to measure.
    pub values: Vec<Value>,
}

fn default_samples() -> u32 {
    1
}

fn default_task_limit_seconds() -> u64 {
    10
}

#[derive(Debug, thiserror::Error)]
#[error("{file}: {message}")]
pub struct MeasurementError {
    pub file: String,
    /// Includes the position in the file.
    pub message: String,
}

#[derive(Clone, Debug, Default)]
pub struct PassCriteria {
    /// Thresholds on the report's metrics.
    pub thresholds: Vec<ThresholdSpec>,
    /// Tolerances between paths.
    pub tolerances: Vec<Tolerance>,
    pub fail_on_inconclusive: bool,
}

impl PassCriteria {
    pub fn new(
        thresholds: &[String],
        tolerances: Vec<Tolerance>,
        fail_on_inconclusive: bool,
    ) -> anyhow::Result<Self> {
        let thresholds = thresholds
            .iter()
            .map(|text| {
                let spec = ThresholdSpec::parse(text).with_context(|| flag("--threshold", text))?;
                if let Some(problem) = spec.no_load_problem() {
                    anyhow::bail!("{}: {problem}", flag("--threshold", text));
                }
                Ok(spec)
            })
            .collect::<anyhow::Result<_>>()?;
        Ok(Self {
            thresholds,
            tolerances,
            fail_on_inconclusive,
        })
    }
}

/// A measurement whose tool is loaded and whose settings are validated.
pub struct PreparedMeasurement {
    pub plugin: Arc<Plugin>,
    /// The tool's name in results, such as `iperf3-tcp`.
    pub benchmark: String,
    /// One tool instance for each combination of the varied parameters. Never empty.
    pub variants: Vec<Variant>,
    /// The commands, ports and mesh support of each variant, for the address `127.0.0.1`.
    pub plans: Vec<Plan>,
    /// The reading that tables show.
    pub main_metric: String,
    /// The number of samples per pair.
    pub samples: u32,
    /// The minimum timeout of one task.
    pub task_limit: Duration,
    /// The pairs and paths to measure.
    pub selection: Selection,
    pub criteria: PassCriteria,
    /// Programs that workers may run.
    pub allow: AllowList,
}

impl Measurement {
    /// Reads a YAML or JSON file.
    pub fn read(path: &Path) -> Result<Self, MeasurementError> {
        let name = path.display().to_string();
        match file::read(path, Kind::MEASUREMENT) {
            Ok(text) => Self::parse(&text, &name),
            Err(error) => Err(MeasurementError {
                file: name,
                message: error.problem.to_string(),
            }),
        }
    }

    /// Parses YAML or JSON. `file` is only used in error messages.
    pub fn parse(text: &str, file: &str) -> Result<Self, MeasurementError> {
        profile::from_yaml(text).map_err(|error| MeasurementError {
            file: file.to_owned(),
            message: error.to_string(),
        })
    }

    /// Serialises the measurement as JSON, which [`Measurement::parse`] accepts.
    pub fn to_json(&self) -> String {
        // Serialising strings, numbers and lists cannot fail.
        serde_json::to_string_pretty(self).unwrap_or_default()
    }

    /// Loads the tool, and validates everything that does not need workers.
    pub fn prepare(&self, plugins: &mut Plugins) -> Result<PreparedMeasurement, ExitError> {
        let plugin = load_tool(plugins, &self.benchmark)?;
        let with_flag = |error: ToolError| {
            let flag = flag("--benchmark", &self.benchmark);
            anyhow!("{flag}: {}", error.message)
        };
        let variants = self.variants(&plugin).or_exit(Exit::Usage)?;
        let plans = variants
            .iter()
            .map(|variant| variant.tool.plan("127.0.0.1"))
            .collect::<Result<Vec<_>, _>>()
            .map_err(with_flag)
            .or_exit(Exit::Usage)?;
        let allow = AllowList::with_extra_programs(self.allow.clone())
            .map_err(|error| anyhow!("--allow: {}", error.message))
            .or_exit(Exit::Usage)?;
        for plan in &plans {
            allow
                .check_client(&plan.client, "127.0.0.1")
                .and_then(|()| allow.check_server(&plan.server))
                .map_err(with_flag)
                .or_exit(Exit::Usage)?;
        }
        self.check_tolerances().or_exit(Exit::Usage)?;
        if self.samples == 0 {
            bail_usage!("invalid sample count 0: samples must be at least 1");
        }
        Ok(PreparedMeasurement {
            benchmark: result_name(&plugin),
            main_metric: plans
                .first()
                .map(|plan| plan.main_metric.clone())
                .unwrap_or_default(),
            plugin,
            variants,
            plans,
            samples: self.samples,
            task_limit: Duration::from_secs(self.task_limit_seconds),
            selection: self.pairs.clone(),
            criteria: PassCriteria::new(
                &self.thresholds,
                self.tolerances.clone(),
                self.fails_on_inconclusive(),
            )
            .or_exit(Exit::Usage)?,
            allow,
        })
    }

    fn fails_on_inconclusive(&self) -> bool {
        self.fail_on_inconclusive != Some(false)
    }

    /// A tolerance on a path that is not measured, or with a single sample, could never pass, so reject it before the run.
    fn check_tolerances(&self) -> anyhow::Result<()> {
        let paths = &self.pairs.paths;
        for tolerance in &self.tolerances {
            let unmeasured = [&tolerance.path, &tolerance.reference]
                .into_iter()
                .find(|path| !paths.is_empty() && !paths.contains(path));
            if let Some(path) = unmeasured {
                bail!(
                    "{}: `{path}` is not among the network paths to measure ({}); add it to --path",
                    flag("--tolerance", tolerance),
                    paths.join(", ")
                );
            }
        }
        ensure!(
            self.tolerances.is_empty() || self.samples > 1 || !self.fails_on_inconclusive(),
            "a single sample cannot rule out a difference beyond the tolerance; add --samples 5"
        );
        Ok(())
    }

    /// Opens one tool instance for each combination of the varied parameters.
    fn variants(&self, plugin: &Arc<Plugin>) -> anyhow::Result<Vec<Variant>> {
        let mut axes: Vec<(String, Vec<Value>)> = Vec::new();
        for Axis { parameter, values } in &self.vary {
            let flag = flag("--vary", parameter);
            let is_varied = axes.iter().any(|(name, _)| name == parameter);
            ensure!(
                !is_varied,
                "{flag}: the parameter is varied twice; list all its values in one --vary"
            );
            let is_set = self.parameters.contains_key(parameter);
            ensure!(
                !is_set,
                "{flag}: the parameter is also set to a fixed value"
            );
            ensure!(!values.is_empty(), "{flag}: the parameter has no values");
            if let Some(duplicate) = first_duplicate(values) {
                bail!("{flag}: duplicate value {duplicate}");
            }
            axes.push((parameter.clone(), values.clone()));
        }
        let mut base = plugin.default_config();
        let keys = base
            .as_object_mut()
            .ok_or_else(|| anyhow!("{} takes no parameters", self.benchmark))?;
        merge(keys, &self.parameters);
        matrix(&axes)
            .into_iter()
            .map(|combination| {
                let mut config = base.clone();
                if let Some(keys) = config.as_object_mut() {
                    keys.extend(combination.iter().cloned());
                }
                let config = units::resolve_config(plugin, Some(config))?;
                let tool = PluginTool(plugin.open_tool(&config)?);
                Ok(Variant {
                    name: variant_name(&combination),
                    tool: Arc::new(tool),
                })
            })
            .collect()
    }
}

impl PreparedMeasurement {
    /// Returns the options for a local orchestrator with its state in `directory`. Callers adjust them to run
    /// elsewhere.
    pub fn options(&self, workers: usize, directory: &Path) -> OrchestratorOptions {
        OrchestratorOptions {
            listen: ([127, 0, 0, 1], 0).into(),
            certificates: None,
            benchmark: self.benchmark.clone(),
            main_metric: self.main_metric.clone(),
            selection: self.selection.clone(),
            criteria: StoredCriteria {
                thresholds: self
                    .criteria
                    .thresholds
                    .iter()
                    .map(|spec| spec.expression().to_owned())
                    .collect(),
                tolerances: self.criteria.tolerances.clone(),
                fail_on_inconclusive: self.criteria.fail_on_inconclusive,
            },
            workers,
            samples: self.samples,
            registration_timeout: Duration::from_secs(30),
            reconnect_timeout: Duration::from_secs(10),
            task_timeout: self.task_limit,
            server_ready_timeout: Duration::from_secs(10),
            deadline: Duration::from_secs(30 * 60),
            directory: directory.to_owned(),
            progress: Arc::new(|_| ()),
            abort: never_abort(),
        }
    }
}

fn first_duplicate(values: &[Value]) -> Option<&Value> {
    let mut indexed = values.iter().enumerate();
    indexed.find_map(|(index, value)| values[..index].contains(value).then_some(value))
}

/// Merges objects recursively, and replaces all other values.
fn merge(base: &mut Map<String, Value>, overrides: &Map<String, Value>) {
    for (key, value) in overrides {
        match (base.get_mut(key), value) {
            (Some(Value::Object(base)), Value::Object(overrides)) => merge(base, overrides),
            _ => {
                base.insert(key.clone(), value.clone());
            }
        }
    }
}

/// Loads a tool plugin by name or file path.
pub fn load_tool(plugins: &mut Plugins, name: &str) -> Result<Arc<Plugin>, ExitError> {
    let flag = flag("--benchmark", name);
    let plugin = plugins
        .load_argument(name)
        .map_err(|error| suggest_only(error, |world| world == World::Tool))
        .with_context(|| flag.clone())
        .or_exit(Exit::Plugin)?;
    if plugin.world() != World::Tool {
        bail_usage!(
            "{flag}: the plugin is {}, not a network tool; `kperf-host plugin list` shows the available tools",
            plugin.world().with_article()
        );
    }
    Ok(plugin)
}

/// Returns the name under which a tool appears in results.
pub fn result_name(plugin: &Plugin) -> String {
    plugin.manifest().name.replace('_', "-")
}

#[cfg(test)]
mod tests;
