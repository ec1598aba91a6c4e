//! Converts the input files of KubeVirt's perfscale-audit to queries.
//!
//! perfscale-audit has hard-coded queries and sends all of them, with or without expectations. This module does the
//! same. Three behaviours differ, because they are bugs in perfscale-audit: a failed threshold changes the exit code, a
//! ratio is a threshold of `other metric × ratio`, and an empty result is not treated as 0.
//!
//! The URL, credentials, TLS settings and window come from the command line. For each such key in the file, a warning
//! names the flag to use. Unknown keys are rejected.

use std::time::Duration;

use kperf_sdk::exporter::prelude::*;

const MAX_INTERVAL: Duration = Duration::from_secs(24 * 3600);

const SUPPORTED_KEYS: [&str; 2] = ["prometheusScrapeInterval", "thresholdExpectations"];

/// Ignored keys, each with a hint about the flag that replaces it.
const IGNORED_KEYS: [(&str, &str); 8] = [
    ("startTime", WINDOW_HINT),
    ("endTime", WINDOW_HINT),
    ("duration", WINDOW_HINT),
    ("prometheusURL", "use --prometheus"),
    ("prometheusUserName", "use --prometheus-basic-auth-file"),
    ("prometheusPassword", "use --prometheus-basic-auth-file"),
    ("prometheusBearerToken", "use --prometheus-token-file"),
    (
        "prometheusVerifyTLS",
        "certificates are verified unless --prometheus-insecure-skip-tls-verify is set",
    ),
];
const WINDOW_HINT: &str = "the time window is the duration of the run, or is set with --start, --end and --last of `kperf-host audit`";

/// The results that are queried even without an expectation.
const RESULT_NAMES: [&str; 26] = [
    "vmiCreationToRunningSecondsP99",
    "vmiCreationToRunningSecondsP95",
    "vmiCreationToRunningSecondsP50",
    "vmiDeletionToSucceededSecondsP99",
    "vmiDeletionToSucceededSecondsP95",
    "vmiDeletionToSucceededSecondsP50",
    "vmiDeletionToFailedSecondsP99",
    "vmiDeletionToFailedSecondsP95",
    "vmiDeletionToFailedSecondsP50",
    "avgVirtAPIMemoryUsageInMB",
    "minVirtAPIMemoryUsageInMB",
    "maxVirtAPIMemoryUsageInMB",
    "avgVirtControllerMemoryUsageInMB",
    "minVirtControllerMemoryUsageInMB",
    "maxVirtControllerMemoryUsageInMB",
    "avgVirtHandlerMemoryUsageInMB",
    "minVirtHandlerMemoryUsageInMB",
    "maxVirtHandlerMemoryUsageInMB",
    "avgVirtAPICPUUsage",
    "avgVirtControllerCPUUsage",
    "avgVirtHandlerCPUUsage",
    "minVirtHandlerCPUUsage",
    "maxVirtHandlerCPUUsage",
    "virtControllerWorkqueueAddRate",
    "virtControllerWorkqueueDepth",
    "virtControllerWorkqueueP99Latency",
];

/// An entry of a queries file.
#[derive(Serialize)]
struct Query {
    name: String,
    expr: String,
    unit: &'static str,
    thresholds: Vec<String>,
    empty: &'static str,
}

impl Query {
    fn new(name: &str, expr: String, unit: &'static str) -> Self {
        Self {
            name: name.to_owned(),
            expr,
            unit,
            thresholds: Vec::new(),
            empty: "fail",
        }
    }
}

pub(crate) fn from_input_file(input: &Value) -> Result<Value, String> {
    let mut warnings = Vec::new();
    for (key, value) in input.as_object().into_iter().flatten() {
        match IGNORED_KEYS.iter().find(|(ignored, _)| ignored == key) {
            // Some files have empty values. Never print a value, because some are secrets.
            Some(_) if value.is_null() || value == "" => {}
            Some((_, hint)) => warnings.push(format!("{key}: ignored; {hint}")),
            None if SUPPORTED_KEYS.contains(&key.as_str()) => {}
            None => {
                return Err(format!(
                    "{key}: unknown key in a perfscale-audit input file"
                ));
            }
        }
    }
    let scrape_interval = match &input["prometheusScrapeInterval"] {
        Value::Null => Duration::from_secs(30),
        nanoseconds => nanoseconds
            .as_u64()
            .map(Duration::from_nanos)
            .filter(|interval| (Duration::from_millis(100)..=MAX_INTERVAL).contains(interval))
            .ok_or(
                "prometheusScrapeInterval: expected a number of nanoseconds from 100000000 (100 ms) to 86400000000000 (one day)",
            )?,
    };
    let mut queries = match &input["thresholdExpectations"] {
        Value::Null => Vec::new(),
        expectations => expectation_queries(expectations)?,
    };
    for query in default_queries() {
        if !queries.iter().any(|expected| expected.name == query.name) {
            queries.push(query);
        }
    }
    Ok(json!({
        "scrapeInterval": format!("{}ns", scrape_interval.as_nanos()),
        "queries": queries,
        "warnings": warnings,
    }))
}

/// Returns all of perfscale-audit's queries. Empty results are omitted silently, because most clusters lack some
/// metrics.
fn default_queries() -> impl Iterator<Item = Query> {
    let single = RESULT_NAMES
        .iter()
        .filter_map(|name| query_for_result(name))
        .map(|query| {
            // Filter out NaN, which is the quantile of an empty histogram.
            let expr = format!("{} >= 0", query.expr);
            Query { expr, ..query }
        });
    let requests = format!("sum by (verb, resource) ({}) >= 1", requests_expr(""));
    let phases = format!("sum by (phase) ({}) >= 1", phases_expr(""));
    single
        .chain([
            Query::new("count", requests, "requests"),
            Query::new("phase-count", phases, "objects"),
        ])
        .map(|query| Query {
            empty: "silent",
            ..query
        })
}

fn expectation_queries(expectations: &Value) -> Result<Vec<Query>, String> {
    let expectations = expectations
        .as_object()
        .ok_or("thresholdExpectations: expected a map of metrics")?;
    let mut queries = Vec::new();
    for (name, expectation) in expectations {
        let with_key = |reason: &str| format!("thresholdExpectations.{name}: {reason}");
        let lookup = |name: &str| {
            query_for_result(name)
                .ok_or_else(|| with_key(&format!("perfscale-audit has no metric {name}")))
        };
        let mut query = lookup(name)?;
        let other = expectation["metric"].as_str().unwrap_or_default();
        let limit = if other.is_empty() {
            expectation["value"]
                .as_f64()
                .ok_or_else(|| with_key("value: expected a number"))?
        } else {
            // The threshold applies to value / other metric.
            let ratio = expectation["ratio"]
                .as_f64()
                .ok_or_else(|| with_key("ratio: expected a number"))?;
            query.expr = format!("({}) / ({})", query.expr, lookup(other)?.expr);
            query.name = format!("{name}/{other}");
            query.unit = "";
            ratio
        };
        query.thresholds.push(format!("<= {limit}"));
        queries.push(query);
    }
    Ok(queries)
}

/// Returns the container name of a KubeVirt component.
fn container_name(name: &str) -> Option<&'static str> {
    Some(match name {
        "VirtAPI" => "virt-api",
        "VirtController" => "virt-controller",
        "VirtHandler" => "virt-handler",
        _ => return None,
    })
}

/// Returns perfscale-audit's label matchers for the containers of a component.
fn container_matchers(component: &str) -> String {
    let containers = match component {
        "virt-handler" => "container=\"virt-handler\"",
        _ => "container!=\"POD\",container!=\"\"",
    };
    format!("pod=~\"{component}.*\",{containers}")
}

/// Returns the query for a result name of perfscale-audit.
fn query_for_result(name: &str) -> Option<Query> {
    percentile(name)
        .or_else(|| request_count(name))
        .or_else(|| phase_count(name))
        .or_else(|| memory(name))
        .or_else(|| cpu(name))
        .or_else(|| workqueue(name))
}

/// Handles names such as `vmiCreationToRunningSecondsP99`.
fn percentile(name: &str) -> Option<Query> {
    let (transition, percentile) = name.rsplit_once("SecondsP")?;
    let (from, phase) = match transition {
        "vmiCreationToRunning" => ("creation", "Running"),
        "vmiDeletionToSucceeded" => ("deletion", "Succeeded"),
        "vmiDeletionToFailed" => ("deletion", "Failed"),
        _ => return None,
    };
    let percentile: u32 = percentile.parse().ok().filter(|p| (1..100).contains(p))?;
    let q = f64::from(percentile) / 100.0;
    let expr = format!(
        "histogram_quantile({q}, sum by (le) (increase(kubevirt_vmi_phase_transition_time_from_{from}_seconds_bucket{{phase=\"{phase}\"}}[$window])))"
    );
    Some(Query::new(name, expr, "seconds"))
}

/// Handles names such as `PATCH-virtualmachineinstances-count`.
fn request_count(name: &str) -> Option<Query> {
    let (verb, resource) = name.strip_suffix("-count")?.split_once('-')?;
    let is_verb = !verb.is_empty() && verb.chars().all(|letter| letter.is_ascii_uppercase());
    let is_resource = !resource.is_empty()
        && resource
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "-./".contains(letter));
    if !is_verb || !is_resource {
        return None;
    }
    let expr = requests_expr(&format!(",verb=\"{verb}\",resource=\"{resource}\""));
    Some(Query::new(name, format!("sum({expr})"), "requests"))
}

/// Returns the expression for the requests that KubeVirt sent. `labels` must be empty or start with a comma.
fn requests_expr(labels: &str) -> String {
    format!(
        "increase(kubevirt_rest_client_requests_total{{pod=~\"virt-controller.*|virt-handler.*|virt-operator.*|virt-api.*\"{labels}}}[$window])"
    )
}

/// Handles names such as `Running-phase-count`.
fn phase_count(name: &str) -> Option<Query> {
    let phase = name.strip_suffix("-phase-count")?;
    if phase.is_empty() || !phase.chars().all(|letter| letter.is_ascii_alphanumeric()) {
        return None;
    }
    let expr = phases_expr(&format!("{{phase=\"{phase}\"}}"));
    Some(Query::new(name, format!("sum({expr})"), "objects"))
}

/// Returns the expression for VMIs by phase and node. KubeVirt versions before 2026 use a different metric name.
fn phases_expr(selector: &str) -> String {
    format!("node:kubevirt_vmi_phase:sum{selector} or kubevirt_vmi_phase_count{selector}")
}

/// Handles names such as `avgVirtAPIMemoryUsageInMB`. For virt-handler, the value is the average, minimum or maximum
/// across nodes, per VMI.
fn memory(name: &str) -> Option<Query> {
    let (aggregation, component) = name.strip_suffix("MemoryUsageInMB")?.split_at_checked(3)?;
    if !matches!(aggregation, "avg" | "min" | "max") {
        return None;
    }
    let container = container_name(component)?;
    let rss = format!("container_memory_rss{{{}}}", container_matchers(container));
    let used = format!("{aggregation}_over_time({rss}[$window])");
    let expr = match container {
        // Only the leader does any work.
        "virt-controller" => format!("max({used}) / 1024 / 1024"),
        "virt-handler" => {
            let per_node = format!("avg_over_time(({})[$window:])", per_vmi(&rss));
            format!("{aggregation}({per_node}) / 1024 / 1024")
        }
        _ => format!("avg({used}) / 1024 / 1024"),
    };
    Some(Query::new(name, expr, "MB"))
}

/// Handles names such as `avgVirtControllerCPUUsage`.
fn cpu(name: &str) -> Option<Query> {
    let (aggregation, component) = name.strip_suffix("CPUUsage")?.split_at_checked(3)?;
    let container = container_name(component)?;
    if !matches!(aggregation, "avg" | "min" | "max")
        || (aggregation != "avg" && container != "virt-handler")
    {
        return None;
    }
    // Only these two queries of perfscale-audit select a namespace.
    let namespace = match container {
        "virt-api" | "virt-controller" => "namespace=\"kubevirt\",",
        _ => "",
    };
    let matchers = container_matchers(container);
    let used = format!("rate(container_cpu_usage_seconds_total{{{namespace}{matchers}}}[$window])");
    let expr = match container {
        "virt-controller" => format!("max({used})"),
        "virt-handler" => format!("{aggregation}({})", per_vmi(&used)),
        _ => format!("avg({used})"),
    };
    Some(Query::new(name, expr, "cores"))
}

fn per_vmi(used: &str) -> String {
    format!(
        "sum by (node) ({used}) / sum by (node) ({})",
        phases_expr("")
    )
}

/// Handles names such as `virtControllerWorkqueueAddRate`.
fn workqueue(name: &str) -> Option<Query> {
    let rate = |metric: &str| {
        format!("rate(kubevirt_workqueue_{metric}{{container=\"virt-controller\"}}[$window])")
    };
    let (expr, unit) = match name.strip_prefix("virtControllerWorkqueue")? {
        "AddRate" => (format!("sum({})", rate("adds_total")), "per second"),
        // Despite the name, perfscale-audit computes a rate here too.
        "Depth" => (format!("sum({})", rate("depth")), "per second"),
        "P99Latency" => {
            let buckets = rate("queue_duration_seconds_bucket");
            let expr = format!("histogram_quantile(0.99, sum by (le) ({buckets}))");
            (expr, "seconds")
        }
        _ => return None,
    };
    Some(Query::new(name, expr, unit))
}

#[cfg(test)]
mod tests;
