//! A new runner group as the workload of a run.

use std::{rc::Rc, sync::Arc, time::Duration};

use anyhow::{Context as _, anyhow};
use kperf_cluster::{
    access::{
        cleanup_scope::{Location, WHOLE_CLUSTER},
        load_objects::LoadObjects,
    },
    api::Cluster,
    run_preview::Intents,
};
use kperf_engine::StopSignal;
use kperf_pods::runner_group::{check_permissions, namespace_exists};
use tokio::task::JoinHandle;

use super::{
    Callbacks, Group, Launcher, OnInterrupt, PhaseEvent, RunningGroup, START_TIMEOUT, Site,
    Supervision, Supervisor, deletion,
    launcher_results::LauncherResults,
    report::{self, LiveResults},
    result::GroupResult,
    running_group::cluster_store,
    start_in_cluster, start_locally,
    supervisor::Supervised,
};
use crate::{
    monitoring::server_metrics::request_labels::SeriesClasses,
    output::{live_progress::LiveView, run_exporters::IntervalSender},
    process::{
        blocking_runtime::BlockingRuntime,
        exit_code::{Exit, ExitError, OrExit as _},
        shutdown,
    },
    run::{
        LiveThresholds, Measured, Measurement, Period, Preflight, Run, Timeout, Workload,
        cleanup::CleanupOutcome, format_grants, job::Job, preview::DryRun,
        record_group_collections, signals, target::RunTarget,
    },
    terminal,
    workload::load,
};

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
        let remains = self.launcher.supervision != Supervision::Owned && !self.group.cleanup;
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
            has_failed: false,
            has_unread_reports: false,
        })
    }
}

fn describe_permissions(group: &Group) -> String {
    let grants = format_grants(&group.account_grants()).unwrap_or_else(|| "none".to_owned());
    format!("service account permissions: {grants}")
}

type Launched = Result<(RunningGroup, Option<Supervised>), ExitError>;

pub(super) struct GroupMeasurement {
    workload: GroupWorkload,
    task: Option<JoinHandle<Launched>>,
    running: Option<RunningGroup>,
    supervised: Option<Supervised>,
    has_failed: bool,
    has_unread_reports: bool,
}

impl GroupMeasurement {
    fn supervision(&self) -> Supervision {
        self.workload.launcher.supervision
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
            run.cleanup_scope.add(&Location::namespace(namespace));
            run.cleanup_scope.add(&Location::namespace(WHOLE_CLUSTER));
        }
        let launch = Launch {
            group: self.workload.group.clone(),
            site: self.workload.launcher.site.clone(),
            cluster: run.session()?.cluster().clone(),
            on_interrupt: (self.supervision() != Supervision::Detached)
                .then(|| self.on_interrupt(run)),
            is_timed_from_launch: self.is_timed_from_launch(),
            has_siblings: Rc::strong_count(&self.workload.launcher) > 1,
            stop: run.job.stop.clone(),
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
            OnInterrupt::Detach { .. } => shutdown::signal().clone(),
        };
        let supervision = self.supervision();
        let Some((running, supervised)) = self.running.as_mut().zip(self.supervised.take()) else {
            return Ok(None);
        };
        let collected = run.runtime()?.block_on(supervised.collect(running, &stop));
        (self.has_failed, self.has_unread_reports) =
            (collected.has_failed, collected.has_unread_reports);
        let results = LiveResults {
            stream: self
                .workload
                .group
                .bundle
                .plan
                .streams_intervals
                .then_some(&collected.stream),
            requires_server_metrics: supervision == Supervision::Owned,
        };
        let has_all_reports = (collected.result.as_ref()).is_ok_and(GroupResult::has_all_reports);
        let mut measured = report::build(collected.result, &results, run, live)?;
        run.add_target_to_runner_advice(&mut measured.report);
        record_group_collections(run.session()?, &measured.report, has_all_reports);
        Ok(Some(Measured {
            has_all_requests: true,
            ..measured
        }))
    }

    fn store(&mut self, measured: &Measured, run: &Run) -> anyhow::Result<()> {
        let remains = !self.workload.group.cleanup
            && (self.supervision() == Supervision::Attached || run.job.cleanup.keep);
        let (Some(RunningGroup::Cluster { cluster, group }), true) = (&self.running, remains)
        else {
            return Ok(());
        };
        let results = LauncherResults::new(&measured.report, &run.job.thresholds);
        let store = cluster_store(cluster, group, shutdown::signal());
        let runtime = run.runtime().map_err(|failed| failed.error)?;
        runtime.block_on(results.write(&store)).context(
            "`rg result` will lack the live thresholds and the metrics of servers and components",
        )
    }

    fn load_objects(&self, run: &Run) -> LoadObjects {
        let group = &self.workload.group;
        let recorded = run
            .session()
            .map(|session| session.gate().load_objects().clone());
        // Only the runners know the kinds, so every kind is searched. The group's own objects have the same label.
        LoadObjects {
            may_create: true,
            is_partial: true,
            is_deletion_requested: group.cleanup,
            keeps_runner_group: self.has_unread_reports || !group.cleanup,
            containers: run.job.containers.clone(),
            ..recorded.unwrap_or_default()
        }
    }

    fn delete_runners(&mut self, run: &Run, live: &LiveView) -> CleanupOutcome {
        let Some(RunningGroup::Cluster { cluster, group }) = &self.running else {
            return CleanupOutcome::default();
        };
        let options = run.job.cleanup;
        match self.supervision() {
            Supervision::Detached => CleanupOutcome::default(),
            Supervision::Owned => run.clean_up_with(deletion::dispose(
                cluster,
                group,
                options,
                self.has_unread_reports,
                live,
            )),
            Supervision::Attached if options.keep => deletion::keep(group),
            Supervision::Attached if self.has_failed => run.clean_up_with(
                deletion::delete_failed_group(&run.target, cluster, group, options.timeout, live),
            ),
            // The search for the load's objects finds the group only if the user may list the whole cluster.
            Supervision::Attached if self.workload.group.cleanup && !self.has_unread_reports => {
                run.clean_up_with(deletion::dispose(cluster, group, options, false, live))
            }
            Supervision::Attached => CleanupOutcome::default(),
        }
    }

    fn delete_infrastructure(&mut self, run: &Run, live: &LiveView) -> CleanupOutcome {
        let GroupWorkload {
            launcher,
            group,
            had_namespace,
        } = &self.workload;
        // `cleanup: true` deletes a group together with the objects of its load.
        let may_be_empty = self.running.is_none() || self.has_failed || group.cleanup;
        let is_temporary =
            launcher.supervision == Supervision::Owned || (!had_namespace && may_be_empty);
        let (Site::Cluster { namespace }, Ok(session)) = (&launcher.site, run.session()) else {
            return CleanupOutcome::default();
        };
        run.clean_up_with(async {
            // The namespace is empty and shared, so it is no leftover of this run.
            if is_temporary
                && !self.has_unread_reports
                && let Err(error) = deletion::delete_empty_namespace(
                    session.cluster(),
                    namespace,
                    run.job.cleanup.timeout,
                    live,
                )
                .await
            {
                live.warn(error);
            }
            CleanupOutcome::default()
        })
    }
}

/// The background task that starts a group and supervises it.
struct Launch {
    group: Group,
    site: Site,
    cluster: Cluster,
    /// `None` if the command only creates the group.
    on_interrupt: Option<OnInterrupt>,
    is_timed_from_launch: bool,
    /// Whether the command has other groups.
    has_siblings: bool,
    stop: StopSignal,
    timeout: Timeout,
    period: Period,
    thresholds: LiveThresholds,
    classes: Arc<SeriesClasses>,
    exporters: IntervalSender,
}

impl Launch {
    async fn run(self) -> Launched {
        // Unlike `stop`, a threshold does not trigger this, because runners that accept commands stop by themselves.
        let interrupt = StopSignal::new();
        signals::install(&interrupt);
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
