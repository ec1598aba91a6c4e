//! Converts kube-burner's alert profiles and metrics profiles to queries.
//!
//! An alert fires if its expression has a value anywhere in the window, so its threshold is 0 values. A metrics profile
//! has no thresholds: the report contains the mean of each metric over the window, or for an `instant` metric the value
//! at the end.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use super::queries::{Aggregate, Empty, Queries, Query};

/// The step of kube-burner's range queries.
const STEP: Duration = Duration::from_secs(30);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Entry {
    #[serde(default)]
    expr: Option<String>,
    #[serde(default)]
    description: String,
    #[serde(default)]
    severity: String,
    #[serde(default)]
    query: Option<String>,
    #[serde(default)]
    metric_name: String,
    #[serde(default)]
    instant: bool,
}

pub(super) fn is_profile(value: &Value) -> bool {
    let first = value.as_array().and_then(|entries| entries.first());
    first.is_some_and(|entry| entry.get("expr").or_else(|| entry.get("query")).is_some())
}

pub(super) fn queries(profile: Value) -> Result<Queries, String> {
    let entries: Vec<Value> = serde_json::from_value(profile).map_err(|error| error.to_string())?;
    let mut queries = Vec::new();
    for (number, entry) in entries.into_iter().enumerate() {
        let failed = |reason: String| format!("kube-burner profile, entry {number}: {reason}");
        let entry: Entry =
            serde_json::from_value(entry).map_err(|error| failed(error.to_string()))?;
        queries.push(match (&entry.expr, &entry.query) {
            (Some(expr), _) => alert(number, expr, &entry).map_err(failed)?,
            (None, Some(query)) => metric(query, &entry),
            (None, None) => return Err(failed("expected `expr` or `query`".to_owned())),
        });
    }
    Ok(Queries {
        scrape_interval: STEP,
        settle: STEP,
        queries,
        warnings: Vec::new(),
    })
}

/// Replaces kube-burner's placeholder for the window length with `$window`.
fn expression(text: &str) -> String {
    text.replace("{{.elapsed}}", "$window")
        .replace("{{ .elapsed }}", "$window")
}

fn alert(number: usize, expr: &str, entry: &Entry) -> Result<Query, String> {
    let words = without_placeholders(&entry.description);
    let name = match words.as_str() {
        "" => format!("alert {number}"),
        words => words.to_owned(),
    };
    let mut query = Query {
        aggregate: Some(Aggregate::Max),
        empty: Empty::Zero,
        ..Query::new(&name, format!("count({})", expression(expr)), "")
    };
    let limit = query.limit("<= 0")?;
    match entry.severity.as_str() {
        "error" | "critical" => query.limits.push(limit),
        // As in kube-burner, an alert without a severity is only informational.
        _ => query.warnings.push(limit),
    }
    Ok(query)
}

fn metric(query: &str, entry: &Entry) -> Query {
    Query {
        aggregate: (!entry.instant).then_some(Aggregate::Avg),
        empty: Empty::Pass,
        ..Query::new(&entry.metric_name, expression(query), "")
    }
}

/// Removes the placeholders from a description, because their values are only known when the alert fires.
fn without_placeholders(description: &str) -> String {
    let mut words = String::new();
    let mut rest = description;
    while let Some((before, after)) = rest.split_once("{{") {
        words.push_str(before);
        rest = after.split_once("}}").map_or("", |(_, after)| after);
    }
    words.push_str(rest);
    let words = words.replace('"', "'");
    words.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests;
