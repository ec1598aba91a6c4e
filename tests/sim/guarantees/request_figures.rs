//! Checks the request counts, latencies and rates of a report against lower and upper bounds from the audit log.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use kperf_tests::report_assertions::metric;
use serde_json::Value;

use super::{
    audit_log::{AuditLog, Request},
    execution::Observed,
    oracle::items,
    scenario::Kind,
};

/// How long a busy machine may take to deliver a request or a watch event, apart from its pauses.
pub(super) const MAX_DELIVERY_TIME: Duration = Duration::from_millis(1500);
/// Histograms have three significant digits.
const HISTOGRAM_PRECISION: f64 = 0.99;
/// A phase outlasts its last request by the time to the next one, which is at most this many mean intervals.
const MAX_TRAILING_INTERVALS: f64 = 3.0;

pub(super) fn check(kind: Kind, observed: &Observed) -> Result<()> {
    let Observed { log, report, .. } = observed;
    let reported = reported_creations(report);
    let created = log.successes("create", "gadgets");
    ensure!(
        reported <= created,
        "reports {reported} creations of {created}"
    );
    if kind != Kind::Search && reported == created && created > 0 {
        check_failures(kind, observed)?;
        check_max_latency(observed)?;
    }
    let phases: Vec<&Value> = items(&report["phases"]).collect();
    for phase in &phases {
        check_rates(kind, phase, phase, observed)
            .with_context(|| format!("phase {}", phase["name"]))?;
    }
    if let [phase] = phases[..] {
        check_rates(kind, phase, report, observed).context("whole run")?;
    }
    Ok(())
}

fn check_failures(kind: Kind, observed: &Observed) -> Result<()> {
    let reported = sum_creations(items(&observed.report["phases"]), "failed");
    let requests = observed.log.requests("create", "gadgets");
    let rejected = requests.filter(|request| !request.succeeded).count();
    // The operator benchmark retries its requests.
    ensure!(
        reported == rejected || (kind == Kind::Operator && reported < rejected),
        "reports {reported} failed creations, but the server rejected {rejected}"
    );
    Ok(())
}

fn check_max_latency(observed: &Observed) -> Result<()> {
    let requests = || observed.log.requests("create", "gadgets");
    let slowest = requests()
        .filter(|request| request.succeeded)
        .map(|request| request.duration)
        .max()
        .unwrap_or_default();
    let max_ns = items(&observed.report["phases"])
        .flat_map(creation_series)
        .filter_map(|series| series["response_time"]["max_ns"].as_u64())
        .max();
    let max = Duration::from_nanos(max_ns.unwrap_or_default());
    // The latency of a retried request includes its earlier attempts.
    let may_have_retries = requests().any(|request| !request.succeeded);
    ensure!(
        max >= slowest.mul_f64(HISTOGRAM_PRECISION)
            && (may_have_retries || max <= slowest + max_delay(observed)),
        "reports a maximum of {max:?}, but the server took {slowest:?}"
    );
    Ok(())
}

/// Checks the rates in `scope`, which is the phase or a report that has no other phase.
///
/// The bounds of the period are tight on a busy machine too: contention cannot shorten the schedule of an open loop, and
/// the audit log shows by how much it delayed the last request.
fn check_rates(kind: Kind, phase: &Value, scope: &Value, observed: &Observed) -> Result<()> {
    let creations = sum_creations([phase], "sent") as f64;
    let requests = phase_requests(kind, phase, &observed.log);
    let (Some(first), Some(last), true) = (requests.first(), requests.last(), creations > 0.0)
    else {
        return Ok(());
    };
    let interval = 1.0 / planned_rate(kind, phase);
    let span = last.received.duration_since(first.received)?;
    // Two runners send their requests in pairs.
    let schedule = (creations - 2.0) * interval;
    let min_period = schedule.max(span.saturating_sub(max_delay(observed)).as_secs_f64());

    let is_retried = kind == Kind::Operator && requests.iter().any(|request| !request.succeeded);
    let has_sent_all = phase["ended"] == "completed"
        && phase["counters"]["intended"].as_f64() <= phase["overall"]["sent"].as_f64();
    let max_period = if has_sent_all && !is_retried {
        let end = requests.iter().map(|request| request.completed()).max();
        let length = end.unwrap_or(last.received).duration_since(start(phase))?;
        (length + observed.max_pause).as_secs_f64() + MAX_TRAILING_INTERVALS * interval
    } else {
        f64::INFINITY
    };

    for (name, counter) in [
        ("achieved_rate", "sent"),
        ("request_throughput", "succeeded"),
    ] {
        let count = phase["overall"][counter].as_f64().unwrap_or_default();
        let rate = metric(scope, name, &[]).with_context(|| format!("reports no {name}"))?;
        // The client may receive the last response long after the server has sent it.
        let receive_delay = match (counter, kind) {
            ("succeeded", _) | (_, Kind::Workflow) => max_client_delay(phase, &requests),
            _ => 0.0,
        };
        let (min, max) = (count / (max_period + receive_delay), count / min_period);
        ensure!(
            count == 0.0 || (min..=max).contains(&rate),
            "reports {name} = {rate:.2} req/s, but the audit log allows {min:.2} to {max:.2}"
        );
    }
    Ok(())
}

/// The amount by which the client's longest service time exceeds the server's shortest, in seconds.
fn max_client_delay(phase: &Value, requests: &[&Request]) -> f64 {
    let longest = phase["overall"]["service_time"]["max_ns"].as_f64();
    let shortest = requests.iter().map(|request| request.duration).min();
    longest.unwrap_or_default() / 1e9 - shortest.unwrap_or_default().as_secs_f64()
}

/// A pause can delay both the request and its response.
fn max_delay(observed: &Observed) -> Duration {
    MAX_DELIVERY_TIME + 2 * observed.max_pause
}

fn start(phase: &Value) -> SystemTime {
    UNIX_EPOCH + Duration::from_micros(phase["start_unix_us"].as_u64().unwrap_or_default())
}

/// The creations per second that a phase was configured with.
pub(super) fn planned_rate(kind: Kind, phase: &Value) -> f64 {
    match kind {
        Kind::Search => phase["settings"]["rate"].as_str().unwrap().parse().unwrap(),
        Kind::Incident => 2.0,
        _ => 8.0,
    }
}

/// Returns the requests of a phase that creates Gadgets, in order of arrival.
pub(super) fn phase_requests<'a>(kind: Kind, phase: &Value, log: &'a AuditLog) -> Vec<&'a Request> {
    let mut requests: Vec<&Request> = log.requests("create", "gadgets").collect();
    if kind == Kind::Workflow {
        requests.extend(
            log.requests("get", "gadgets")
                .chain(log.requests("get", "nodes")),
        );
    }
    requests.retain(|request| request.received >= start(phase));
    requests.sort_by_key(|request| request.received);
    requests.truncate(phase["overall"]["sent"].as_u64().unwrap_or_default() as usize);
    requests
}

fn creation_series(phase: &Value) -> impl Iterator<Item = &Value> {
    items(&phase["series"]).filter(|series| {
        let name = series["name"].as_str().unwrap_or_default();
        name.ends_with("create") || (name.starts_with("POST") && name.ends_with("/gadgets"))
    })
}

fn sum_creations<'a>(phases: impl IntoIterator<Item = &'a Value>, counter: &str) -> usize {
    let series = phases.into_iter().flat_map(creation_series);
    series
        .filter_map(|series| series[counter].as_u64())
        .sum::<u64>() as usize
}

pub(super) fn reported_creations(report: &Value) -> usize {
    sum_creations(items(&report["phases"]), "succeeded")
}
