//! Follows a started group until its runners have finished, for a command and for a benchmark alike.

use std::time::Duration;

use kperf_engine::StopSignal;
use kperf_monitoring::server_metrics::request_labels::SeriesClasses;
use kperf_pods::{Command, runner_group::Plan};
use kperf_process::{exit_code::ExitError, terminal::warnings::WarningPrinter};

use super::{
    GroupResult, PhaseEvent, RunningGroup, StreamSummary, coordination::Coordinator,
    running_group::cannot_start,
};

/// The time that runners on standby usually need to receive the start command.
const COMMAND_DELAY: Duration = Duration::from_millis(50);
/// Long enough to pull images and to add nodes.
pub const START_TIMEOUT: Duration = Duration::from_secs(15 * 60);

pub struct Supervisor<'a> {
    pub plan: &'a Plan,
    /// Receives the classes of the runners' series.
    pub classes: &'a SeriesClasses,
    /// Passed on to runners that accept commands.
    pub stop: &'a StopSignal,
    /// Ends the wait.
    pub interrupt: &'a StopSignal,
    pub on_interrupt: OnInterrupt,
    pub log: &'a (dyn Fn(&str) + Sync),
    pub warnings: &'a WarningPrinter,
}

#[derive(Clone, Copy, Debug)]
pub enum OnInterrupt {
    /// The runners are terminated, and report their results so far. This also happens if they do not start in time.
    Terminate { start_timeout: Duration },
    /// The runners continue without this process, also after the timeout.
    Detach { timeout: Option<Duration> },
}

/// The callbacks of a [`Supervisor`], in the order of their first call.
pub struct Callbacks<'a> {
    /// The runners are connected and, unless they are on standby, send requests. Not called if they may detach.
    pub on_ready: &'a mut (dyn FnMut() + Send),
    /// The load has been released.
    pub on_start: &'a mut (dyn FnMut() + Send),
    /// An event of a phase, summed over all runners.
    pub on_event: &'a mut (dyn FnMut(&str, PhaseEvent) + Send),
}

/// A wait that has ended.
pub struct Supervised {
    /// False if reports may still arrive.
    is_finished: Result<bool, ExitError>,
    was_ready: bool,
    stream: StreamSummary,
}

pub struct Collected {
    pub result: Result<GroupResult, ExitError>,
    pub stream: StreamSummary,
    pub ending: Ending,
}

/// How a group has ended, as far as that affects its deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ending {
    Normal,
    /// The group cannot start, or has finished without any report.
    Failed,
    /// The group may have reports that this process could not read. Deleting the group would lose them.
    UnreadReports,
}

impl Supervisor<'_> {
    /// Runners on standby start when `release` returns true.
    pub async fn run(
        &self,
        running: &mut RunningGroup,
        release: impl Future<Output = bool>,
        callbacks: Callbacks<'_>,
    ) -> Supervised {
        let Callbacks {
            on_ready,
            on_start,
            on_event,
        } = callbacks;
        let coordinator = Coordinator {
            store: running.store(),
            plan: self.plan,
            classes: self.classes,
            stop: self.stop,
            warnings: self.warnings,
        };
        let started = async {
            if !coordinator.send_heartbeats_until(release).await {
                return;
            }
            if self.plan.is_on_standby {
                coordinator.send(Command::Start).await;
                tokio::time::sleep(COMMAND_DELAY).await;
            }
            on_start();
        };
        let mut was_ready = false;
        let mut on_ready = || {
            was_ready = true;
            on_ready();
        };
        let finished = async {
            match self.on_interrupt {
                OnInterrupt::Terminate { start_timeout } => {
                    running
                        .wait_or_terminate(
                            self.interrupt,
                            start_timeout,
                            &mut on_ready,
                            self.log,
                            self.warnings,
                        )
                        .await
                }
                OnInterrupt::Detach { timeout } => {
                    running
                        .wait(timeout, self.interrupt, self.log, self.warnings)
                        .await
                }
            }
        };
        // Unoptimised builds copy nested futures on the stack, which these would overflow.
        let (started, finished) = (Box::pin(started), Box::pin(finished));
        let (is_finished, stream) = Box::pin(coordinator.run(started, finished, on_event)).await;
        Supervised {
            is_finished,
            was_ready,
            stream,
        }
    }
}

impl Supervised {
    /// Fetches and merges the reports. `stop` cancels the retries.
    pub async fn collect(self, running: &mut RunningGroup, stop: &StopSignal) -> Collected {
        let (result, ending) = match self.is_finished {
            Ok(is_finished) => {
                let result = running.merge_reports(is_finished, stop).await;
                let ending = match &result {
                    Ok(merged) if is_finished && merged.report.is_none() => Ending::Failed,
                    Ok(_) => Ending::Normal,
                    Err(_) => Ending::UnreadReports,
                };
                (result, ending)
            }
            Err(error) if cannot_start(&error) => (Err(error), Ending::Failed),
            Err(error) if self.was_ready => (Err(error), Ending::UnreadReports),
            Err(error) => (Err(error), Ending::Normal),
        };
        Collected {
            result,
            stream: self.stream,
            ending,
        }
    }
}
