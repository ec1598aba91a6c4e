//! The plugin's configuration, and validation that its schema cannot express.

use std::collections::BTreeMap;

use kperf_sdk::Failure;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Pushes results to a Prometheus Pushgateway in text exposition format 0.0.4 (`pushgateway=http://host:9091`, or
/// `pushgateway=host:9091`). Can also write the same text to a file or standard output, for example for the
/// textfile collector of node_exporter.
#[derive(Clone, Debug, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(extend("x-accepts-address" = true))]
pub(crate) struct Config {
    /// The `job` label of the grouping key. A push replaces the previous push with the same grouping key.
    #[schemars(length(min = 1))]
    pub(crate) job: String,
    /// Additional labels of the grouping key. Choose values that stay the same across runs, because the Pushgateway
    /// keeps a group until it is deleted. Network benchmark reports also get a `benchmark` label, unless it is set
    /// here.
    #[schemars(extend("propertyNames" = { "pattern": "^(_?[a-zA-Z][a-zA-Z0-9_]*|_)$" }))]
    pub(crate) grouping: BTreeMap<String, String>,
    /// HTTP method of the push. PUT replaces the whole group. POST replaces only the metrics with the same names.
    pub(crate) method: Method,
    /// Metric type for latencies. Histograms use `buckets` and can be aggregated across series and runs. Summaries have
    /// more precise quantiles but cannot be aggregated.
    pub(crate) latency: LatencyType,
    /// Upper bounds of the histogram buckets in seconds, strictly ascending.
    #[schemars(length(min = 1, max = 200))]
    #[schemars(extend("items" = { "type": "number", "exclusiveMinimum": 0 }))]
    pub(crate) buckets: Vec<f64>,
    /// Also push the running totals after every interval of the run. Applies only if the output is a URL.
    pub(crate) per_interval: bool,
}

/// How a push updates the metrics already in the Pushgateway.
// Derives `Serialize` so that the schema can show the default.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq, JsonSchema)]
#[serde(rename_all = "UPPERCASE")]
pub(crate) enum Method {
    /// Replaces the whole group.
    Put,
    /// Replaces only the metrics with the same names.
    Post,
}

impl Method {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Put => "PUT",
            Self::Post => "POST",
        }
    }
}

/// Prometheus metric type for latency distributions.
// Derives `Serialize` so that the schema can show the default.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LatencyType {
    /// A histogram with bucket counts.
    Histogram,
    /// A summary with quantiles.
    Summary,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            job: "kperf".to_owned(),
            grouping: BTreeMap::new(),
            method: Method::Put,
            latency: LatencyType::Histogram,
            buckets: vec![
                0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5,
                1.0, 2.5, 5.0, 10.0, 30.0, 60.0,
            ],
            per_interval: false,
        }
    }
}

impl Config {
    pub(crate) fn warn_about_unused_keys(&self, is_url: bool) {
        let default = Self::default();
        if matches!(self.latency, LatencyType::Summary) && self.buckets != default.buckets {
            kperf_sdk::warn!("buckets has no effect with `latency: summary`");
        }
        for (key, is_set) in [
            ("job", self.job != default.job),
            ("grouping", !self.grouping.is_empty()),
            ("method", matches!(self.method, Method::Post)),
            ("perInterval", self.per_interval),
        ] {
            if is_set && !is_url {
                kperf_sdk::warn!("{key} has no effect, because the output is not a URL");
            }
        }
    }

    /// Checks the rules that the schema cannot express.
    pub(crate) fn validate(&self) -> Result<(), Failure> {
        if self.job.is_empty() {
            return Err(Failure::invalid_config(
                "job",
                "job must not be empty: the Pushgateway requires a job name",
            ));
        }
        for name in self.grouping.keys() {
            let key = format!("grouping.{name}");
            if !is_label_name(name) {
                let message = format!(
                    "grouping.{name} is not a valid label name: use letters, digits and `_`, and do not start with a digit or `__`"
                );
                return Err(Failure::invalid_config(key, message));
            }
            if name == "job" {
                return Err(Failure::invalid_config(
                    key,
                    "grouping.job is not allowed: set the `job` option instead",
                ));
            }
        }
        let ascending = self
            .buckets
            .windows(2)
            .all(|pair| pair.first() < pair.last());
        if self.buckets.is_empty()
            || !ascending
            || !self
                .buckets
                .iter()
                .all(|bound| bound.is_finite() && *bound > 0.0)
        {
            let message = "buckets must be positive numbers of seconds in strictly ascending order";
            return Err(Failure::invalid_config("buckets", message));
        }
        Ok(())
    }
}

fn is_label_name(name: &str) -> bool {
    let mut bytes = name.bytes();
    bytes
        .next()
        .is_some_and(|first| first.is_ascii_alphabetic() || first == b'_')
        && bytes.all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        && !name.starts_with("__")
}

#[cfg(test)]
mod tests;
