//! Converts the input files of KubeVirt's perfscale-audit to queries.
//!
//! perfscale-audit has hard-coded queries and sends all of them, with or without expectations. This module does the
//! same, and the `perfscale_audit` exporter writes perfscale-audit's results file. Three behaviours differ, because
//! they are bugs in perfscale-audit: a failed threshold changes the exit code, a ratio is a threshold of
//! `other metric × ratio`, and an empty result is not treated as 0.
//!
//! The URL, credentials, TLS settings and window come from the command line. For each such key in the file, a warning
//! names the flag to use. Unknown keys are rejected.

use std::time::Duration;

use serde_json::Value;

use super::queries::{Empty, MAX_INTERVAL, Queries, Query};

const KEYS: [&str; 2] = ["prometheusScrapeInterval", "thresholdExpectations"];

/// Ignored keys, each with a hint about the flag that replaces it.
const IGNORED: [(&str, &str); 8] = [
    ("startTime", WINDOW),
    ("endTime", WINDOW),
    ("duration", WINDOW),
    ("prometheusURL", "use --prometheus"),
    ("prometheusUserName", "use --prometheus-basic-auth-file"),
    ("prometheusPassword", "use --prometheus-basic-auth-file"),
    ("prometheusBearerToken", "use --prometheus-token-file"),
    (
        "prometheusVerifyTLS",
        "certificates are verified unless --prometheus-insecure-skip-tls-verify is set",
    ),
];
const WINDOW: &str =
    "the window is the duration of the run, or is set with --start, --end and --last of `audit`";

/// The results that are queried even without an expectation.
const VALUES: [&str; 26] = [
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

pub(super) fn is_input(value: &Value) -> bool {
    value.as_object().is_some_and(|keys| {
        let has = |key: &str| keys.contains_key(key);
        !has("queries") && (has("thresholdExpectations") || has("prometheusURL"))
    })
}

pub(super) fn queries(input: &Value) -> Result<Queries, String> {
    let mut warnings = Vec::new();
    for (key, value) in input.as_object().into_iter().flatten() {
        match IGNORED.iter().find(|(ignored, _)| ignored == key) {
            // Some files have empty values. Never print a value, because some are secrets.
            Some(_) if value.is_null() || value == "" => {}
            Some((_, instead)) => warnings.push(format!("{key}: ignored; {instead}")),
            None if KEYS.contains(&key.as_str()) => {}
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
                "prometheusScrapeInterval: expected a number of nanoseconds from 100000000 to 86400000000000 (one day)",
            )?,
    };
    let mut queries = match &input["thresholdExpectations"] {
        Value::Null => Vec::new(),
        expectations => expected(expectations)?,
    };
    for query in all() {
        if !queries.iter().any(|expected| expected.name == query.name) {
            queries.push(query);
        }
    }
    Ok(Queries {
        scrape_interval,
        settle: scrape_interval,
        queries,
        warnings,
    })
}

/// Returns all of perfscale-audit's queries. Empty results are omitted silently, because most clusters lack some
/// metrics.
fn all() -> impl Iterator<Item = Query> {
    let single = VALUES.iter().filter_map(|name| query(name)).map(|query| {
        // Filter out NaN, which is the quantile of an empty histogram.
        let expr = format!("{} >= 0", query.expr);
        Query { expr, ..query }
    });
    let requests = format!("sum by (verb, resource) ({}) >= 1", requests(""));
    let phases = format!("sum by (phase) ({}) >= 1", phases(""));
    single
        .chain([
            Query::new("count", requests, "requests"),
            Query::new("phase-count", phases, "objects"),
        ])
        .map(|query| Query {
            empty: Empty::Silent,
            ..query
        })
}

fn expected(expectations: &Value) -> Result<Vec<Query>, String> {
    let expectations = expectations
        .as_object()
        .ok_or("thresholdExpectations: expected a map of metrics")?;
    let mut queries = Vec::new();
    for (name, expectation) in expectations {
        let failed = |reason: &str| format!("thresholdExpectations.{name}: {reason}");
        let known = |name: &str| {
            query(name).ok_or_else(|| failed(&format!("perfscale-audit has no metric {name}")))
        };
        let mut query = known(name)?;
        let other = expectation["metric"].as_str().unwrap_or_default();
        let limit = if other.is_empty() {
            expectation["value"]
                .as_f64()
                .ok_or_else(|| failed("value: expected a number"))?
        } else {
            // The threshold applies to value / other metric.
            let ratio = expectation["ratio"]
                .as_f64()
                .ok_or_else(|| failed("ratio: expected a number"))?;
            query.expr = format!("({}) / ({})", query.expr, known(other)?.expr);
            query.name = format!("{name}/{other}");
            query.unit = String::new();
            ratio
        };
        query.limits.push(query.limit(&format!("<= {limit}"))?);
        queries.push(query);
    }
    Ok(queries)
}

/// Returns the container name of a KubeVirt component.
fn container(name: &str) -> Option<&'static str> {
    Some(match name {
        "VirtAPI" => "virt-api",
        "VirtController" => "virt-controller",
        "VirtHandler" => "virt-handler",
        _ => return None,
    })
}

/// Returns the query for a result name of perfscale-audit.
fn query(name: &str) -> Option<Query> {
    percentile(name)
        .or_else(|| request_count(name))
        .or_else(|| phase_count(name))
        .or_else(|| memory(name))
        .or_else(|| cpu(name))
        .or_else(|| workqueue(name))
}

/// Handles names such as `vmiCreationToRunningSecondsP99`.
fn percentile(name: &str) -> Option<Query> {
    let (of, percentile) = name.rsplit_once("SecondsP")?;
    let (from, phase) = match of {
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
    let of = requests(&format!(",verb=\"{verb}\",resource=\"{resource}\""));
    Some(Query::new(name, format!("sum({of})"), "requests"))
}

/// Returns the expression for the requests that KubeVirt sent. `labels` must be empty or start with a comma.
fn requests(labels: &str) -> String {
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
    let of = phases(&format!("{{phase=\"{phase}\"}}"));
    Some(Query::new(name, format!("sum({of})"), "objects"))
}

/// Returns the expression for VMIs by phase and node. KubeVirt versions before 2026 use a different metric name.
fn phases(selector: &str) -> String {
    format!("node:kubevirt_vmi_phase:sum{selector} or kubevirt_vmi_phase_count{selector}")
}

/// Handles names such as `avgVirtAPIMemoryUsageInMB`. For virt-handler, the value is the average, minimum or maximum
/// across nodes, per VMI.
fn memory(name: &str) -> Option<Query> {
    let (how, component) = name.strip_suffix("MemoryUsageInMB")?.split_at_checked(3)?;
    if !matches!(how, "avg" | "min" | "max") {
        return None;
    }
    let container = container(component)?;
    let now = format!("container_memory_rss{{namespace=\"kubevirt\",container=\"{container}\"}}");
    let used = format!("{how}_over_time({now}[$window])");
    let expr = match container {
        // Only the leader does any work.
        "virt-controller" => format!("max({used}) / 1024 / 1024"),
        "virt-handler" => {
            let of_nodes = format!("avg_over_time(({})[$window:])", per_vmi(&now));
            format!("{how}({of_nodes}) / 1024 / 1024")
        }
        _ => format!("avg({used}) / 1024 / 1024"),
    };
    Some(Query::new(name, expr, "MB"))
}

/// Handles names such as `avgVirtControllerCPUUsage`.
fn cpu(name: &str) -> Option<Query> {
    let (how, component) = name.strip_suffix("CPUUsage")?.split_at_checked(3)?;
    let container = container(component)?;
    if !matches!(how, "avg" | "min" | "max") || (how != "avg" && container != "virt-handler") {
        return None;
    }
    let used = format!(
        "rate(container_cpu_usage_seconds_total{{namespace=\"kubevirt\",container=\"{container}\"}}[$window])"
    );
    let expr = match container {
        "virt-controller" => format!("max({used})"),
        "virt-handler" => format!("{how}({})", per_vmi(&used)),
        _ => format!("avg({used})"),
    };
    Some(Query::new(name, expr, "cores"))
}

fn per_vmi(used: &str) -> String {
    format!("sum by (node) ({used}) / sum by (node) ({})", phases(""))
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
