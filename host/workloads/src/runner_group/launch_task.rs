//! Starts a runner group and supervises it, in the background.

use std::sync::Arc;

use anyhow::anyhow;
use kperf_cluster::api::Cluster;
use kperf_engine::StopSignal;
use kperf_monitoring::server_metrics::request_labels::SeriesClasses;
use kperf_process::{exit_code::ExitError, terminal};
use kperf_run::{
    Invocation, LiveThresholds, Period, Timeout, format_grants,
    output::run_exporters::IntervalSender, signals,
};

use super::{
    Callbacks, Group, OnInterrupt, PhaseEvent, RunningGroup, Site, Supervisor, start_in_cluster,
    start_locally, supervisor::Supervised,
};

pub(super) type Launched = Result<(RunningGroup, Option<Supervised>), ExitError>;

pub(super) struct Launch {
    pub(super) invocation: Invocation,
    pub(super) group: Group,
    pub(super) site: Site,
    pub(super) cluster: Cluster,
    /// `None` if the command only creates the group.
    pub(super) on_interrupt: Option<OnInterrupt>,
    pub(super) is_timed_from_launch: bool,
    /// Whether the command has other groups.
    pub(super) has_siblings: bool,
    pub(super) stop: StopSignal,
    pub(super) runner_stop: StopSignal,
    pub(super) timeout: Timeout,
    pub(super) period: Period,
    pub(super) thresholds: LiveThresholds,
    pub(super) classes: Arc<SeriesClasses>,
    pub(super) exporters: IntervalSender,
}

impl Launch {
    pub(super) async fn run(self) -> Launched {
        let interrupt = self.runner_stop.clone();
        signals::install(&interrupt, &self.invocation);
        let mut running = match Box::pin(self.create(&interrupt)).await {
            // The other groups may run for a long time.
            Err(error) if self.has_siblings => {
                let name = &self.group.name;
                terminal::print_message(format_args!("runner group {name}: {error}"));
                return Err(error.exit.with_error(anyhow!(
                    "cannot create runner group {name}; any groups that were created are not affected"
                )));
            }
            created => created?,
        };
        let Some(on_interrupt) = self.on_interrupt else {
            return Ok((running, None));
        };
        let opening = self.period.clone().open_at(running.start_time());
        let supervised = self.supervise(&mut running, &interrupt, on_interrupt).await;
        drop(opening);
        self.period.close();
        Ok((running, Some(supervised)))
    }

    async fn create(&self, stop: &StopSignal) -> Result<RunningGroup, ExitError> {
        let group = &self.group;
        let namespace = match &self.site {
            Site::Local(target) => return start_locally(group, target),
            Site::Cluster { namespace } => namespace,
        };
        let running = start_in_cluster(group, &self.cluster, namespace, stop).await?;
        terminal::print_message(format_args!(
            "created runner group {} in namespace {namespace}: {}, run {}; {}",
            group.name,
            kperf_text::count(group.bundle.plan.count, "runner"),
            group.run(),
            describe_permissions(group)
        ));
        Ok(running)
    }

    async fn supervise(
        &self,
        running: &mut RunningGroup,
        interrupt: &StopSignal,
        on_interrupt: OnInterrupt,
    ) -> Supervised {
        let plan = &self.group.bundle.plan;
        let supervisor = Supervisor {
            plan,
            classes: &self.classes,
            stop: &self.stop,
            interrupt,
            on_interrupt,
            log: &|text| terminal::print_message(text),
            warnings: &self.invocation.warnings,
        };
        let start_timer = || self.timeout.start_without_abort(interrupt);
        let terminates = matches!(on_interrupt, OnInterrupt::Terminate { .. });
        let mut timer = (terminates && self.is_timed_from_launch).then(start_timer);
        let mut feed = self.thresholds.feed(&self.stop);
        let callbacks = Callbacks {
            on_ready: &mut || {
                timer.get_or_insert_with(start_timer);
            },
            on_start: &mut || {},
            on_event: &mut |phase, event| {
                if let PhaseEvent::Interval(interval) = &event {
                    self.exporters.send(interval);
                }
                if event.apply_to(&mut feed, phase) {
                    terminal::print_message(format_args!(
                        "a threshold failed: aborting runner group {}",
                        plan.name
                    ));
                }
            },
        };
        let start_time = running.start_time();
        let release = async {
            if plan.streams_intervals {
                start_time.await;
            }
            true
        };
        supervisor.run(running, release, callbacks).await
    }
}

pub(super) fn describe_permissions(group: &Group) -> String {
    let grants = format_grants(&group.account_grants()).unwrap_or_else(|| "none".to_owned());
    format!("service account permissions: {grants}")
}
