//! Runs a load test in runner groups: set-up, start, wait, cleanup, result.

use std::sync::Arc;

use anyhow::anyhow;
use kperf_engine::StopSignal;
use kperf_pods::runner_group::{check_permissions, namespace_exists};

use super::{
    Group, GroupOptions, KindSource, LocalTarget, Placement, RunningGroup, Supervision,
    completion::{self, MergedGroup, PendingGroup},
    delete_group,
    deletion::{DELETE_TIMEOUT, delete_empty_namespace, delete_failed_group, describe_kept_group},
    group_setup,
    lookup::{connect, join_ordered},
    prepare, start_in_cluster, start_locally, unique_name,
};
use crate::{
    input::{
        common_keys::substitute_run_scope,
        profile::{GroupFile, Profile},
    },
    monitoring::server_metrics::Observer,
    output::live_progress::LiveView,
    plugins::Plugins,
    process::exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    run::{
        Run,
        cleanup::print_cleanup_report,
        job::Job,
        run_id, signals,
        target::{self, ClusterConnection, TargetChoice},
    },
    workload::load::{dry_run_preview::countdown, required_grants},
};

/// Maximum number of local processes per group.
pub const MAX_LOCAL_RUNNERS: u32 = 1000;

/// Where the runners run.
pub enum Site {
    Local(Arc<LocalTarget>),
    Cluster { namespace: String },
}

pub struct Launcher {
    pub target: TargetChoice,
    pub site: Site,
    pub supervision: Supervision,
}

/// Splits the load of a profile between runners, which are deleted afterwards.
pub fn run_distributed(
    job: Job,
    mut profile: Profile,
    placement: Placement,
    runners: u32,
    mut plugins: Plugins,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    let options = placement.options();
    let launcher = Launcher {
        target: job.target.clone(),
        site: match placement {
            Placement::Local(target) => Site::Local(target),
            Placement::Cluster { namespace, .. } => Site::Cluster { namespace },
        },
        supervision: Supervision::Owned,
    };
    let id = launcher.launch_id();
    let name = unique_name("load", &id, 0);
    let options = GroupOptions {
        total_load: Some(1),
        launch_id: Some(id),
        ..options
    };
    // The objects of the load get the ID of the group.
    profile.scope.run = None;
    // The warnings about the profile come first, and the caller has printed them.
    let printed_warnings = profile.resolve().or_exit(Exit::Usage)?.warnings.len();
    let group = launcher.prepare(
        GroupFile::for_profile(profile, runners),
        &name,
        options,
        &job,
        &mut plugins,
    )?;
    live.warn_all(&group.warnings[printed_warnings..]);
    job.announce_run_id(group.run().as_str())?;
    launcher.launch(vec![group], vec![job], live)
}

impl Launcher {
    fn is_simulator(&self) -> bool {
        matches!(&self.site, Site::Local(target) if target.is_simulator())
    }

    /// Returns an ID with the server's time. An invalid target is reported later, after the errors in the files.
    pub fn launch_id(&self) -> String {
        let target = (!self.is_simulator()).then(|| target::resolve(&self.target).ok());
        target
            .flatten()
            .as_ref()
            .map_or_else(run_id::generate, run_id::from_server_clock)
    }

    /// Validates a group, and applies the job's settings to it.
    pub fn prepare(
        &self,
        mut file: GroupFile,
        name: &str,
        options: GroupOptions,
        job: &Job,
        plugins: &mut Plugins,
    ) -> Result<Group, ExitError> {
        let count = options.count.unwrap_or(file.count);
        if matches!(self.site, Site::Local(_)) && count > MAX_LOCAL_RUNNERS {
            bail_usage!(
                "--local starts at most {MAX_LOCAL_RUNNERS} runners per group, not {count}; use --runners to start fewer"
            );
        }
        file.profile.common.thresholds = job.thresholds_and_measured();
        file.profile.cleanup = job.deletes_load_objects && !job.cleanup.keep;
        let options = GroupOptions {
            grants: job.access.policy.grants.clone(),
            enforces_baseline: job.access.policy.enforces_baseline,
            raw_data: job.load.raw,
            engine: Some(job.load.clone()),
            seed: job.seed,
            is_simulator: self.is_simulator(),
            kinds: KindSource::Flags(self.target.clone()),
            ..options
        };
        let mut group = prepare(file, name, options, plugins)?;
        let plan = &mut group.bundle.plan;
        // As a threshold, a column of errors would permit any number of failed requests.
        plan.measured = plan.thresholds.split_off(job.thresholds.len());
        plan.labels.clone_from(&job.labels);
        let needs_intervals = job.thresholds.iter().any(|spec| !spec.options().is_empty())
            || job
                .outputs
                .iter()
                .any(|output| output.config["perInterval"] == true);
        if self.supervision != Supervision::Detached && needs_intervals {
            group.stream_intervals(&job.thresholds);
        }
        Ok(group)
    }

    /// Runs the groups concurrently. Each group has one job.
    pub fn launch(
        &self,
        mut groups: Vec<Group>,
        jobs: Vec<Job>,
        live: &LiveView,
    ) -> Result<Exit, ExitError> {
        let connection = connect(match &self.site {
            Site::Local(local) => local.choice(),
            Site::Cluster { .. } => &self.target,
        })?;
        let mut runs = Vec::with_capacity(jobs.len());
        for (group, mut job) in groups.iter().zip(jobs) {
            let namespace = group.setup.namespace();
            substitute_run_scope(&mut job.observe, namespace, group.run().as_str())?;
            runs.push(Run::start(
                job,
                connection.resolved.clone(),
                Some(group.run().to_string()),
                live,
            )?);
        }
        // The runners have no terminal.
        if countdown::is_required(&self.target) {
            groups.iter().for_each(|group| group.setup.print_plan());
            let phases: Vec<_> = groups.iter().flat_map(Group::phases).cloned().collect();
            countdown::confirm_load(&connection.resolved, &phases, &signals::new_stop())?;
        }
        let Site::Cluster { namespace } = &self.site else {
            return self.execute(&mut groups, runs, &connection, live);
        };
        check_cluster(namespace, &groups, &connection)?;
        let has_namespace = connection
            .runtime
            .block_on(namespace_exists(&connection.cluster, namespace))?;
        let result = self.execute(&mut groups, runs, &connection, live);
        // `cleanup: true` deletes a group together with the objects of its load.
        let may_be_empty = result.is_err() || groups.iter().any(|group| group.cleanup);
        if (self.supervision == Supervision::Owned || !has_namespace && may_be_empty)
            && let Err(error) = delete_empty_namespace(&connection, namespace, DELETE_TIMEOUT, live)
        {
            live.warn(error);
        }
        result
    }

    fn execute(
        &self,
        groups: &mut [Group],
        runs: Vec<Run>,
        connection: &ClusterConnection,
        live: &LiveView,
    ) -> Result<Exit, ExitError> {
        let stop = signals::new_stop();
        // In the order of the cleanup: a later group may use a CRD of an earlier group.
        let mut setups = Vec::with_capacity(groups.len());
        for (group, run) in groups.iter_mut().zip(&runs) {
            setups.insert(0, group_setup::apply(group, run, &stop, live)?);
        }
        let observer = self.start_observer(&runs);
        let running = self.start(groups, connection, &stop, live)?;
        if self.supervision == Supervision::Detached {
            return Ok(Exit::Success);
        }
        let pending = running
            .into_iter()
            .zip(runs)
            .zip(groups)
            .map(|((running, run), group)| PendingGroup {
                running,
                run,
                plan: Some(group.bundle.plan.clone()),
                live_results: None,
            });
        let mut merged = completion::wait(
            pending.collect(),
            self.supervision,
            observer,
            &connection.runtime,
            &stop,
            live,
        );
        for (group, setup) in merged.iter_mut().rev().zip(setups) {
            self.delete_runners(group, connection, live);
            if let Ok(report) = &mut group.report {
                group.inputs.has_leftovers |= setup.finish(&group.run, report, live).has_leftovers;
            }
        }
        completion::finish(merged, &stop, live)
    }

    /// Starts one observer for all groups.
    fn start_observer(&self, runs: &[Run]) -> Option<Observer> {
        let first = runs
            .first()
            .filter(|_| self.supervision != Supervision::Detached)?;
        let thresholds: Vec<_> = runs
            .iter()
            .flat_map(|run| &run.job.thresholds)
            .cloned()
            .collect();
        let mut observer = Observer::start(
            &first.target.server,
            self.is_simulator(),
            first.job.server,
            &thresholds,
        )?;
        observer.wait_until_ready();
        Some(observer)
    }

    fn start(
        &self,
        groups: &[Group],
        connection: &ClusterConnection,
        stop: &StopSignal,
        live: &LiveView,
    ) -> Result<Vec<RunningGroup>, ExitError> {
        let namespace = match &self.site {
            Site::Local(target) => {
                return groups
                    .iter()
                    .map(|group| start_locally(group, target))
                    .collect();
            }
            Site::Cluster { namespace } => namespace,
        };
        let starting = groups.iter().cloned().map(|group| {
            let (cluster, namespace, stop) =
                (connection.cluster.clone(), namespace.clone(), stop.clone());
            async move { start_in_cluster(&group, &cluster, &namespace, &stop).await }
        });
        let started = connection.runtime.block_on(join_ordered(starting));
        report_started(groups, started, namespace, live)
    }

    /// Deletes the pods of an owned or failed group.
    fn delete_runners(
        &self,
        merged: &mut MergedGroup,
        connection: &ClusterConnection,
        live: &LiveView,
    ) {
        let RunningGroup::Cluster { group, .. } = &merged.running else {
            return;
        };
        let options = merged.run.job.cleanup;
        if options.keep {
            live.print_message(&describe_kept_group(&group.name));
        } else if self.supervision == Supervision::Owned {
            if let Ok(report) = &merged.report {
                merged.run.checkpoint(report, "the cleanup");
            }
            let cleanup = connection.runtime.block_on(delete_group(
                &connection.cluster,
                group,
                options.timeout,
            ));
            print_cleanup_report(&cleanup, &group.run, live);
            merged.inputs.has_leftovers = !cleanup.is_complete();
        } else if merged.has_failed
            && let Err(error) = delete_failed_group(connection, group, live)
        {
            live.warn(format_args!(
                "{error}; run `kperf-host rg delete` to delete runner group {}",
                group.name
            ));
        }
    }
}

/// Validates all groups and the user's permissions before anything is created.
fn check_cluster(
    namespace: &str,
    groups: &[Group],
    connection: &ClusterConnection,
) -> Result<(), ExitError> {
    for group in groups {
        group.in_namespace(namespace)?;
    }
    let is_cluster_wide = groups
        .iter()
        .flat_map(|group| &group.grants)
        .any(|grant| grant.namespace().is_none());
    let check = check_permissions(&connection.cluster, namespace, is_cluster_wide);
    Ok(connection.runtime.block_on(check)?)
}

/// Prints the groups that were created. Fails if any group could not be created.
fn report_started(
    groups: &[Group],
    started: Vec<Result<RunningGroup, ExitError>>,
    namespace: &str,
    live: &LiveView,
) -> Result<Vec<RunningGroup>, ExitError> {
    let mut running = Vec::new();
    let mut failure = None;
    for (group, started) in groups.iter().zip(started) {
        match started {
            Ok(started) => {
                live.print_message(&format!(
                    "created runner group {} in namespace {namespace}: {}, run {}; service account permissions: {}",
                    group.name,
                    kperf_text::count(group.bundle.plan.count, "runner"),
                    group.run(),
                    required_grants::format_grants(&group.grants).unwrap_or_else(|| "none".to_owned())
                ));
                running.push(started);
            }
            Err(error) => {
                live.print_message(&format!("runner group {}: {error}", group.name));
                failure.get_or_insert(error.exit);
            }
        }
    }
    match failure {
        None => Ok(running),
        Some(exit) => Err(anyhow!(
            "cannot create {} of {} runner groups; any groups that were created keep running",
            groups.len() - running.len(),
            groups.len()
        ))
        .or_exit(exit),
    }
}
