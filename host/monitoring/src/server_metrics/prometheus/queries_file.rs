//! Parses the queries file, whose keys are the fields of [`QueriesFile`].

use std::{path::Path, time::Duration};

use kperf_input::{duration::parse_duration, plugins::Plugins, profile, query_formats};
use kperf_results::threshold::ThresholdSpec;
use kperf_text::{
    file::{self, Kind},
    one_line,
};
use serde::Deserialize;
use serde_json::Value;
use thiserror::Error;

use super::Window;

const DEFAULT_SCRAPE_INTERVAL: Duration = Duration::from_secs(30);
/// A longer interval or wait indicates a wrong unit.
const MAX_INTERVAL: Duration = Duration::from_secs(24 * 3600);
const MAX_STEP: Duration = Duration::from_secs(366 * 24 * 3600);
/// The number of scrape intervals in `$rate`, which is always enough to compute a rate.
const RATE_INTERVALS: u32 = 4;
const MAX_WARNINGS: usize = 100;

/// Where the queries come from.
#[derive(Clone, Copy)]
enum Origin<'a> {
    /// A queries file with this text.
    File(&'a str),
    /// A plugin's conversion. Other tools allow any text as a name, and the same name for several queries.
    Plugin,
}

#[derive(Debug, Error)]
#[error("{}: {reason}", kperf_text::flag("--queries", file))]
pub struct QueriesError {
    /// The path as the user specified it.
    pub file: String,
    /// Includes the position in the file.
    pub reason: String,
}

/// Reduces the values of a series within the window to one value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Aggregate {
    Max,
    Min,
    Avg,
    Last,
    Sum,
}

/// How an empty result affects the thresholds of a query.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum OnEmpty {
    /// The thresholds are not evaluated, so the run does not pass.
    #[default]
    Fail,
    /// The thresholds are not evaluated.
    Pass,
    /// The thresholds are evaluated on the value 0.
    Zero,
    /// Like `pass`, but without a finding.
    Silent,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
enum Severity {
    #[default]
    Error,
    Warning,
}

#[derive(Clone, Debug)]
pub struct Query {
    /// Also the name of the metric in the report.
    pub name: String,
    /// PromQL, with placeholders.
    pub expr: String,
    pub unit: String,
    /// If set, this is a range query. Otherwise it is an instant query at the end of the window.
    pub aggregate: Option<Aggregate>,
    /// The step of a range query. Defaults to the scrape interval.
    pub step: Option<Duration>,
    pub empty: OnEmpty,
    /// Thresholds whose failure changes the exit code.
    pub thresholds: Vec<ThresholdSpec>,
    /// Thresholds whose failure only causes a warning.
    pub warn_only: Vec<ThresholdSpec>,
}

#[derive(Clone, Debug, Default)]
pub struct Queries {
    /// How often Prometheus scrapes.
    pub scrape_interval: Duration,
    /// How long to wait after a run.
    pub settle: Duration,
    pub queries: Vec<Query>,
    /// Warnings about ignored keys, each naming the flag to use instead.
    pub warnings: Vec<String>,
}

/// PromQL queries, and thresholds on their results.
#[derive(Debug, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct QueriesFile {
    /// The scrape interval of Prometheus, from 100ms to 24h.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(extend("default" = format!("{DEFAULT_SCRAPE_INTERVAL:?}"))))]
    scrape_interval: Option<String>,
    /// How long to wait after a run, so that its end is scraped. Defaults to `scrapeInterval`.
    #[serde(default)]
    settle: Option<String>,
    /// The queries.
    #[cfg_attr(
        feature = "schema",
        schemars(with = "Vec<QueryEntry>", length(min = 1))
    )]
    queries: Vec<Value>,
}

#[derive(Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct QueryEntry {
    /// The name of the metric in the report: letters, digits and the characters `_-.:/`. Must be unique.
    name: String,
    /// PromQL. `$window` expands to the length of the window in whole seconds, such as `42s`, and `$rate` to four scrape
    /// intervals.
    expr: String,
    /// The unit of the result, such as `seconds`, `ratio` or `bytes`. Required if a threshold has a unit.
    #[serde(default)]
    unit: String,
    /// Makes this a range query, and reduces the values in the window to one. By default, the result is the value at the
    /// end of the window.
    #[serde(default)]
    aggregate: Option<Aggregate>,
    /// The step of the range query; requires `aggregate`. Defaults to `scrapeInterval`.
    #[serde(default)]
    step: Option<String>,
    /// Comparisons that every series of the result must pass, such as `<= 500ms`.
    #[serde(default)]
    thresholds: Vec<String>,
    /// With `warning`, a failed threshold does not change the exit code.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(extend("default" = "error")))]
    severity: Severity,
    /// How an empty result affects the thresholds.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(extend("default" = "fail")))]
    empty: OnEmpty,
    /// A comment, which has no effect.
    #[serde(default)]
    #[allow(dead_code, reason = "only documents the query in the file")]
    description: String,
}

impl Queries {
    /// Reads a queries file, or another tool's file that a plugin converts.
    pub fn read(path: &Path, plugins: &mut Plugins) -> Result<Self, QueriesError> {
        let to_error = |reason: String| QueriesError {
            file: path.display().to_string(),
            reason,
        };
        let text =
            file::read(path, Kind::QUERIES).map_err(|error| to_error(error.problem.to_string()))?;
        let value = profile::yaml_to_json(&text).map_err(|error| to_error(error.to_string()))?;
        let Some(exporter) = query_formats::find_converter(&value, plugins.loader()) else {
            return Self::from_value(value, Origin::File(&text)).map_err(to_error);
        };
        let converted = query_formats::convert(&exporter, &value, plugins)
            .map_err(|error| to_error(format!("{error:#}")))?;
        Self::from_converted(converted).map_err(|reason| {
            to_error(format!(
                "as converted by plugin {exporter}: {}",
                one_line(&reason, 1000)
            ))
        })
    }

    /// A converted file has the additional key `warnings`.
    fn from_converted(mut value: Value) -> Result<Self, String> {
        let warnings = value
            .as_object_mut()
            .and_then(|keys| keys.remove("warnings"));
        let warnings = warnings.iter().filter_map(Value::as_array).flatten();
        let warnings = warnings.filter_map(Value::as_str).take(MAX_WARNINGS);
        Ok(Self {
            warnings: warnings.map(|warning| one_line(warning, 1000)).collect(),
            ..Self::from_value(value, Origin::Plugin)?
        })
    }

    fn from_value(value: Value, origin: Origin<'_>) -> Result<Self, String> {
        let file: QueriesFile = serde_json::from_value(value).map_err(|error| error.to_string())?;
        let parse_field = |key: &str, text: Option<String>| {
            text.map(|text| parse_duration(&text).map_err(|error| format!("{key}: {error}")))
                .transpose()
        };
        let scrape_interval =
            parse_field("scrapeInterval", file.scrape_interval)?.unwrap_or(DEFAULT_SCRAPE_INTERVAL);
        if scrape_interval < Duration::from_millis(100) {
            return Err("scrapeInterval: must be at least 100ms".to_owned());
        }
        let settle = parse_field("settle", file.settle)?.unwrap_or(scrape_interval);
        for (key, interval) in [("scrapeInterval", scrape_interval), ("settle", settle)] {
            if interval > MAX_INTERVAL {
                return Err(format!("{key}: must be at most 24h"));
            }
        }
        if file.queries.is_empty() {
            return Err("queries: expected at least one query".to_owned());
        }
        let mut queries: Vec<Query> = Vec::new();
        for (index, value) in file.queries.into_iter().enumerate() {
            let name = value["name"].as_str().unwrap_or("unnamed").to_owned();
            let query =
                Query::from_value(value, origin).map_err(|EntryError { key, reason }| {
                    let Origin::File(text) = origin else {
                        return format!("queries[{index}] ({name}): {reason}");
                    };
                    let path = format!("queries[{index}].{key}");
                    let line = yaml::locate(text, path.trim_end_matches('.'));
                    let line = line.map_or(0, |(line, _)| line);
                    format!("line {line}: queries[{index}] ({name}): {reason}")
                })?;
            if matches!(origin, Origin::File(_))
                && queries.iter().any(|other| other.name == query.name)
            {
                return Err(format!("queries[{index}]: duplicate query name {name}"));
            }
            queries.push(query);
        }
        Ok(Self {
            scrape_interval,
            settle,
            queries,
            warnings: Vec::new(),
        })
    }

    /// Returns the query's expression with its placeholders expanded.
    pub fn expression(&self, query: &Query, window: &Window) -> String {
        let whole_seconds = |length: Duration| format!("{}s", length.as_secs_f64().ceil().max(1.0));
        query
            .expr
            .replace("$window", &whole_seconds(window.length()))
            .replace(
                "$rate",
                &whole_seconds(self.scrape_interval.saturating_mul(RATE_INTERVALS)),
            )
    }
}

/// An error in one entry of `queries`.
struct EntryError {
    /// The path of the invalid key within the entry, or `.` for the entry itself.
    key: String,
    reason: String,
}

impl EntryError {
    fn new(key: &str, reason: impl std::fmt::Display) -> Self {
        Self {
            key: key.to_owned(),
            reason: match key {
                // serde's message names the key.
                "." => reason.to_string(),
                _ => format!("{key}: {reason}"),
            },
        }
    }
}

impl Query {
    pub(super) fn new(name: &str, expr: String, unit: &str) -> Self {
        Self {
            name: name.to_owned(),
            expr,
            unit: unit.to_owned(),
            aggregate: None,
            step: None,
            empty: OnEmpty::Fail,
            thresholds: Vec::new(),
            warn_only: Vec::new(),
        }
    }

    fn from_value(value: Value, origin: Origin<'_>) -> Result<Self, EntryError> {
        let entry: QueryEntry = serde_path_to_error::deserialize(value)
            .map_err(|error| EntryError::new(&error.path().to_string(), error.inner()))?;
        let is_valid_name = !entry.name.is_empty() && entry.name.chars().all(is_name_char);
        if matches!(origin, Origin::File(_)) && !is_valid_name {
            return Err(EntryError::new(
                "name",
                "must consist of letters, digits and the characters `_-.:/`",
            ));
        }
        if entry.expr.trim().is_empty() {
            return Err(EntryError::new("expr", "must not be empty"));
        }
        if entry.step.is_some() && entry.aggregate.is_none() {
            return Err(EntryError::new(
                "step",
                "applies only to range queries; set `aggregate` to make this a range query",
            ));
        }
        let step = entry
            .step
            .map(|text| parse_duration(&text).map_err(|error| EntryError::new("step", error)))
            .transpose()?;
        if step.is_some_and(|step| step < Duration::from_millis(100)) {
            return Err(EntryError::new("step", "must be at least 100ms"));
        }
        if step.is_some_and(|step| step > MAX_STEP) {
            return Err(EntryError::new("step", "must be at most 8784h (one year)"));
        }
        let mut query = Self {
            aggregate: entry.aggregate,
            step,
            empty: entry.empty,
            ..Self::new(&entry.name, entry.expr, &entry.unit)
        };
        for threshold in &entry.thresholds {
            let threshold = query
                .parse_threshold(threshold)
                .map_err(|reason| EntryError {
                    key: "thresholds".to_owned(),
                    reason,
                })?;
            match entry.severity {
                Severity::Error => query.thresholds.push(threshold),
                Severity::Warning => query.warn_only.push(threshold),
            }
        }
        Ok(query)
    }

    /// Parses a threshold as it is written in the file: `<= 0.5`.
    pub(super) fn parse_threshold(&self, text: &str) -> Result<ThresholdSpec, String> {
        let threshold = ThresholdSpec::parse(&format!("\"{}\" {}", self.name, text.trim()))
            .map_err(|error| format!("thresholds: {error}"))?;
        if let Some(problem) = threshold.no_load_problem() {
            return Err(format!("thresholds: `{text}`: {problem}"));
        }
        match (threshold.unit_mismatch(&self.unit), &*self.unit) {
            (None, _) => Ok(threshold),
            (Some(needed), "") => Err(format!(
                "thresholds: `{text}` requires the query to have a unit; set `unit: {needed}` or a compatible unit"
            )),
            (Some(needed), unit) => Err(format!(
                "thresholds: `{text}` is in {needed}, but the unit of the query is {unit}"
            )),
        }
    }
}

fn is_name_char(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || "_-.:/".contains(letter)
}

#[cfg(test)]
mod tests;
