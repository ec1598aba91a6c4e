//! Prepares the runner groups of a load test, and passes them to the driver.

use std::{rc::Rc, sync::Arc};

use kperf_input::{
    plugins::Plugins,
    profile::{GroupFile, Profile},
};
use kperf_monitoring::server_metrics::ServerMetrics;
use kperf_process::exit_code::{ExitError, bail_usage};
use kperf_run::{
    FinishedRun, Invocation, driver,
    job::{Job, Mode},
    output::live_progress::LiveView,
    run_id,
    target::{self, TargetChoice},
};

use super::{
    Group, GroupOptions, KindSource, LocalTarget, Placement, lookup::reject_simulator,
    measurement::GroupWorkload, prepare, unique_name,
};

/// Maximum number of local processes per group.
pub const MAX_LOCAL_RUNNERS: u32 = 1000;

/// Where the runners run.
#[derive(Clone)]
pub enum Site {
    Local(Arc<LocalTarget>),
    Cluster { namespace: String },
}

/// How a command is tied to its runner groups.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Supervision {
    /// The command only creates the groups.
    Detached,
    /// The command waits for the result. The groups remain afterwards.
    Attached,
    /// The command waits for the result, and deletes the groups.
    Owned,
}

pub struct Launcher {
    pub mode: Mode,
    pub site: Site,
    pub supervision: Supervision,
}

/// Splits the load of a profile between runners, which are deleted afterwards.
pub fn run_distributed(
    job: Job,
    mut profile: Profile,
    placement: Placement,
    runners: u32,
    mode: Mode,
    mut plugins: Plugins,
    live: LiveView,
) -> Result<FinishedRun, ExitError> {
    let options = placement.options();
    let launcher = Launcher {
        mode,
        site: match placement {
            Placement::Local(target) => Site::Local(target),
            Placement::Cluster { namespace, .. } => Site::Cluster { namespace },
        },
        supervision: Supervision::Owned,
    };
    let id = launcher.launch_id(&job.target, &job.invocation);
    let name = unique_name("load", &id, 0);
    let options = GroupOptions {
        total_load: Some(1),
        launch_id: Some(id),
        ..options
    };
    // The objects of the load get the ID of the group.
    profile.scope.run = None;
    let group = launcher.prepare(
        GroupFile::for_profile(profile, runners),
        &name,
        options,
        &job,
        &mut plugins,
    )?;
    live.warn_all(&group.warnings);
    job.announce_run_id(group.run().as_str())?;
    launcher.launch(vec![(job, group)], live)
}

impl Launcher {
    fn is_simulator(&self) -> bool {
        matches!(&self.site, Site::Local(target) if target.is_simulator())
    }

    /// Returns an ID with the server's time. An invalid target is reported later, after the errors in the files.
    pub fn launch_id(&self, target: &TargetChoice, invocation: &Invocation) -> String {
        let creates_objects =
            self.mode == Mode::Execute && !self.is_simulator() && !target.is_disposable();
        let target = creates_objects.then(|| target::resolve(target, invocation).ok());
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
        file.profile.cleanup = (job.deletes_load_objects && !job.cleanup.keep).then_some(true);
        let options = GroupOptions {
            grants: job.access.policy.grants.clone(),
            enforces_baseline: job.access.policy.enforces_baseline,
            raw_data: job.load.raw,
            engine: Some(job.load.clone()),
            seed: job.seed,
            is_simulator: self.is_simulator(),
            kinds: match self.mode {
                Mode::Execute => KindSource::Flags(job.target.clone(), job.invocation.clone()),
                // The preview resolves the kinds, if the target is reachable.
                Mode::Validate | Mode::Preview => KindSource::None,
            },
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

    /// Runs the groups concurrently.
    pub fn launch(
        self,
        groups: Vec<(Job, Group)>,
        live: LiveView,
    ) -> Result<FinishedRun, ExitError> {
        let launcher = Rc::new(self);
        let mut plans = Vec::with_capacity(groups.len());
        for (mut job, mut group) in groups {
            if launcher.mode == Mode::Execute {
                reject_simulator(&job.target)?;
            }
            job.id = Some(group.run().to_string());
            job.setup = group.setup.clone();
            // With the plan, `rg result` reports the warnings too.
            group.bundle.plan.input_warnings =
                std::mem::take(&mut job.input_warnings).into_messages();
            job.access.targets_simulator = launcher.is_simulator();
            if launcher.supervision == Supervision::Detached {
                job.server = ServerMetrics::Off;
                // This command has no report, so the files of earlier runs stay.
                job.outputs
                    .drain(..)
                    .try_for_each(|output| output.check())?;
            }
            plans.push((job, GroupWorkload::new(Rc::clone(&launcher), group)));
        }
        let mode = launcher.mode;
        // A group recognises other groups by their references to the launcher.
        drop(launcher);
        driver::run(plans, mode, live)
    }
}
