//! A new runner group as the workload of a run. [`GroupWorkload`] previews and checks the group. [`GroupMeasurement`] then
//! starts the runners in the background, waits for them, merges their reports, and deletes or keeps the group.

use std::{rc::Rc, sync::Arc, time::Duration};

use anyhow::Context as _;
use kperf_cluster::{
    access::{
        ledger::{Creations, WHOLE_CLUSTER},
        load_objects::LoadObjects,
    },
    run_preview::Intents,
};
use kperf_engine::StopSignal;
use kperf_pods::runner_group::{check_permissions, namespace_exists};
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
};
use kperf_run::{
    Measured, Measurement, Preflight, Run, Workload, cleanup::CleanupOutcome, job::Job,
    output::live_progress::LiveView, preview::DryRun, record_group_collections, target::RunTarget,
};
use tokio::task::JoinHandle;

use super::{
    Group, Launcher, OnInterrupt, RunningGroup, START_TIMEOUT, Site, Supervision, deletion,
    disposal::{Disposal, Lifetime},
    launch_task::{Launch, Launched, describe_permissions},
    launcher_results::LauncherResults,
    report,
    result::GroupResult,
    running_group::cluster_store,
    supervisor::{Ending, Supervised},
};
use crate::load::{self, phases::PreparedPhase};

/// Interval between polls for new server metrics.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The plan of a group must fit into a ConfigMap.
const MAX_PLAN_NAMESPACES: usize = 1000;

pub(super) struct GroupWorkload {
    launcher: Rc<Launcher>,
    group: Group,
    /// Whether the namespace of the pods existed before the run.
    had_namespace: bool,
}

impl GroupWorkload {
    pub(super) fn new(launcher: Rc<Launcher>, group: Group) -> Self {
        Self {
            launcher,
            group,
            had_namespace: true,
        }
    }

    /// Checks that the user may create the pods. Returns whether their namespace exists.
    fn check_cluster(&self, target: &RunTarget, namespace: &str) -> Result<bool, ExitError> {
        let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
        let cluster = target.cluster(&runtime).or_exit(Exit::Target)?;
        let grants = self.group.account_grants();
        let is_cluster_wide = grants.iter().any(|grant| grant.namespace().is_none());
        runtime.block_on(check_permissions(&cluster, namespace, is_cluster_wide))?;
        Ok(runtime.block_on(namespace_exists(&cluster, namespace))?)
    }

    fn lifetime(&self) -> Lifetime {
        Lifetime::new(self.launcher.supervision, self.group.cleanup)
    }

    /// Returns how many times the group sends its load.
    fn load_copies(&self) -> u32 {
        let plan = &self.group.bundle.plan;
        plan.total_load.unwrap_or(plan.count)
    }
}

impl Preflight for GroupWorkload {
    fn dry_run(mut self, mut job: Job, _: &LiveView) -> Result<DryRun, ExitError> {
        let group_plan = &self.group.bundle.plan;
        job.access.clone_from(&group_plan.access);
        let heading = match group_plan.total_load {
            Some(_) => "plan:",
            None => "plan of each runner:",
        };
        let remains = matches!(self.lifetime(), Lifetime::Detached | Lifetime::UntilDeleted);
        let mut plan = load::preview::plan(job, self.group.phases(), self.load_copies(), heading)?;
        self.group.update_grants();
        let group_plan = &self.group.bundle.plan;
        let mut runners = format!(
            "runner group {}: {}",
            self.group.name,
            kperf_text::count(group_plan.count, "runner")
        );
        match &self.launcher.site {
            Site::Local(_) => runners.push_str(" on this machine"),
            Site::Cluster { namespace } => {
                self.group.in_namespace(namespace)?;
                runners.push_str(&format!(
                    " in namespace {namespace}; {}",
                    describe_permissions(&self.group)
                ));
                if remains {
                    runners.push_str("; the group remains until `kperf-host rg delete`");
                }
                let grants = self.group.account_grants();
                plan.add_runner_pods(namespace, &grants, group_plan.accepts_commands())?;
            }
        }
        plan.description.insert(0, kperf_text::line(&runners));
        Ok(plan.into())
    }

    fn check(&mut self, _: &mut Job, target: &RunTarget) -> Result<(), ExitError> {
        if let Site::Cluster { namespace } = &self.launcher.site {
            self.group.in_namespace(namespace)?;
            self.had_namespace = self.check_cluster(target, namespace)?;
        }
        Ok(())
    }

    fn writes(&self, _: &Job, _: &RunTarget, _: &LiveView) -> Result<Intents, ExitError> {
        Ok(load::preview::writes(
            self.group.phases(),
            self.load_copies(),
            &self.group.bundle.plan.access.policy.grants,
        ))
    }
}

impl Workload for GroupWorkload {
    type Measurement = GroupMeasurement;

    fn open(self, _: &Run, _: &LiveView) -> Result<GroupMeasurement, ExitError> {
        Ok(GroupMeasurement {
            workload: self,
            task: None,
            running: None,
            supervised: None,
            ending: Ending::Normal,
        })
    }
}

pub(super) struct GroupMeasurement {
    workload: GroupWorkload,
    task: Option<JoinHandle<Launched>>,
    running: Option<RunningGroup>,
    supervised: Option<Supervised>,
    ending: Ending,
}

impl GroupMeasurement {
    fn supervision(&self) -> Supervision {
        self.workload.launcher.supervision
    }

    fn disposal(&self, run: &Run) -> Disposal {
        self.workload
            .lifetime()
            .disposal(self.ending, run.job.cleanup.keep)
    }

    /// Whether the timeout also covers the start of the runners. Otherwise it covers only the load.
    fn is_timed_from_launch(&self) -> bool {
        self.supervision() == Supervision::Attached
            && !self.workload.group.bundle.plan.accepts_commands()
    }

    /// Runners must outlive neither the process that would abort them, nor the objects that they use.
    fn on_interrupt(&self, run: &Run) -> OnInterrupt {
        let GroupWorkload {
            launcher, group, ..
        } = &self.workload;
        let deletes_objects =
            group.cleanup || (group.setup.namespace().is_some() && !run.job.cleanup.keep);
        if launcher.supervision == Supervision::Owned
            || matches!(launcher.site, Site::Local(_))
            || group.bundle.plan.accepts_commands()
            || deletes_objects
        {
            let start_timeout = if self.is_timed_from_launch() {
                Duration::MAX
            } else {
                START_TIMEOUT
            };
            OnInterrupt::Terminate { start_timeout }
        } else {
            OnInterrupt::Detach {
                timeout: run.job.timeout,
            }
        }
    }
}

impl Measurement for GroupMeasurement {
    fn title(&self) -> String {
        format!("runner group {}", self.workload.group.name)
    }

    fn creates_objects(&self) -> bool {
        self.supervision() == Supervision::Owned
            && matches!(self.workload.launcher.site, Site::Cluster { .. })
    }

    fn prepare(&mut self, run: &Run, live: &LiveView) -> Result<(), ExitError> {
        let group = &mut self.workload.group;
        if run.job.containers.namespaces.len() <= MAX_PLAN_NAMESPACES {
            group.bundle.plan.containers = run.job.containers.clone();
        }
        load::default_account::wait_in_run(run, group.phases())?;
        let (session, runtime) = (run.session()?, run.runtime()?);
        // Pods have a service account with the permissions that their requests need.
        let is_local = matches!(self.workload.launcher.site, Site::Local(_));
        let has_user_permissions = is_local && !group.impersonates();
        runtime.block_on(session.add_runner_grants(&group.grants, has_user_permissions));
        if is_local {
            let review = load::preflight::denial_warnings(session.cluster(), group.phases());
            let warnings = runtime.block_on(review);
            live.warn_all(&warnings);
            group.bundle.plan.input_warnings.extend(warnings);
        }
        Ok(())
    }

    fn start(&mut self, run: &Run) -> Result<(), ExitError> {
        if let Site::Cluster { namespace } = &self.workload.launcher.site {
            run.ledger.update(|ledger| {
                ledger.record_namespace(namespace, Creations::Possible);
                ledger.record_namespace(WHOLE_CLUSTER, Creations::Possible);
            });
        }
        let launch = Launch {
            invocation: run.job.invocation.clone(),
            group: self.workload.group.clone(),
            site: self.workload.launcher.site.clone(),
            cluster: run.session()?.cluster().clone(),
            on_interrupt: (self.supervision() != Supervision::Detached)
                .then(|| self.on_interrupt(run)),
            is_timed_from_launch: self.is_timed_from_launch(),
            // Each group of the command holds one reference to the launcher.
            has_siblings: Rc::strong_count(&self.workload.launcher) > 1,
            stop: run.job.stop.clone(),
            runner_stop: run.job.runner_stop.clone(),
            timeout: run.timeout.clone(),
            period: run.period.clone(),
            thresholds: run.thresholds.clone(),
            classes: Arc::clone(&run.classes),
            exporters: run.exporters.interval_sender(),
        };
        let _runtime_guard = run.runtime()?.enter();
        self.task = Some(tokio::spawn(launch.run()));
        Ok(())
    }

    fn measure(&mut self, run: &mut Run, live: &mut LiveView) -> Result<(), ExitError> {
        let Some(task) = self.task.take() else {
            return Ok(());
        };
        let show_server_metrics = async {
            loop {
                for points in run.period.take_server_intervals() {
                    live.show_server_metrics(&points);
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        let launched = run.runtime()?.block_on(async {
            tokio::select! {
                launched = task => launched,
                never = show_server_metrics => never,
            }
        });
        let (running, supervised) = launched.or_exit(Exit::Failure)??;
        (self.running, self.supervised) = (Some(running), supervised);
        Ok(())
    }

    fn report(&mut self, run: &mut Run, live: &LiveView) -> Result<Option<Measured>, ExitError> {
        // The cleanup may delete the reports, so a signal must not cancel the retries for them.
        let stop = match self.on_interrupt(run) {
            OnInterrupt::Terminate { .. } => StopSignal::new(),
            OnInterrupt::Detach { .. } => run.job.invocation.shutdown.signal().clone(),
        };
        let Some((running, supervised)) = self.running.as_mut().zip(self.supervised.take()) else {
            return Ok(None);
        };
        let collected = run.runtime()?.block_on(supervised.collect(running, &stop));
        self.ending = collected.ending;
        let plan = &self.workload.group.bundle.plan;
        let stream = plan.streams_intervals.then_some(&collected.stream);
        let has_all_reports = (collected.result.as_ref()).is_ok_and(GroupResult::has_all_reports);
        let mut measured = report::build(collected.result, stream, run, live)?;
        run.add_target_to_runner_advice(&mut measured.report);
        record_group_collections(run.session()?, &measured.report, has_all_reports);
        Ok(Some(Measured {
            has_all_requests: true,
            ..measured
        }))
    }

    fn store(&mut self, measured: &Measured, run: &Run) -> anyhow::Result<()> {
        let remains = self.disposal(run) != Disposal::Delete;
        let (Some(RunningGroup::Cluster { cluster, group }), true) = (&self.running, remains)
        else {
            return Ok(());
        };
        let results =
            LauncherResults::new(&measured.report, &run.job.thresholds, run.job.failure_limit);
        let store = cluster_store(cluster, group, run.job.invocation.shutdown.signal());
        let runtime = run.runtime().map_err(|failed| failed.error)?;
        runtime.block_on(results.write(&store)).context(
            "`rg result` will lack the live thresholds and the metrics of servers and components",
        )
    }

    fn load_objects(&self, run: &Run) -> LoadObjects {
        let group = &self.workload.group;
        let deletes_objects = group.cleanup && group.phases().iter().any(PreparedPhase::may_create);
        LoadObjects {
            may_create: true,
            has_runners: true,
            is_deletion_requested: deletes_objects,
            keeps_runner_group: self.ending == Ending::UnreadReports || !deletes_objects,
            containers: run.job.containers.clone(),
            ..LoadObjects::default()
        }
    }

    fn delete_runners(&mut self, run: &Run, live: &LiveView) -> CleanupOutcome {
        let Some(RunningGroup::Cluster { cluster, group }) = &self.running else {
            return CleanupOutcome::default();
        };
        let options = run.job.cleanup;
        run.clean_up_with(async {
            match self.disposal(run) {
                Disposal::Leave => CleanupOutcome::default(),
                Disposal::Keep => deletion::keep(group),
                disposal @ (Disposal::KeepUnreadReports | Disposal::Delete) => {
                    let has_unread_reports = disposal == Disposal::KeepUnreadReports;
                    deletion::dispose(cluster, group, options, has_unread_reports, live).await
                }
                Disposal::DeleteIfWithoutReports => {
                    deletion::delete_failed_group(
                        &run.target,
                        cluster,
                        group,
                        options.timeout,
                        live,
                    )
                    .await
                }
            }
        })
    }

    fn delete_infrastructure(&mut self, run: &Run, live: &LiveView) -> CleanupOutcome {
        let workload = &self.workload;
        let ending = self.running.as_ref().map(|_| self.ending);
        let (Site::Cluster { namespace }, Ok(session)) = (&workload.launcher.site, run.session())
        else {
            return CleanupOutcome::default();
        };
        if !workload
            .lifetime()
            .deletes_namespace(ending, !workload.had_namespace)
        {
            return CleanupOutcome::default();
        }
        run.clean_up_with(async {
            let timeout = run.job.cleanup.timeout;
            // The namespace is empty and shared, so it is no leftover of this run.
            if let Err(error) =
                deletion::delete_empty_namespace(session.cluster(), namespace, timeout, live).await
            {
                live.warn(error);
            }
            CleanupOutcome::default()
        })
    }
}
