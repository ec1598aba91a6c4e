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
        let message = "the server shows more kinds of requests than are kept; some are missing";
        findings.push(finding(
            Severity::Warning,
            "metrics-cut",
            message.to_owned(),
        ));
    }
    if observed.begins_early && !observed.before.samples.is_empty() {
        let message = "the server could not be looked at between the agreement on a start and the start: its numbers also hold what was done to get the runners ready";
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
                "the cluster also names the API server instance {}, which cannot be reached from here; its numbers are missing ({})",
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
        let message = format!("no numbers of the server at {}: {text}", failure.instance);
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
            "the API server at {} began its counters anew during the run, as after a restart; what it did before that is missing from its numbers",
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
        (&changes.came, "answered after the run only"),
        (&changes.went, "answered before the run only"),
    ] {
        for instance in instances
            .iter()
            .filter(|instance| both_looks && !failed(instance))
        {
            let message = format!(
                "the API server instance at {instance} {what}: it came or went, or a load balancer chooses among several; its numbers are missing"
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
                    "the API server at {} used {used:.1} of its {cores} cores all the time: it was the limit",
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
                    "{what}: {} were answered, but the server counted only {}; are there instances behind {} that were not asked, or another server before it?",
                    ours.answered,
                    theirs.count(),
                    observed
                        .changes
                        .instances
                        .first()
                        .map_or("its name", |change| change.instance.as_str()),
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
    for (q, name) in [(0.5, "half"), (0.99, "99 %")] {
        let (Some(here), Some(there)) = (ours.service.quantile(q), theirs.quantile(q)) else {
            continue;
        };
        let here = here as f64 / 1e9;
        if here > 2.0 * there.at_most && here > there.at_most + FLOOR_SECONDS {
            return Some(finding(
                Severity::Warning,
                "client-sees-more",
                format!(
                    "{what}: the server took at most {} for {name} of them, but here it was {}: the rest was spent on the network, in a proxy, in this client, or waiting for a core of the server",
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
                    "{what}: {name} of them took at most {} here, but the server says more than {}: the two did not measure the same requests",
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
