//! The `x-` keywords at the root of a plugin's configuration schema.

use std::collections::BTreeMap;

use serde_json::Value;

use super::named_results::{MilestoneChain, named_lists};
use crate::inspect::World;

const MAX_GRANT_PATTERNS: usize = 64;

/// A plugin's declarations. They are untrusted, and their text is not safe to print.
///
/// A malformed keyword never makes the manifest invalid. It is ignored, unless its field says otherwise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Declarations {
    /// `x-role`. An unknown role, which a later release may define, and a role of another world are ignored.
    pub role: Option<Role>,
    /// `x-order`: the position among the plugins of the same role.
    pub order: Option<u64>,
    /// `x-grants`: grant patterns over the configuration, or the reason why the keyword is malformed.
    pub grants: Option<Result<Vec<String>, String>>,
    /// `x-results`: the names of all metrics and distributions that a benchmark reports. Empty if undeclared.
    pub results: Vec<String>,
    /// `x-metrics`: the descriptors of a benchmark's results. The plan of a run validates them.
    pub metrics: Option<Value>,
    /// `x-result-keys`: results, each with the configuration key without which the benchmark does not report it.
    result_keys: BTreeMap<String, String>,
    /// `x-live-results`: the distributions that a benchmark passes to `tracker.monitor-latency`.
    pub live_results: Vec<String>,
    /// `x-milestones`.
    milestones: Option<MilestoneChain>,
    /// `x-result-labels`: labels of results, each with the key of the list whose names are its values.
    result_labels: BTreeMap<String, String>,
    /// `x-shares-schedule`: each instance of a generator returns only its own part of the arrival times.
    pub shares_schedule: bool,
    /// `x-predictable`: a generator has the same templates in every shard, and uses the run's namespace only for `$namespace`.
    pub is_predictable: bool,
    /// `x-text-files`: a generator reads its files as UTF-8 text, whatever their encoding.
    pub reads_text_files: bool,
    /// `x-written-scalars`: a benchmark accepts a scalar together with its source text, such as `1.30` for the number 1.3.
    pub accepts_written_scalars: bool,
    /// `x-evaluates-failures`: a benchmark has its own rules for the failures of its loads.
    pub evaluates_failures: bool,
    /// `x-strict-fields`: a write of a benchmark's bulk operation fails if the server drops one of its fields.
    pub has_strict_fields: bool,
    /// `x-experiments`: an exporter writes the table of an experiment.
    pub exports_experiments: bool,
    /// `x-accepts-address`: an exporter's destination `HOST:PORT` stands for `http://HOST:PORT`.
    pub accepts_address: bool,
    /// `x-common-keys`. Without it, the host reads only `thresholds` and `grants` from a benchmark's file.
    pub common_keys: Option<CommonKeysOptIn>,
    /// `x-setup`. It has no effect without `x-common-keys`.
    pub setup: SetupOptions,
    /// `x-query-files`.
    pub query_files: QueryFiles,
    /// `x-file-types`, or `recognises` in the stored manifest of an installed plugin. Format detection validates the
    /// value on demand, because that compiles regular expressions.
    pub file_types: Option<Value>,
}

/// The place that a plugin requests in the host's commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// A benchmark that `bench` lists.
    Scenario,
    /// An exporter that writes the whole report.
    ReportExporter,
}

/// How the host prepares the configuration of a benchmark that uses the common keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommonKeysOptIn {
    /// The keys whose built-in variables the plugin renders.
    pub templates: Vec<String>,
    /// Maps each key that names a manifest file to the key that receives the manifest.
    pub manifest_files: BTreeMap<String, String>,
    /// Maps each list whose entries may have their own `variables` to the top-level keys that an entry inherits.
    pub variants: BTreeMap<String, Vec<String>>,
}

impl CommonKeysOptIn {
    fn parse(keyword: &Value) -> Option<Self> {
        (keyword.is_object() || *keyword == true).then(|| Self {
            templates: strings(&keyword["templates"]).unwrap_or_default(),
            manifest_files: serde_json::from_value(keyword["manifest_files"].clone())
                .unwrap_or_default(),
            variants: serde_json::from_value(keyword["variants"].clone()).unwrap_or_default(),
        })
    }
}

/// The files of another tool that an exporter converts to a queries file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryFiles {
    /// Selects a mapping with one of these keys.
    pub any_key: Vec<String>,
    /// Selects a list whose items have one of these keys.
    pub any_item_key: Vec<String>,
}

/// The ways in which the set-up of a benchmark differs from the set-up of a load.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetupOptions {
    namespace_prefix: Option<String>,
    /// The plugin calls `run.apply-setup`, and a failed set-up is a failure of the plugin.
    pub deferred: bool,
    /// The plugin reports where its own set-up ends. Go profiling, and thresholds on components that abort the run, then wait
    /// until its measurement starts.
    pub marked: bool,
    phase: Option<String>,
    /// The total size of the objects is not limited.
    pub unlimited: bool,
}

impl SetupOptions {
    fn parse(keyword: &Value) -> Self {
        let is_label = |text: &&str| {
            text.bytes()
                .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        };
        Self {
            namespace_prefix: keyword["namespace_prefix"]
                .as_str()
                .filter(is_label)
                .map(str::to_owned),
            deferred: keyword["deferred"] == true,
            marked: keyword["marked"] == true,
            phase: keyword["phase"].as_str().map(str::to_owned),
            unlimited: keyword["unlimited"] == true,
        }
    }

    /// The name of the report's phases for an entry of a deferred set-up. Entries are numbered from 1.
    pub fn phase(&self, entry: usize) -> String {
        self.phase
            .as_deref()
            .unwrap_or("setup")
            .replace("{entry}", &entry.to_string())
    }

    /// The name of the namespace that the host creates for a run.
    pub fn namespace(&self, run_id: &str) -> String {
        format!(
            "{}-{run_id}",
            self.namespace_prefix.as_deref().unwrap_or("kperf")
        )
    }
}

impl Declarations {
    /// Applies to a grant pattern, and to the result of its substitution.
    pub const MAX_GRANT_BYTES: usize = 1024;

    pub(super) fn parse(schema: &Value, world: World) -> Self {
        let query_keys = |list: &str| {
            let keys = schema["x-query-files"][list]
                .as_array()
                .into_iter()
                .flatten();
            keys.filter_map(Value::as_str).map(str::to_owned).collect()
        };
        let file_types = schema.get("x-file-types").or(schema.get("recognises"));
        Self {
            role: Role::from_schema(schema).filter(|role| role.world() == world),
            order: schema["x-order"].as_u64(),
            grants: schema.get("x-grants").map(grant_patterns),
            results: strings(&schema["x-results"]).unwrap_or_default(),
            metrics: schema.get("x-metrics").cloned(),
            result_keys: serde_json::from_value(schema["x-result-keys"].clone())
                .unwrap_or_default(),
            live_results: strings(&schema["x-live-results"]).unwrap_or_default(),
            milestones: MilestoneChain::parse(&schema["x-milestones"]),
            result_labels: serde_json::from_value(schema["x-result-labels"].clone())
                .unwrap_or_default(),
            shares_schedule: schema["x-shares-schedule"] == true,
            is_predictable: schema["x-predictable"] == true,
            reads_text_files: schema["x-text-files"] == true,
            accepts_written_scalars: schema["x-written-scalars"] == true,
            evaluates_failures: schema["x-evaluates-failures"] == true,
            has_strict_fields: schema["x-strict-fields"] == true,
            exports_experiments: schema["x-experiments"] == true,
            accepts_address: schema["x-accepts-address"] == true,
            common_keys: CommonKeysOptIn::parse(&schema["x-common-keys"]),
            setup: SetupOptions::parse(&schema["x-setup"]),
            query_files: QueryFiles {
                any_key: query_keys("anyKey"),
                any_item_key: query_keys("anyItemKey"),
            },
            file_types: file_types.cloned(),
        }
    }

    /// Returns the configuration key that a result needs, if any.
    #[must_use]
    pub fn required_key(&self, result: &str) -> Option<&str> {
        let mut entries = self.result_keys.iter();
        let (_, key) = entries.find(|(pattern, _)| Self::matches_result(pattern, result))?;
        Some(key)
    }

    /// Returns the distributions that the milestones in the configuration add to the declared results.
    #[must_use]
    pub fn milestone_results(&self, config: &Value) -> Vec<String> {
        self.milestones
            .iter()
            .flat_map(|chain| chain.results(config))
            .collect()
    }

    /// Returns the values that each declared label has with this configuration.
    #[must_use]
    pub fn label_values(&self, config: &Value) -> BTreeMap<String, Vec<String>> {
        let labels = self.result_labels.iter();
        labels
            .map(|(label, key)| (label.clone(), named_lists(config, key).concat()))
            .collect()
    }

    /// A final `*` in `pattern` stands for any text.
    #[must_use]
    pub fn matches_result(pattern: &str, result: &str) -> bool {
        pattern
            .strip_suffix('*')
            .map_or(pattern == result, |prefix| result.starts_with(prefix))
    }
}

/// Returns `None` unless the value is a list of strings.
fn strings(list: &Value) -> Option<Vec<String>> {
    serde_json::from_value(list.clone()).ok()
}

fn grant_patterns(list: &Value) -> Result<Vec<String>, String> {
    let max_bytes = Declarations::MAX_GRANT_BYTES;
    strings(list)
        .filter(|patterns| patterns.len() <= MAX_GRANT_PATTERNS)
        .filter(|patterns| patterns.iter().all(|pattern| pattern.len() <= max_bytes))
        .ok_or_else(|| format!(
            "the plugin's `x-grants` must be a list of at most {MAX_GRANT_PATTERNS} strings of at most {max_bytes} bytes"
        ))
}

impl Role {
    pub fn from_schema(schema: &Value) -> Option<Self> {
        [Self::Scenario, Self::ReportExporter]
            .into_iter()
            .find(|role| schema["x-role"] == role.as_str())
    }

    pub fn as_str(self) -> &'static str {
        match self {
            Self::Scenario => "scenario",
            Self::ReportExporter => "report-exporter",
        }
    }

    fn world(self) -> World {
        match self {
            Self::Scenario => World::Benchmark,
            Self::ReportExporter => World::Exporter,
        }
    }
}
