//! How a scenario ends: together with its load.

use kperf_sdk::benchmark::prelude::*;

/// Pause between two checks whether the load has ended, for work beside the load.
pub const LOOK_MS: u64 = 250;

/// Result of the work that a scenario does while its load runs.
#[derive(Debug)]
pub enum Work {
    /// The work went on until the load ended; a sentence about the work.
    Done(String),
    /// The work failed, and the load went on without it.
    Failed(Failure),
}

impl Work {
    /// Keeps a failure for the verdict, unless the run is being stopped: that ends everything.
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

/// Waits for the load, and returns a verdict on load and work.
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
            "{load}, but the workload beside them failed: {}",
            failure.message
        )),
    })
}
