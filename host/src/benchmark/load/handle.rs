//! The plugin's handle to a running load, whether a thread or a runner group sends it.

use std::{sync::Arc, time::Duration};

use kperf_cluster::Session;
use kperf_load::Stop;
use kperf_report::EndState;
use kperf_results::{measured::MeasuredPhase, sum::SeriesSum};
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{LoadHandle, LoadOutcome},
    failure,
};
use tokio::sync::oneshot;

use crate::benchmark::host::interrupted;

pub(super) fn outcome(phases: &[MeasuredPhase]) -> LoadOutcome {
    let all = SeriesSum::of("all", phases.iter().map(|phase| &phase.report.overall));
    let length_ns = phases.iter().map(|phase| phase.report.length_ns).sum();
    // A phase that does not complete is always the last.
    let last = phases.last();
    LoadOutcome {
        sent: all.sent,
        succeeded: all.succeeded,
        failed: all.failed,
        length_ns,
        achieved_rate: if length_ns > 0 {
            all.sent as f64 / (length_ns as f64 / 1e9)
        } else {
            0.0
        },
        response_p50_ns: all.response_time.quantile_ns(0.5).unwrap_or(0),
        response_p99_ns: all.response_time.quantile_ns(0.99).unwrap_or(0),
        reason: last
            .and_then(MeasuredPhase::failure)
            .unwrap_or_default()
            .to_owned(),
        ended: last
            .map_or(EndState::Completed.as_str(), |phase| &phase.report.ended)
            .to_owned(),
    }
}

pub(super) struct Running {
    stop: Stop,
    outcome: oneshot::Receiver<Result<LoadOutcome, Failure>>,
    /// The outcome, once `ended_within` has received it.
    ended: Option<Result<LoadOutcome, Failure>>,
    session: Arc<Session>,
    /// Stops the load when the plugin drops the handle.
    drop: fn(&Stop),
}

impl Running {
    /// Waits until the load has started, then returns its handle.
    pub(super) async fn begun(
        stop: Stop,
        has_begun: oneshot::Receiver<()>,
        outcome: oneshot::Receiver<Result<LoadOutcome, Failure>>,
        session: &Arc<Session>,
        drop: fn(&Stop),
    ) -> Result<Box<dyn LoadHandle>, Failure> {
        let handle = Self {
            stop,
            outcome,
            ended: None,
            session: Arc::clone(session),
            drop,
        };
        match has_begun.await {
            Ok(()) => {
                // Stop the load with the run, even if the plugin does not wait for the load.
                let (ends, run) = (handle.stop.clone(), session.stop().clone());
                tokio::spawn(async move {
                    run.stopped().await;
                    ends.stop();
                    run.aborted().await;
                    ends.abort();
                });
                Ok(Box::new(handle))
            }
            // The outcome holds the reason why the load never started.
            Err(_) => match handle.end().await {
                Ok(_) => Err(failure(
                    "failed",
                    "the load ended before its first phase started",
                )),
                Err(failure) => Err(failure),
            },
        }
    }

    async fn end(mut self) -> Result<LoadOutcome, Failure> {
        if let Some(ended) = self.ended.take() {
            return ended;
        }
        tokio::select! {
            biased;
            ended = &mut self.outcome => of_thread(ended),
            () = self.session.stop().stopped() => {
                self.stop.stop();
                Err(interrupted())
            }
        }
    }

    async fn ended_within(&mut self, timeout: Duration) -> Result<bool, Failure> {
        if self.ended.is_some() {
            return Ok(true);
        }
        tokio::select! {
            biased;
            ended = &mut self.outcome => {
                self.ended = Some(of_thread(ended));
                Ok(true)
            }
            () = self.session.stop().stopped() => Err(interrupted()),
            () = tokio::time::sleep(timeout) => Ok(false),
        }
    }
}

fn of_thread(
    ended: Result<Result<LoadOutcome, Failure>, oneshot::error::RecvError>,
) -> Result<LoadOutcome, Failure> {
    ended.unwrap_or_else(|_| Err(failure("failed", "the load's thread panicked")))
}

impl Drop for Running {
    fn drop(&mut self) {
        // Has no effect if the load has already ended.
        (self.drop)(&self.stop);
    }
}

#[async_trait]
impl LoadHandle for Running {
    async fn ended_within(&mut self, timeout_ms: u64) -> Result<bool, Failure> {
        self.ended_within(Duration::from_millis(timeout_ms)).await
    }

    async fn wait(self: Box<Self>) -> Result<LoadOutcome, Failure> {
        self.end().await
    }

    async fn stop(self: Box<Self>) -> Result<LoadOutcome, Failure> {
        self.stop.end();
        self.end().await
    }
}
