//! Identifies the bottleneck from the latency that the lowest failing step added to the highest passing step.

use kperf_sdk::benchmark::{prelude::*, run::Diagnosis};
use kperf_text::seconds;
use operator_workload::MeanLatency;

/// How long a step waits for a scrape of the server metrics.
const SCRAPE_TIMEOUT_MS: u64 = 15_000;
/// If failed requests have a lower mean latency, they did not time out, so their latency is not the cause of the failure.
const MIN_TIMEOUT_SECONDS: f64 = 1.0;
/// Requests explain a failure if they account for this fraction of the added time to readiness.
const MIN_REQUEST_SHARE: f64 = 2.0 / 3.0;

/// Marks the start or the end of a step with a scrape of the server metrics.
pub(crate) fn checkpoint() -> Result<(), Failure> {
    servers::checkpoint(SCRAPE_TIMEOUT_MS)
}

/// The data of a step that a diagnosis needs.
#[derive(Clone, Debug)]
pub(crate) struct Evidence {
    /// The name of the load or bulk whose requests are diagnosed.
    pub(crate) part: String,
    pub(crate) symptom: Symptom,
    /// True if no threshold failed, but one was inconclusive.
    pub(crate) has_inconclusive_thresholds: bool,
    /// Empty unless these latencies may explain the step.
    pub(crate) object_latencies: Vec<MeanLatency>,
}

/// How a step failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Symptom {
    SlowRequests,
    FailedRequests,
    /// The step passed, or it failed for a reason other than its requests.
    Other,
}

/// Diagnoses the failed attempts at one rate, and returns the index and the diagnosis of the last attempt with the most
/// frequent cause. Any single attempt may be an outlier. Returns `None` if the attempts sent no requests.
pub(crate) fn diagnose(
    attempts: &[&Evidence],
    baseline: Option<&Evidence>,
) -> Result<Option<(usize, Diagnosis)>, Failure> {
    let mut diagnoses = Vec::new();
    for (index, attempt) in attempts.iter().enumerate() {
        match diagnose_attempt(attempt, baseline) {
            Ok(diagnosis) => diagnoses.push((index, diagnosis)),
            Err(failure) if failure.code == "not-found" => {}
            Err(failure) => return Err(failure),
        }
    }
    let frequency = |diagnosis: &Diagnosis| {
        let others = diagnoses.iter();
        others
            .filter(|(_, other)| other.cause == diagnosis.cause)
            .count()
    };
    let most_frequent = diagnoses
        .iter()
        .max_by_key(|(_, diagnosis)| frequency(diagnosis));
    Ok(most_frequent.cloned())
}

/// Returns the host's diagnosis of the requests if their latency explains the failure. Otherwise, replaces its cause and its
/// explanation.
fn diagnose_attempt(attempt: &Evidence, baseline: Option<&Evidence>) -> Result<Diagnosis, Failure> {
    let mut diagnosis = run::diagnose(&attempt.part, baseline.map(|baseline| &*baseline.part))?;
    let added_request_seconds: f64 = diagnosis
        .components
        .iter()
        .map(|time| time.added_seconds)
        .sum();
    let slowest = largest_increase(attempt, baseline);
    let reason = match (attempt.symptom, slowest) {
        (Symptom::FailedRequests, _)
            if baseline.is_none() && added_request_seconds < MIN_TIMEOUT_SECONDS =>
        {
            "unknown: requests failed, but not because of their latency; see the errors".to_owned()
        }
        (Symptom::SlowRequests | Symptom::FailedRequests, _) => return Ok(diagnosis),
        (Symptom::Other, Some((_, added)))
            if added_request_seconds >= added * MIN_REQUEST_SHARE =>
        {
            return Ok(diagnosis);
        }
        (Symptom::Other, Some((latency, added))) => {
            diagnosis.breakdown = describe_increase(latency, added);
            // The components are those of the requests, which did not limit the step.
            diagnosis.components.clear();
            "the controller of the objects (for pods, the scheduler or the nodes), because the API requests do not explain this time".to_owned()
        }
        (Symptom::Other, None) => {
            "unknown, because the step did not fail on the latency of its requests".to_owned()
        }
    };
    diagnosis.explanation = match &diagnosis.server_pressure {
        Some(pressure) => format!("{reason}. Meanwhile, {pressure}"),
        None => reason,
    };
    (diagnosis.cause, diagnosis.cause_share) = (None, 0.0);
    diagnosis.is_generator_limited &= attempt.has_inconclusive_thresholds;
    Ok(diagnosis)
}

/// Returns the part of the objects' lifecycle that has gained the most time, and that time in seconds.
fn largest_increase<'a>(
    attempt: &'a Evidence,
    baseline: Option<&Evidence>,
) -> Option<(&'a MeanLatency, f64)> {
    // A segment is a latency that no other latency divides further.
    let segments = attempt
        .object_latencies
        .iter()
        .filter(|latency| latency.is_segment);
    let increases = segments.map(|latency| {
        let mut earlier = baseline
            .iter()
            .flat_map(|baseline| &baseline.object_latencies);
        let earlier =
            earlier.find(|other| other.name == latency.name && other.class == latency.class);
        (
            latency,
            latency.seconds - earlier.map_or(0.0, |earlier| earlier.seconds),
        )
    });
    increases
        .filter(|(_, added)| *added > 0.0)
        .max_by(|(_, a), (_, b)| a.total_cmp(b))
}

fn describe_increase(latency: &MeanLatency, added: f64) -> String {
    let class = if latency.class.is_empty() {
        String::new()
    } else {
        format!(" of class {}", latency.class)
    };
    let (name, mean) = (&latency.name, seconds(latency.seconds));
    match added < latency.seconds {
        true => format!(
            "the mean `{name}`{class} rose from {} to {mean}",
            seconds(latency.seconds - added)
        ),
        false => format!("the mean `{name}`{class} was {mean}"),
    }
}
