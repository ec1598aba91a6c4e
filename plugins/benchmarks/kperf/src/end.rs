//! Waits for the load of a scenario to end, and decides the result.

use kperf_sdk::benchmark::prelude::*;

/// The interval at which a background workload polls whether the load has ended.
pub const LOOK_MS: u64 = 250;

/// The outcome of the background workload that a scenario runs concurrently with its load.
#[derive(Debug)]
pub enum Work {
    /// The workload ran until the load ended. Contains a summary, which may be empty.
    Done(String),
    /// The workload failed, and the load continued without it.
    Failed(Failure),
}

impl Work {
    /// Records a failure for the final result. An interruption or a denial is returned as an error instead, which
    /// aborts the run.
    pub fn of(result: Result<String, Failure>) -> Result<Self, Failure> {
        match result {
            Ok(text) => Ok(Self::Done(text)),
            Err(failure) if matches!(failure.code.as_str(), "interrupted" | "denied") => {
                Err(failure)
            }
            Err(failure) => Ok(Self::Failed(failure)),
        }
    }
}

/// Waits for the load to end, and returns the combined result of the load and the workload.
pub fn wait(phase: &load::Phase, work: Work) -> Result<Verdict, Failure> {
    let outcome = phase.wait()?;
    if !outcome.is_completed() {
        return Err(Failure::new(
            "load",
            format!("the load {}: {}", outcome.ended, outcome.reason),
        ));
    }
    let load = format!(
        "{} of {} requests succeeded",
        outcome.succeeded, outcome.sent
    );
    // Latencies cover successful requests only, so they no longer describe the scenario's load.
    let mostly_failed = outcome.failed > outcome.succeeded;
    Ok(match work {
        Work::Done(_) if mostly_failed => Verdict::failed(format!(
            "only {load}; check the errors, and lower --rate if the server is overloaded"
        )),
        Work::Done(text) if text.is_empty() => Verdict::passed(load),
        Work::Done(text) => Verdict::passed(format!("{load}; {text}")),
        Work::Failed(failure) => Verdict::failed(format!(
            "{load}, but the background workload failed: {}",
            failure.message
        )),
    })
}
