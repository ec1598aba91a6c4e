//! `rg result`: a group that another process has started, as the workload of a run.

use kperf_cluster::{access::load_objects::LoadObjects, api::Cluster};
use kperf_monitoring::server_metrics::ServerMetrics;
use kperf_pods::runner_group::GroupRef;
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal,
};
use kperf_report::Report;
use kperf_run::{
    Invocation, Measured, Measurement, Run, Workload, driver, job::Job,
    output::live_progress::LiveView, signals, target::RunTarget,
};
use tokio::task::JoinHandle;

use super::{
    RunningGroup, launcher_results::LauncherResults, report, running_group::cluster_store,
};

/// Prints and exports the results of existing groups.
pub fn report_results(
    target: &RunTarget,
    groups: Vec<(GroupRef, Job)>,
    invocation: &Invocation,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    signals::new_stop(invocation);
    let plans = groups.into_iter().map(|(group, mut job)| {
        job.id = Some(group.run.to_string());
        // The load has started or ended long ago.
        job.server = ServerMetrics::Off;
        (job, ExistingGroup(group))
    });
    Ok(driver::execute(plans.collect(), target, live.detached())?.exit)
}

struct ExistingGroup(GroupRef);

impl Workload for ExistingGroup {
    type Measurement = Waiting;

    fn open(self, run: &Run, _: &LiveView) -> Result<Waiting, ExitError> {
        let cluster = run.session()?.cluster().clone();
        Ok(Waiting {
            cluster,
            group: self.0,
            task: None,
            is_finished: false,
        })
    }
}

struct Waiting {
    cluster: Cluster,
    group: GroupRef,
    task: Option<JoinHandle<Result<bool, ExitError>>>,
    is_finished: bool,
}

impl Waiting {
    fn running(&self) -> RunningGroup {
        RunningGroup::Cluster {
            cluster: self.cluster.clone(),
            group: self.group.clone(),
        }
    }

    fn add_launcher_results(&self, report: &mut Report, run: &mut Run) -> anyhow::Result<()> {
        let store = cluster_store(&self.cluster, &self.group, &run.job.stop);
        let runtime = run.runtime().map_err(|failed| failed.error)?;
        match runtime.block_on(LauncherResults::read(&store))? {
            Some(results) => {
                results.apply(report, &mut run.job.thresholds, &mut run.job.failure_limit)
            }
            None => Ok(()),
        }
    }
}

impl Measurement for Waiting {
    fn title(&self) -> String {
        format!("runner group {}", self.group.name)
    }

    fn prepare(&mut self, _: &Run, _: &LiveView) -> Result<(), ExitError> {
        Ok(())
    }

    fn start(&mut self, run: &Run) -> Result<(), ExitError> {
        let (mut running, timeout, stop) = (self.running(), run.job.timeout, run.job.stop.clone());
        let warnings = run.job.invocation.warnings.clone();
        let _runtime_guard = run.runtime()?.enter();
        self.task = Some(tokio::spawn(async move {
            running
                .wait(
                    timeout,
                    &stop,
                    &|text| terminal::print_message(text),
                    &warnings,
                )
                .await
        }));
        Ok(())
    }

    fn measure(&mut self, run: &mut Run, _: &mut LiveView) -> Result<(), ExitError> {
        if let Some(task) = self.task.take() {
            self.is_finished = run.runtime()?.block_on(task).or_exit(Exit::Failure)??;
        }
        Ok(())
    }

    fn report(&mut self, run: &mut Run, live: &LiveView) -> Result<Option<Measured>, ExitError> {
        let mut running = self.running();
        let merging = running.merge_reports(self.is_finished, &run.job.stop);
        let result = run.runtime()?.block_on(merging);
        let mut measured = report::build(result, None, run, live)?;
        if let Err(error) = self.add_launcher_results(&mut measured.report, run) {
            live.warn(format_args!(
                "{}: {error:#}; using only the reports of the runners",
                self.title()
            ));
        }
        Ok(Some(measured))
    }

    fn load_objects(&self, _: &Run) -> LoadObjects {
        LoadObjects::default()
    }
}
