//! Waits for the load of a scenario to end, and decides the result.

use kperf_sdk::benchmark::prelude::*;

/// The interval at which a background workload polls whether the load has ended.
pub const POLL_INTERVAL_MS: u64 = 250;

/// The outcome of the background workload that a scenario runs concurrently with its load.
#[derive(Debug)]
pub enum WorkloadOutcome {
    /// The workload ran until the load ended. Contains a summary, which may be empty.
    Done(String),
    /// The workload failed, and the load continued without it.
    Failed(Failure),
}

impl WorkloadOutcome {
    /// Records a failure for the final result. An interruption or a denial is returned as an error instead, which
    /// aborts the run.
    pub fn from_result(result: Result<String, Failure>) -> Result<Self, Failure> {
        match result {
            Ok(summary) => Ok(Self::Done(summary)),
            Err(failure) if matches!(failure.code.as_str(), "interrupted" | "denied") => {
                Err(failure)
            }
            Err(failure) => Ok(Self::Failed(failure)),
        }
    }
}

/// Waits for the load to end, and returns the combined result of the load and the workload.
pub fn conclude(phase: &load::Phase, workload: WorkloadOutcome) -> Result<Verdict, Failure> {
    // Without pods, the rest of the load would measure an idle cluster.
    if let WorkloadOutcome::Failed(failure) = &workload
        && failure.code == "pods-cannot-start"
    {
        phase.stop()?;
        return Ok(Verdict::failed(format!(
            "the background workload failed: {}",
            failure.message
        )));
    }
    let outcome = phase.wait()?;
    if !outcome.is_completed() {
        return Err(Failure::new(
            "load",
            format!(
                "the load ended early ({}): {}",
                outcome.ended, outcome.reason
            ),
        ));
    }
    let load_summary = format!(
        "{} of {} requests succeeded",
        outcome.succeeded, outcome.sent
    );
    // Latencies cover successful requests only, so they no longer describe the scenario's load.
    let mostly_failed = outcome.failed > outcome.succeeded;
    Ok(match workload {
        WorkloadOutcome::Done(_) if mostly_failed => Verdict::failed(format!(
            "only {load_summary}; check the errors, and lower --rate if the server is overloaded"
        )),
        WorkloadOutcome::Done(summary) if summary.is_empty() => Verdict::passed(load_summary),
        WorkloadOutcome::Done(summary) => Verdict::passed(format!("{load_summary}; {summary}")),
        WorkloadOutcome::Failed(failure) => Verdict::failed(format!(
            "{load_summary}, but the background workload failed: {}",
            failure.message
        )),
    })
}
