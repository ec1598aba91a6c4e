//! `kperf:benchmark/load`: background loads that run while the benchmark continues. A load is sent either by a thread
//! of this process or by a runner group.

mod access_check;
mod handle;
mod in_process;
mod limits;
mod load_request;
mod preparer;
mod runner_groups;
mod sinks;
mod standby;

use std::sync::Arc;

use kperf_cluster::Session;
use kperf_input::plugins::Plugins;
use kperf_process::blocking_runtime::BlockingRuntime;
use kperf_run::{LiveThresholds, Run, cleanup::CleanupOutcome, output::live_progress::LiveView};
use kperf_runtime::{Failure, benchmark::LoadHandle};

use self::{
    access_check::AccessCheck,
    in_process::InProcessLoads,
    limits::{LoadLimits, Senders},
    load_request::{RequestParser, invalid_load},
    preparer::LoadPreparer,
    runner_groups::GroupLoads,
};
use super::{
    Benchmark, call_failure::unless_stopped, change_guard::ChangeGuard, measured_work::WorkTracker,
    run_namespace::RunSetup, shared::Shared,
};
use crate::{
    load::{object_hints, phases::shards_warning},
    runner_group::{check_split, split_warnings},
};

pub(super) struct BackgroundLoads {
    benchmark: Arc<Benchmark>,
    session: Arc<Session>,
    guard: Arc<ChangeGuard>,
    work: Arc<WorkTracker>,
    setup: Arc<RunSetup>,
    thresholds: LiveThresholds,
    parser: Arc<RequestParser>,
    access: Arc<AccessCheck>,
    preparer: Arc<LoadPreparer>,
    in_process: InProcessLoads,
    groups: GroupLoads,
}

impl BackgroundLoads {
    pub(super) fn new(run: &Run, shared: &Shared, setup: &Arc<RunSetup>, plugins: Plugins) -> Self {
        let parser = Arc::new(RequestParser::new(shared, setup));
        let preparer = Arc::new(LoadPreparer::new(run, shared, plugins));
        let access = Arc::new(AccessCheck::new(run, shared, setup, &preparer));
        let in_process = InProcessLoads::new(run, shared, &parser, &access, &preparer);
        let groups = GroupLoads::new(run, shared, setup, &parser, &access, &preparer);
        Self {
            benchmark: Arc::clone(&shared.benchmark),
            session: Arc::clone(&shared.session),
            guard: Arc::clone(&shared.guard),
            work: Arc::clone(&shared.work),
            setup: Arc::clone(setup),
            thresholds: run.thresholds.clone(),
            parser,
            access,
            preparer,
            in_process,
            groups,
        }
    }

    /// Checks a load without sending it, and declares it to a dry run. If the user has split the loads between runners,
    /// also announces the load, so that its runners start in advance.
    pub(super) async fn validate(
        &self,
        name: String,
        profile: String,
        runners: u32,
    ) -> Result<(), Failure> {
        let request = self
            .parser
            .parse_load_request(name, profile, runners.max(1))?;
        let (specs, config) = self.preparer.prepare(&request)?;
        if let Some(mut warning) = shards_warning(config.shards, config.conns, &specs) {
            if self.benchmark.has_user_profile && config.shards > Some(config.conns) {
                warning.push_str("; without --conns, steps at higher rates have more threads");
            }
            self.parser.warn_about_load(warning);
        }
        let is_repeated = false;
        self.parser
            .review_profile(&request.name, object_hints::warnings(&specs, is_repeated))?;
        self.access
            .check_load_grants(&request.name, &request.profile, &specs)?;
        let senders = self.benchmark.runners.as_ref().map_or_else(
            || Senders::in_process(&specs, &config),
            Senders::for_placement,
        );
        // Use fresh limits, so that running loads are not counted and this load reserves nothing.
        let runners = self.benchmark.split_between.unwrap_or(request.runners);
        LoadLimits::default().acquire(&request.name, runners, senders)?;
        if self.benchmark.split_between.is_some() {
            check_split(&specs, runners).map_err(|error| invalid_load(&request.name, error))?;
            for warning in split_warnings(&request.profile, &specs, request.runners, runners) {
                self.parser.warn_about_load(warning);
            }
            self.groups.announce(&request);
            self.groups.warn_about_late_intervals(runners);
        }
        self.guard.declare_load(request.name, specs);
        Ok(())
    }

    pub(super) async fn load(
        &self,
        name: String,
        profile: String,
        runners: u32,
    ) -> Result<Box<dyn LoadHandle>, Failure> {
        self.guard.check_can_modify()?;
        tracing::debug!("starting load {name}");
        let start = async {
            let request = self
                .parser
                .parse_load_request(name, profile, runners.max(1))?;
            self.access.check_spares_foreign_objects(&request).await?;
            self.setup.provide_namespace(&request.profile).await?;
            for threshold in &request.thresholds {
                self.thresholds.add(threshold.clone());
            }
            let work = self
                .work
                .start_load_work(request.profile.warm_up.is_some())
                .await;
            match &self.benchmark.runners {
                Some(placement) => self.groups.start(placement, request, work).await,
                None => self.in_process.start(&request, work).await,
            }
        };
        unless_stopped(self.session.stop(), start).await
    }

    pub(super) fn has_started_any(&self) -> bool {
        self.preparer.has_started_any()
    }

    /// Stops the loads that are still running, and waits for their results.
    pub(super) fn stop(&self, runtime: &BlockingRuntime) {
        self.in_process.stop();
        runtime.block_on(self.groups.stop());
    }

    pub(super) async fn delete_groups(&self, live: &LiveView) -> CleanupOutcome {
        self.groups.delete(live).await
    }
}
