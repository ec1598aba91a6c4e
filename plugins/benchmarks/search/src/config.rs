//! The configuration of a search.

use kperf_sdk::benchmark::prelude::*;
use operator_workload::descriptors;

use crate::scale_step;

const RESULTS: &[&str] = &[
    "pod_startup",
    "reached",
    "highest_rate",
    "lowest_rate_missed",
    "highest_count",
    "lowest_count_missed",
    "search_step",
    "latency_threshold",
];

fn metric_descriptors() -> Value {
    let mut all = descriptors::metric_descriptors();
    all["pod_startup"] = json!({"role": "main-latency"});
    all["search_step"] = json!({"role": "search-step"});
    all["latency_threshold"] = json!({"summary": "verbose"});
    for (passed, failed, measure) in [
        ("highest_rate", "lowest_rate_missed", "rate"),
        ("highest_count", "lowest_count_missed", "throughput"),
    ] {
        all[passed] = json!({"better": "higher", "measure": measure, "lowest_failing": failed, "summary": "verbose"});
        all[failed] = json!({"summary": "verbose"});
    }
    all
}

/// The configuration of a capacity search. Set one of `profile`, `pod` and `operator`.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[schemars(extend("x-written-scalars" = true))]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(extend("x-setup" = {"marked": true}, "x-evaluates-failures" = true))]
#[schemars(extend("x-results" = ([RESULTS, descriptors::RESULTS].concat()), "x-metrics" = metric_descriptors()))]
#[schemars(extend("x-milestones" = descriptors::milestone_chain(), "x-result-labels" = {"class": "classes"}))]
#[schemars(extend("x-live-results" = ["pod_startup", "create_to_ready", "update_to_reconciled"]))]
pub struct Config {
    /// A load profile with exactly one spec. The search overrides its rate, total and duration, and treats its clients
    /// and connections as minimums.
    pub(crate) profile: Option<Value>,
    /// Fixed number of clients for all rates. If unset, the number scales with the rate.
    #[schemars(range(min = 1))]
    pub(crate) clients: Option<u64>,
    /// Fixed number of connections. If unset, the number scales with the clients.
    #[schemars(range(min = 1))]
    pub(crate) connections: Option<u64>,
    /// A Pod manifest. The search finds how many such pods can be created per second.
    pub(crate) pod: Option<Value>,
    /// The content of an operator file. The search finds how many of its objects the controller reconciles per second.
    pub(crate) operator: Option<Value>,
    /// What to increase instead of the rate. `profile` is then optional, and runs at its own rate.
    pub(crate) grow: Option<scale_step::Grow>,
    /// Thresholds that must pass, in the syntax of --threshold.
    pub(crate) limits: Vec<String>,
    /// Apply the default thresholds in addition to `limits`.
    pub(crate) keep_default_limits: Option<bool>,
    /// The first rate to try, in requests or pods per second. With `grow`, the first count.
    #[schemars(extend("exclusiveMinimum" = 0))]
    pub(crate) from: f64,
    /// The highest rate or count to try.
    #[schemars(extend("exclusiveMinimum" = 0))]
    pub(crate) to: f64,
    /// The maximum relative difference between the highest passing rate and the lowest failing rate in the result.
    #[schemars(range(min = 0.001, max = 1))]
    pub(crate) precision: f64,
    /// Minimum duration of a step, in seconds. A step runs longer if its percentiles need more samples.
    #[schemars(range(min = 1, max = 600))]
    pub(crate) step_seconds: u64,
    /// Time limit of the search, in seconds. A step that would end after the limit is not started. If unset, there is
    /// no limit.
    pub(crate) timeout_seconds: Option<u64>,
    /// Number of runners that share the load. The command line determines where they run.
    #[schemars(range(min = 1))]
    pub(crate) runners: u32,
}

impl Config {
    /// Returns the thresholds of a step.
    pub(crate) fn thresholds<'a>(
        &self,
        defaults: impl IntoIterator<Item = &'a str>,
    ) -> Vec<String> {
        let has_defaults = self.limits.is_empty() || self.keep_default_limits == Some(true);
        let defaults = defaults.into_iter().filter(|_| has_defaults);
        defaults
            .map(str::to_owned)
            .chain(self.limits.clone())
            .collect()
    }
}

impl Default for Config {
    fn default() -> Self {
        Self {
            profile: None,
            clients: None,
            connections: None,
            pod: None,
            operator: None,
            grow: None,
            limits: Vec::new(),
            keep_default_limits: None,
            from: 100.0,
            to: 100_000.0,
            precision: 0.03,
            step_seconds: 5,
            timeout_seconds: None,
            runners: 1,
        }
    }
}
