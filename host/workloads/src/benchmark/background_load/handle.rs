//! The plugin's handle to a running load, whether a thread or a runner group sends it.

use std::{sync::Arc, time::Duration};

use kperf_cluster::Session;
use kperf_engine::StopSignal;
use kperf_report::EndState;
use kperf_results::{report_builder::MeasuredPhase, series_aggregation::SeriesSum};
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{LoadHandle, LoadOutcome},
    failure,
};
use run_result::rates::Rates;
use tokio::sync::oneshot;

use crate::benchmark::{call_failure::interrupted, measured_work::MeasuredWork};

pub(super) fn load_outcome(phases: &[MeasuredPhase]) -> LoadOutcome {
    let reports = Vec::from_iter(phases.iter().map(|phase| &phase.report));
    let total = SeriesSum::total("all", reports.iter().map(|phase| &phase.overall));
    let length_ns = reports.iter().map(|phase| phase.length_ns).sum();
    // A phase that does not complete is always the last.
    let last = phases.last();
    LoadOutcome {
        sent: total.sent,
        succeeded: total.succeeded,
        failed: total.failed,
        length_ns,
        achieved_rate: Rates::from_phases(&reports).sent,
        response_p50_ns: total.response_time.quantile_ns(0.5).unwrap_or(0),
        response_p99_ns: total.response_time.quantile_ns(0.99).unwrap_or(0),
        reason: last
            .and_then(MeasuredPhase::failure)
            .unwrap_or_default()
            .to_owned(),
        ended: last
            .map_or(EndState::Completed.as_str(), |phase| &phase.report.ended)
            .to_owned(),
    }
}

/// Ends a load that the plugin no longer waits for. If the run was interrupted, the in-flight requests are awaited and
/// reported, as in a load test.
pub(super) fn cancel(load: &StopSignal, run: &StopSignal) {
    if run.is_stopped() {
        load.stop();
    } else {
        load.abort();
    }
}

pub(super) struct RunningLoad {
    stop: StopSignal,
    outcome_rx: oneshot::Receiver<Result<LoadOutcome, Failure>>,
    /// The outcome, once `ended_within` has received it.
    outcome: Option<Result<LoadOutcome, Failure>>,
    session: Arc<Session>,
    _work: MeasuredWork,
    /// Stops the load when the plugin drops the handle.
    on_drop: fn(load: &StopSignal, run: &StopSignal),
}

impl RunningLoad {
    /// Waits until the load has started, then returns its handle.
    pub(super) async fn wait_for_start(
        stop: StopSignal,
        started_rx: oneshot::Receiver<()>,
        outcome_rx: oneshot::Receiver<Result<LoadOutcome, Failure>>,
        session: &Arc<Session>,
        work: MeasuredWork,
        on_drop: fn(load: &StopSignal, run: &StopSignal),
    ) -> Result<Box<dyn LoadHandle>, Failure> {
        let handle = Self {
            stop,
            outcome_rx,
            outcome: None,
            session: Arc::clone(session),
            _work: work,
            on_drop,
        };
        match started_rx.await {
            Ok(()) => {
                // Stop the load with the run, even if the plugin does not wait for the load.
                let (load_stop, run_stop) = (handle.stop.clone(), session.stop().clone());
                tokio::spawn(async move {
                    run_stop.stopped().await;
                    load_stop.stop();
                    run_stop.aborted().await;
                    load_stop.abort();
                });
                Ok(Box::new(handle))
            }
            // The outcome holds the reason why the load never started.
            Err(_) => match handle.wait_for_outcome().await {
                Ok(_) => Err(failure(
                    "failed",
                    "the load ended before its first phase started",
                )),
                Err(failure) => Err(failure),
            },
        }
    }

    async fn wait_for_outcome(mut self) -> Result<LoadOutcome, Failure> {
        if let Some(outcome) = self.outcome.take() {
            return outcome;
        }
        tokio::select! {
            biased;
            received = &mut self.outcome_rx => flatten_outcome(received),
            () = self.session.stop().stopped() => {
                self.stop.stop();
                Err(interrupted())
            }
        }
    }

    async fn ended_within(&mut self, timeout: Duration) -> Result<bool, Failure> {
        if self.outcome.is_some() {
            return Ok(true);
        }
        tokio::select! {
            biased;
            received = &mut self.outcome_rx => {
                self.outcome = Some(flatten_outcome(received));
                Ok(true)
            }
            () = self.session.stop().stopped() => Err(interrupted()),
            () = tokio::time::sleep(timeout) => Ok(false),
        }
    }
}

fn flatten_outcome(
    received: Result<Result<LoadOutcome, Failure>, oneshot::error::RecvError>,
) -> Result<LoadOutcome, Failure> {
    received.unwrap_or_else(|_| Err(failure("failed", "the load's thread panicked")))
}

impl Drop for RunningLoad {
    fn drop(&mut self) {
        // Has no effect if the load has already ended.
        (self.on_drop)(&self.stop, self.session.stop());
    }
}

#[async_trait]
impl LoadHandle for RunningLoad {
    async fn ended_within(&mut self, timeout_ms: u64) -> Result<bool, Failure> {
        self.ended_within(Duration::from_millis(timeout_ms)).await
    }

    async fn wait(self: Box<Self>) -> Result<LoadOutcome, Failure> {
        self.wait_for_outcome().await
    }

    async fn stop(self: Box<Self>) -> Result<LoadOutcome, Failure> {
        self.stop.end();
        self.wait_for_outcome().await
    }
}
