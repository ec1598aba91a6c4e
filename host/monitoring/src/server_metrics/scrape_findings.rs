//! Compares the client's measurements with the server's metrics, and reports failed scrapes.
//!
//! These rules apply to each verb and resource that both sides have, except watches, which the server counts only when
//! they end:
//!
//! - *Counts.* Some responses can only come from an API server: successes, and 4xx other than 401 and 403 (which it
//!   counts elsewhere) and 429 (which it sends before it knows the resource). If the server counted fewer requests
//!   than that, it is a warning. A higher count is normal, because the server has other clients.
//! - Counts are not compared if an instance was missing from a scrape or has restarted, or for resources for which
//!   the server has never counted a request. Such resources belong to aggregated APIs or do not exist.
//! - *Latency* is compared at p50 and p99 of the client's service time, if at least 100 requests succeeded and at
//!   least 99.5 % of the requests that the server counted were ours. A server-side quantile is only known to lie
//!   within a histogram bucket. If the client's quantile exceeds the bucket's upper bound by a factor of 2 and by
//!   10 ms, time was spent outside the server's handlers. If the lower bound exceeds the client's quantile by a
//!   factor of 1.5 and by 10 ms, the two sides did not measure the same requests. Both cases are warnings. Latency
//!   is not compared for an in-process simulator, which shares the client's CPU cores.

use kperf_cluster::server_metrics::{Origin, RequestKey, ScrapeDelta, ScrapeError};
use kperf_report::{ConditionKind, Facts, Finding, Severity};

use super::{
    Observations,
    client_request_stats::{ClientRequests, ClientStats},
};
use kperf_results::{names::code, threshold::max_failures};
use kperf_text::{count, line, seconds};

/// Quantiles of fewer requests are unreliable.
const MIN_REQUESTS: u64 = 100;
/// The minimum ratio of our requests to all requests that the server counted.
const MIN_OWN_RATIO: f64 = 0.995;
/// Smaller differences are not reported.
const MIN_DIFFERENCE_SECONDS: f64 = 0.010;
/// The CPU utilisation at which the server counts as the bottleneck.
const CPU_SATURATION: f64 = 0.9;
const MAX_WEBHOOK_FINDINGS: usize = 10;

/// Returns the conditions under which the server's metrics do not match the measured work.
pub(super) fn scrape_facts(observations: &Observations, writes: u64) -> Facts {
    let mut facts = Facts::default();
    if covers_setup(observations) {
        facts.record(ConditionKind::ScrapesCoverUnmeasuredWork);
    }
    if !observations.changes.restarted().is_empty() {
        facts.record(ConditionKind::ServerRestarted);
    }
    if is_truncated(observations) {
        facts.record(ConditionKind::ServerSeriesOmitted);
    }
    let failed_open = observations.changes.counters().failed_open;
    // The server counts the calls of all clients, so a few calls do not show that the run's writes skipped a webhook.
    if writes > 0 && failed_open.values().sum::<f64>() > max_failures(writes) as f64 {
        facts.record(ConditionKind::WebhookFailedOpen);
    }
    facts
}

fn is_truncated(observations: &Observations) -> bool {
    let scrapes = [&observations.before, &observations.after];
    let mut samples = scrapes.iter().flat_map(|scrape| &scrape.samples);
    samples.any(|sample| sample.truncated)
}

fn covers_setup(observations: &Observations) -> bool {
    observations.includes_setup && !observations.before.samples.is_empty()
}

/// Returns findings about the scrapes and about the server's own metrics.
pub(super) fn scrape_findings(observations: &Observations) -> Vec<Finding> {
    let mut findings = failure_findings(observations);
    if is_truncated(observations) {
        let message = "the API server's metrics have too many time series, so some request types are missing from the server-side metrics";
        findings.push(Finding::warning(code::SERVER_METRICS_CUT, message));
    }
    if covers_setup(observations) {
        let message = "the API server could not be scraped just before the load started, so its metrics also count the requests sent during the warm-up or while the runners were starting";
        findings.push(Finding::info(code::SERVER_WINDOW_BEGINS_EARLY, message));
    }
    let mut samples = observations.after.samples.iter();
    if samples.any(|sample| sample.is_shared_process) {
        let message = "the API server shares its process with other components, as in k3s, so its CPU and memory figures include theirs";
        findings.push(Finding::info(code::SERVER_SHARED_PROCESS, message));
    }
    let failed_open = observations.changes.counters().failed_open.into_iter();
    let failed_open = failed_open.filter(|(_, calls)| *calls > 0.0);
    for (key, calls) in failed_open.take(MAX_WEBHOOK_FINDINGS) {
        let (name, calls) = (line(&key.webhook), count(calls as u64, "call"));
        let message = format!(
            "the admission webhook `{name}` failed open in {calls} (all clients): the API server skipped it (`failurePolicy: Ignore`), so the requests show no error; check its capacity and `timeoutSeconds`"
        );
        findings.push(Finding::warning(code::SERVER_WEBHOOK_FAILED_OPEN, message));
    }
    findings.extend(instance_findings(observations));
    findings
}

fn failure_findings(observations: &Observations) -> Vec<Finding> {
    let mut findings = Vec::new();
    let scrapes = [&observations.before, &observations.after];
    let has_samples = scrapes.iter().any(|scrape| !scrape.samples.is_empty());
    let severity = if has_samples || observations.mode.is_explicit() {
        Severity::Warning
    } else {
        Severity::Info
    };
    let mut reported: Vec<String> = Vec::new();
    for failure in scrapes.iter().flat_map(|scrape| &scrape.failures) {
        // The cluster may list addresses that are only reachable from inside it.
        if failure.origin == Origin::Cluster && !failure.error.is_http_error() {
            let message = format!(
                "the cluster has another API server instance, {}, which is unreachable from this machine, so its metrics are missing ({})",
                failure.instance, failure.error
            );
            if !reported.contains(&failure.instance) {
                reported.push(failure.instance.clone());
                findings.push(Finding::info(code::SERVER_INSTANCE_OUT_OF_REACH, message));
            }
            continue;
        }
        let text = failure.error.to_string();
        if reported.contains(&text) {
            continue;
        }
        let code = match failure.error {
            ScrapeError::Forbidden { .. } => code::SERVER_METRICS_FORBIDDEN,
            _ => code::SERVER_METRICS_MISSING,
        };
        let message = format!(
            "cannot scrape the metrics of the API server at {}: {text}",
            failure.instance
        );
        findings.push(Finding::with_severity(severity, code, message));
        reported.push(text);
    }
    findings
}

fn restart_finding(changes: &ScrapeDelta) -> Option<Finding> {
    let message = match changes.restarted().as_slice() {
        [] => return None,
        [name] => format!(
            "the API server at {name} reset its counters during the run and has probably restarted; its metrics omit the time from its last scrape to the reset"
        ),
        names => format!(
            "{} API servers reset their counters during the run and have probably restarted ({}); their metrics omit the time from \
             the last scrape to the reset, and new processes that share an address may be listed under each other's names",
            names.len(),
            names.join(", ")
        ),
    };
    Some(Finding::warning(code::SERVER_INSTANCE_RESTARTED, message))
}

/// Returns findings for restarts, for gaps, for instances that appeared or disappeared, and for CPU saturation.
fn instance_findings(observations: &Observations) -> Vec<Finding> {
    let mut findings = Vec::new();
    let scrapes = [&observations.before, &observations.after];
    let changes = &observations.changes;
    findings.extend(restart_finding(changes));
    for change in (changes.instances.iter()).filter(|change| observations.has_gap(change)) {
        let (name, gap) = (&change.instance, seconds(change.max_gap.as_secs_f64()));
        let message = format!(
            "the scrapes of the API server at {name} failed or were late for {gap}, so its peaks in that time are unknown"
        );
        findings.push(Finding::warning(code::SERVER_METRICS_MISSING, message));
    }
    // An instance whose scrape failed already has a finding.
    let failures = scrapes.iter().flat_map(|scrape| &scrape.failures);
    let failed = |name: &String| failures.clone().any(|failure| failure.instance == *name);
    let both_have_samples = scrapes.iter().all(|scrape| !scrape.samples.is_empty());
    for (instances, presence) in [
        (&changes.appeared, "responded only after the run"),
        (&changes.disappeared, "responded only before the run"),
    ] {
        for instance in instances
            .iter()
            .filter(|instance| both_have_samples && !failed(instance))
        {
            let message = format!(
                "the API server instance at {instance} {presence}, so its metrics are missing; the instance was added or removed, or the load balancer did not route a scrape to it"
            );
            findings.push(Finding::warning(code::SERVER_INSTANCE_CHANGED, message));
        }
    }
    if !observations.in_process {
        for change in &changes.instances {
            if let (Some(used), Some(cores)) = (change.cores_used(), change.cores)
                && cores > 0
                && used >= CPU_SATURATION * f64::from(cores)
            {
                let message = format!(
                    "the API server at {} used {used:.1} of {cores} CPU cores on average, so its CPU was the bottleneck",
                    change.instance
                );
                findings.push(Finding::info(code::SERVER_CPU_USED_UP, message));
            }
        }
    }
    findings
}

/// Compares the client's measurements with the server's.
pub(super) fn compare_with_client(
    observations: &Observations,
    client_requests: &ClientRequests,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !observations.changes.is_complete() {
        return findings;
    }
    let counters = observations.changes.counters();
    let is_complete = [&observations.before, &observations.after]
        .iter()
        .all(|scrape| {
            scrape.failures.is_empty() && scrape.samples.iter().all(|sample| !sample.truncated)
        });
    let samples = observations.after.samples.iter();
    let rows = samples.flat_map(|sample| sample.counters.requests.keys());
    for (key, client) in &client_requests.0 {
        let is_same_resource =
            |row: &RequestKey| (&row.group, &row.resource) == (&key.group, &key.resource);
        if key.verb == "WATCH" || !rows.clone().any(is_same_resource) {
            continue;
        }
        let label = format!("{} {}", key.verb, key.qualified_resource());
        let server = counters.requests.get(key).cloned().unwrap_or_default();
        if is_complete && server.count() < client.responses as f64 {
            findings.push(Finding::warning(
                code::SERVER_FEWER_REQUESTS,
                format!(
                    "{label}: the client counted more responses ({}) than the API server's metrics show ({}); some API server instances behind {} may not have been scraped, or a proxy may have responded instead",
                    client.responses,
                    server.count(),
                    observations
                        .changes
                        .instances
                        .first()
                        .map_or("its address", |change| change.instance.as_str()),
                ),
            ));
        }
        let server_latency = server.merged_latency();
        let is_mostly_own_load = client.responses as f64 >= MIN_OWN_RATIO * server_latency.count();
        if observations.in_process
            || client.succeeded < MIN_REQUESTS
            || client.has_unserved_latencies
            || !is_mostly_own_load
            || server_latency.count() == 0.0
        {
            continue;
        }
        findings.extend(compare_latency(&label, client, &server_latency));
    }
    findings
}

/// Returns at most one finding, because p99 would only repeat a finding for p50.
fn compare_latency(
    label: &str,
    client: &ClientStats,
    server: &kperf_cluster::server_metrics::Buckets,
) -> Option<Finding> {
    for (q, name) in [(0.5, "p50"), (0.99, "p99")] {
        let (Some(client_ns), Some(estimate)) =
            (client.service_time.quantile(q), server.quantile(q))
        else {
            continue;
        };
        let client_seconds = client_ns as f64 / 1e9;
        if client_seconds > 2.0 * estimate.upper_bound
            && client_seconds > estimate.upper_bound + MIN_DIFFERENCE_SECONDS
        {
            return Some(Finding::warning(
                code::SERVER_CLIENT_SEES_MORE,
                format!(
                    "{label}: {name} latency is at most {} on the server, but {} on the client; the difference was spent on the network, in a proxy, in this client, or waiting for a CPU core of the server",
                    seconds(estimate.upper_bound),
                    seconds(client_seconds)
                ),
            ));
        }
        if estimate.lower_bound > 1.5 * client_seconds
            && estimate.lower_bound > client_seconds + MIN_DIFFERENCE_SECONDS
        {
            return Some(Finding::warning(
                code::SERVER_SERVER_SEES_MORE,
                format!(
                    "{label}: {name} latency is {} on the client, but more than {} on the server, so the client and the server did not measure the same requests; check for other clients that send the same request type",
                    seconds(client_seconds),
                    seconds(estimate.lower_bound)
                ),
            ));
        }
    }
    None
}

#[cfg(test)]
mod tests;
