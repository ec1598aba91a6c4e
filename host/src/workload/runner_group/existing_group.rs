//! `rg result`: a group that another process has started, as the workload of a run.

use kperf_cluster::{access::load_objects::LoadObjects, run_preview::Intents};
use kperf_pods::runner_group::GroupRef;
use kperf_report::Report;

use super::{
    RunningGroup,
    launcher_results::LauncherResults,
    report::{self, LiveResults},
    running_group::cluster_store,
};
use crate::{
    monitoring::server_metrics::ServerMetrics,
    output::live_progress::LiveView,
    process::exit_code::{Exit, ExitError},
    run::{
        Measured, Measurement, Run, Workload, driver, job::Job, preview::DryRun, signals,
        target::RunTarget,
    },
    terminal,
};

/// Prints and exports the results of existing groups.
pub fn report_results(
    target: &RunTarget,
    groups: Vec<(GroupRef, Job)>,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    signals::new_stop();
    let plans = groups.into_iter().map(|(group, mut job)| {
        job.id = Some(group.run.to_string());
        // The load has started or ended long ago.
        job.server = ServerMetrics::Off;
        (job, ExistingGroup(group))
    });
    Ok(driver::execute(plans.collect(), target, live.detached())?.exit)
}

struct ExistingGroup(GroupRef);

/// Reading a group changes nothing.
impl Workload for ExistingGroup {
    type Measurement = Waiting;

    fn dry_run(self, _: Job, _: &LiveView) -> Result<DryRun, ExitError> {
        Ok(DryRun {
            exit: Exit::Success,
            plan: None,
        })
    }

    fn check(&mut self, _: &mut Job, _: &RunTarget) -> Result<(), ExitError> {
        Ok(())
    }

    fn writes(&self, _: &Job, _: &RunTarget, _: &LiveView) -> Result<Intents, ExitError> {
        Ok(Intents::default())
    }

    fn open(self, run: &Run, _: &LiveView) -> Result<Waiting, ExitError> {
        let cluster = run.session()?.cluster().clone();
        Ok(Waiting {
            running: RunningGroup::Cluster {
                cluster,
                group: self.0,
            },
            is_finished: false,
        })
    }
}

struct Waiting {
    running: RunningGroup,
    is_finished: bool,
}

impl Waiting {
    fn add_launcher_results(&self, report: &mut Report, run: &mut Run) -> anyhow::Result<()> {
        let RunningGroup::Cluster { cluster, group } = &self.running else {
            return Ok(());
        };
        let store = cluster_store(cluster, group, &run.job.stop);
        let runtime = run.runtime().map_err(|failed| failed.error)?;
        match runtime.block_on(LauncherResults::read(&store))? {
            Some(results) => results.apply(report, &mut run.job.thresholds),
            None => Ok(()),
        }
    }
}

impl Measurement for Waiting {
    fn title(&self) -> String {
        format!("runner group {}", self.running.name())
    }

    fn prepare(&mut self, _: &Run, _: &LiveView) -> Result<(), ExitError> {
        Ok(())
    }

    fn measure(&mut self, run: &mut Run, _: &mut LiveView) -> Result<(), ExitError> {
        // The timeout also covers the waits for earlier groups.
        let timeout = run
            .job
            .timeout
            .map(|limit| limit.saturating_sub(run.epoch.elapsed()));
        let waiting = self.running.wait(timeout, &run.job.stop, &|text| {
            terminal::print_message(text)
        });
        self.is_finished = run.runtime()?.block_on(waiting)?;
        Ok(())
    }

    fn report(&mut self, run: &mut Run, live: &LiveView) -> Result<Option<Measured>, ExitError> {
        let merging = self.running.merge_reports(self.is_finished, &run.job.stop);
        let result = run.runtime()?.block_on(merging);
        let mut measured = report::build(result, &LiveResults::default(), run, live)?;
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
