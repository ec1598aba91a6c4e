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

use kperf_cluster::server_metrics::{Origin, RequestKey, ScrapeError};
use kperf_report::{self as report, Severity};

use super::{
    Observed, finding,
    sent::{Ours, Sent},
};
use kperf_text::seconds;

/// Quantiles of fewer requests are unreliable.
const MIN_REQUESTS: u64 = 100;
/// The minimum ratio of our requests to all requests that the server counted.
const OURS: f64 = 0.995;
/// Smaller differences are not reported.
const FLOOR_SECONDS: f64 = 0.010;
/// The CPU utilisation at which the server counts as the bottleneck.
const BUSY: f64 = 0.9;

/// Returns findings about the scrapes and about the server's own metrics.
pub(super) fn of_looks(observed: &Observed) -> Vec<report::Finding> {
    let mut findings = of_failures(observed);
    let looks = [&observed.before, &observed.after];
    if looks
        .iter()
        .flat_map(|look| &look.samples)
        .any(|sample| sample.cut)
    {
        let message = "the server's metrics have too many request types, so some were dropped";
        findings.push(finding(
            Severity::Warning,
            "metrics-cut",
            message.to_owned(),
        ));
    }
    if observed.begins_early && !observed.before.samples.is_empty() {
        let message = "the server could not be scraped between scheduling the start and the start itself, so its metrics include the setup of the runners";
        findings.push(finding(
            Severity::Info,
            "window-begins-early",
            message.to_owned(),
        ));
    }
    findings.extend(of_instances(observed));
    findings
}

fn of_failures(observed: &Observed) -> Vec<report::Finding> {
    let mut findings = Vec::new();
    let missing = if observed.asked {
        Severity::Warning
    } else {
        Severity::Info
    };
    let looks = [&observed.before, &observed.after];
    let seen = looks.iter().any(|look| !look.samples.is_empty());
    let mut said: Vec<String> = Vec::new();
    for failure in looks.iter().flat_map(|look| &look.failures) {
        // The cluster may list addresses that are only reachable from inside it.
        if failure.origin == Origin::Cluster && !failure.error.is_refusal() {
            let message = format!(
                "the cluster also lists the API server instance {}, which is unreachable from here, so its metrics are missing ({})",
                failure.instance, failure.error
            );
            if !said.contains(&failure.instance) {
                said.push(failure.instance.clone());
                findings.push(finding(Severity::Info, "instance-out-of-reach", message));
            }
            continue;
        }
        let text = failure.error.to_string();
        if said.contains(&text) {
            continue;
        }
        let code = match failure.error {
            ScrapeError::Forbidden { .. } => "metrics-forbidden",
            _ => "metrics-missing",
        };
        let message = format!(
            "cannot scrape the metrics of the API server at {}: {text}",
            failure.instance
        );
        findings.push(finding(
            if seen { Severity::Warning } else { missing },
            code,
            message,
        ));
        said.push(text);
    }
    findings
}

/// Returns findings for restarts, for instances that appeared or disappeared, and for CPU saturation.
fn of_instances(observed: &Observed) -> Vec<report::Finding> {
    let mut findings = Vec::new();
    let looks = [&observed.before, &observed.after];
    let changes = &observed.changes;
    for change in changes.instances.iter().filter(|change| change.restarted) {
        let message = format!(
            "the API server at {} reset its counters during the run, as after a restart; its metrics omit everything before the reset",
            change.instance
        );
        findings.push(finding(Severity::Warning, "instance-restarted", message));
    }
    // An instance whose scrape failed already has a finding.
    let failed = |instance: &String| {
        looks
            .iter()
            .flat_map(|look| &look.failures)
            .any(|failure| failure.instance == *instance)
    };
    let both_looks = looks.iter().all(|look| !look.samples.is_empty());
    for (instances, what) in [
        (&changes.came, "responded only after the run"),
        (&changes.went, "responded only before the run"),
    ] {
        for instance in instances
            .iter()
            .filter(|instance| both_looks && !failed(instance))
        {
            let message = format!(
                "the API server instance at {instance} {what}, so its metrics are missing; it was added or removed, or a load balancer alternates between instances"
            );
            findings.push(finding(Severity::Warning, "instance-changed", message));
        }
    }
    if !observed.in_process {
        for change in &changes.instances {
            if let (Some(used), Some(cores)) = (change.cores_used(), change.cores)
                && cores > 0
                && used >= BUSY * f64::from(cores)
            {
                let message = format!(
                    "the API server at {} used {used:.1} of {cores} CPU cores on average, so its CPU was the bottleneck",
                    change.instance
                );
                findings.push(finding(Severity::Info, "cpu-used-up", message));
            }
        }
    }
    findings
}

/// Compares the client's measurements with the server's.
pub(super) fn of_loads(observed: &Observed, sent: &Sent) -> Vec<report::Finding> {
    let mut findings = Vec::new();
    if !observed.changes.is_whole() {
        return findings;
    }
    let counters = observed.changes.counters();
    let all_seen = [&observed.before, &observed.after]
        .iter()
        .all(|look| look.failures.is_empty() && look.samples.iter().all(|sample| !sample.cut));
    let rows = || {
        let samples = observed.after.samples.iter();
        samples.flat_map(|sample| sample.counters.requests.keys())
    };
    for (key, ours) in &sent.0 {
        let is_of_it =
            |row: &RequestKey| (&row.group, &row.resource) == (&key.group, &key.resource);
        if key.verb == "WATCH" || !rows().any(is_of_it) {
            continue;
        }
        let what = format!("{} {}", key.verb, key.what());
        let theirs = counters.requests.get(key).cloned().unwrap_or_default();
        if all_seen && theirs.count() < ours.answered as f64 {
            findings.push(finding(
                Severity::Warning,
                "fewer-requests",
                format!(
                    "{what}: the client's response count is {}, but the server's is only {}; there may be instances behind {} that were not scraped, or another server in front of it",
                    ours.answered,
                    theirs.count(),
                    observed
                        .changes
                        .instances
                        .first()
                        .map_or("its address", |change| change.instance.as_str()),
                ),
            ));
        }
        let their_times = theirs.all_times();
        let is_ours = ours.answered as f64 >= OURS * their_times.count();
        if observed.in_process
            || ours.succeeded < MIN_REQUESTS
            || !is_ours
            || their_times.count() == 0.0
        {
            continue;
        }
        findings.extend(times(&what, ours, &their_times));
    }
    findings
}

/// Returns at most one finding, because p99 would only repeat a finding for p50.
fn times(
    what: &str,
    ours: &Ours,
    theirs: &kperf_cluster::server_metrics::Buckets,
) -> Option<report::Finding> {
    for (q, name) in [(0.5, "p50"), (0.99, "p99")] {
        let (Some(here), Some(there)) = (ours.service.quantile(q), theirs.quantile(q)) else {
            continue;
        };
        let here = here as f64 / 1e9;
        if here > 2.0 * there.at_most && here > there.at_most + FLOOR_SECONDS {
            return Some(finding(
                Severity::Warning,
                "client-sees-more",
                format!(
                    "{what}: {name} latency is at most {} on the server, but {} on the client; the difference was spent on the network, in a proxy, in this client, or waiting for a CPU core of the server",
                    seconds(there.at_most),
                    seconds(here)
                ),
            ));
        }
        if there.above > 1.5 * here && there.above > here + FLOOR_SECONDS {
            return Some(finding(
                Severity::Warning,
                "server-sees-more",
                format!(
                    "{what}: {name} latency is {} on the client, but more than {} on the server, so they did not measure the same requests",
                    seconds(here),
                    seconds(there.above)
                ),
            ));
        }
    }
    None
}

#[cfg(test)]
mod tests;
