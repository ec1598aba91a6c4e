//! A load as the workload of a run. The run's driver calls the three traits here in order: [`Preflight`] checks the
//! load, [`Workload`] opens it, and [`Measurement`] connects, sends the requests and builds the report.

use std::{
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use anyhow::anyhow;
use kperf_cluster::{
    access::{
        authorization_gate::{Access, Gate},
        load_objects::LoadObjects,
    },
    run_preview::Intents,
};
use kperf_engine::{
    config::{EngineConfig, PhaseConfig},
    phase_result::Interval,
};
use kperf_input::{plugins::Plugins, profile::Profile};
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::warnings::WarningPrinter,
};
use kperf_results::report_builder::{self, ExtraResults, MeasuredPhase};
use kperf_run::{
    Invocation, LoadFeed, Measured, Measurement, Opening, Period, Preflight, Run, Workload,
    job::Job,
    output::{live_progress::LiveView, run_exporters::IntervalSender},
    preview::DryRun,
    run_id,
    setup::Setup,
    target::{RunTarget, TargetChoice},
};

use super::{
    check_probes::Probes,
    concurrent_loads::ConcurrentLoads,
    default_account,
    kind_discovery::{self, UnknownKind},
    phases::{LoadSettings, PhaseListener, PreparedPhase},
    preflight,
    prepare_phases::prepare_phases,
    preview, required_grants,
};

/// The number of runners that a preview assumes, because this process sends the whole load.
const SINGLE_RUNNER: u32 = 1;
/// A server may close connections that have been idle for this long, so they are reopened before the start.
const MAX_IDLE_TIME: Duration = Duration::from_secs(45);

pub struct Load<'a> {
    pub phases: Vec<PreparedPhase>,
    pub role: Role<'a>,
}

/// Whether this process sends the whole load or a part of it.
pub enum Role<'a> {
    /// The process is responsible for the whole run.
    Standalone(Preparation),
    /// The group's launcher checks the load, evaluates the results of all runners, and cleans up.
    Runner(GroupMember<'a>),
}

/// The requests between the set-up and the load. Runners send none, because all of them would send the same.
pub enum Preparation {
    /// Warns about the requests that would fail.
    Preflight,
    /// Adapts the profile of `check` to the operations that the cluster allows.
    Check(Probes),
}

/// The settings of a run that is a member of a runner group.
pub struct GroupMember<'a> {
    /// Additional facts for the report.
    pub environment: Vec<(String, String)>,
    /// Called once all connections are open. Waits for the other runners, and returns the common start time.
    pub ready: &'a mut dyn FnMut() -> Result<SystemTime, ExitError>,
    /// Waits until the loads of the other runners have ended, for at most the given time.
    pub wait_for_others: &'a dyn Fn(Duration),
    /// Passes the intervals on to the launcher.
    pub listener: Option<&'a mut dyn PhaseListener>,
}

/// Builds the job for a profile: applies defaults, loads plugins and validates their configurations. The caller adds
/// the settings that a profile does not have: outputs, labels, server metrics and Prometheus.
pub fn job_from_profile(
    invocation: &Invocation,
    profile: &Profile,
    mut config: EngineConfig,
    seed: Option<u64>,
    target: TargetChoice,
    plugins: &mut Plugins,
    live: &LiveView,
) -> Result<(Job, Vec<PreparedPhase>), ExitError> {
    let mut profile = profile.clone();
    profile.scope.run.get_or_insert_with(run_id::generate);
    let profile = &profile;
    let setup = Setup::from_profile(profile, plugins.loader())?;
    let resolved = profile.resolve().or_exit(Exit::Usage)?;
    live.warn_all(&resolved.warnings);
    let phases = prepare_phases(profile, &resolved, plugins)?;
    resolved.configure(&mut config);
    let mut access = Access::for_user_profile(profile.common.grants.clone())
        .with_run_namespace(profile.created_namespace());
    access.targets_simulator = matches!(target, TargetChoice::Sim(_));
    let job = Job {
        description: profile.description.clone(),
        setup,
        deletes_load_objects: profile.cleanup == Some(true),
        thresholds: profile.common.thresholds.clone(),
        ..Job::new(invocation.clone(), target, access, config, seed)
    };
    Ok((job, phases))
}

impl Load<'_> {
    fn is_standalone(&self) -> bool {
        matches!(self.role, Role::Standalone(_))
    }
}

impl Preflight for Load<'_> {
    fn dry_run(self, job: Job, _: &LiveView) -> Result<DryRun, ExitError> {
        let mut plan = preview::plan(job, &self.phases, SINGLE_RUNNER, "plan:")?;
        if matches!(self.role, Role::Standalone(Preparation::Check(_)))
            && !plan.intents.has_failed()
        {
            // Every name that the check writes contains the run's ID, so a sample stands for all requests.
            plan.intents.clear_caveats();
        }
        Ok(plan.into())
    }

    fn check(&mut self, job: &mut Job, target: &RunTarget) -> Result<(), ExitError> {
        let defined = job.setup.defined_kinds();
        kind_discovery::connect(&self.phases, &target.server, defined, UnknownKind::Reject)?;
        if !self.is_standalone() {
            return Ok(());
        }
        if kind_discovery::is_used(&self.phases) && !job.access.targets_simulator {
            // The grants of these generators could not be checked while their paths were guesses.
            required_grants::check_grants(&self.phases, &job.access)?;
        }
        let generators: Vec<_> = self
            .phases
            .iter_mut()
            .flat_map(|phase| &mut phase.generators)
            .collect();
        let may_create = job.setup.namespace().is_some()
            || generators
                .iter()
                .any(|generator| generator.object_hints.may_create);
        if may_create && !target.in_process_server() {
            let id = job.assign_run_id(target)?;
            for generator in generators {
                generator.set_run_id(&id);
            }
        }
        Ok(())
    }

    fn writes(&self, job: &Job, _: &RunTarget, _: &LiveView) -> Result<Intents, ExitError> {
        Ok(preview::writes(
            &self.phases,
            SINGLE_RUNNER,
            &job.access.policy.grants,
        ))
    }
}

impl<'a> Workload for Load<'a> {
    type Measurement = LoadMeasurement<'a>;

    fn open(self, run: &Run, _: &LiveView) -> Result<Self::Measurement, ExitError> {
        let job = &run.job;
        let gate = Gate::new(job.access.clone()).with_ledger(&run.ledger);
        gate.load_objects().is_deletion_requested = job.deletes_load_objects
            && !job.cleanup.keep
            && !run.has_own_simulator()
            && self.phases.iter().any(PreparedPhase::may_create);
        Ok(LoadMeasurement {
            load: self,
            gate: Arc::new(gate),
            connected: ConcurrentLoads::default(),
            measured: Vec::new(),
            preflight_warnings: Vec::new(),
        })
    }
}

pub struct LoadMeasurement<'a> {
    load: Load<'a>,
    gate: Arc<Gate>,
    connected: ConcurrentLoads,
    measured: Vec<MeasuredPhase>,
    preflight_warnings: Vec<String>,
}

impl LoadMeasurement<'_> {
    fn connect(&mut self, run: &Run) -> Result<(), ExitError> {
        let settings = LoadSettings::from_run(run);
        self.connected =
            ConcurrentLoads::connect(&settings, &self.load.phases, &self.gate, &run.job.stop)?;
        Ok(())
    }

    fn warm_up(&mut self, run: &Run, live: &LiveView) -> Opening {
        let warm_ups = self.load.phases.iter().filter_map(|phase| phase.warm_up);
        let Some(length) = warm_ups.max() else {
            return Opening::Now;
        };
        live.print_message(&format!("warming up for {} s", length.as_secs_f64()));
        self.connected.warm_up(&run.job.stop);
        Opening::AfterPreparation
    }

    /// Makes the load of a runner start together with those of the other runners.
    fn wait_for_group(&mut self, run: &mut Run) -> Result<(), ExitError> {
        let Role::Runner(member) = &mut self.load.role else {
            return Ok(());
        };
        let idle_since = Instant::now();
        run.start = (member.ready)()?;
        if idle_since.elapsed() > MAX_IDLE_TIME {
            self.connect(run)?;
        }
        self.connected
            .runners()
            .for_each(|runner| runner.set_start(run.start));
        Ok(())
    }
}

impl Measurement for LoadMeasurement<'_> {
    fn apply_setup(&mut self, run: &Run, live: &LiveView) -> Result<(), ExitError> {
        if let Err(error) = run.apply_setup(live.step_progress(), live) {
            let Role::Standalone(Preparation::Check(probes)) = &mut self.load.role else {
                return Err(error);
            };
            probes.tolerate_setup_error(error, run)?;
        }
        default_account::wait_in_run(run, &self.load.phases)
    }

    fn prepare(&mut self, run: &Run, live: &LiveView) -> Result<(), ExitError> {
        self.gate.load_objects().containers = run.job.containers.clone();
        match &mut self.load.role {
            Role::Standalone(Preparation::Preflight) => {
                let check =
                    || preflight::check(&self.load.phases, &run.target, &run.job.stop, live);
                self.preflight_warnings = run.target.without_scripted_responses(check)?;
            }
            Role::Standalone(Preparation::Check(probes)) => {
                for phase in &mut self.load.phases {
                    probes.send(phase, run, live)?;
                }
            }
            Role::Runner(_) => {}
        }
        if let Some(granted) = &run.granted {
            live.print_message(&format!("granted to plugins: {granted}"));
        }
        self.connect(run)
    }

    fn measure(&mut self, run: &mut Run, live: &mut LiveView) -> Result<(), ExitError> {
        run.job.input_warnings.extend(&self.preflight_warnings);
        let runtime = BlockingRuntime::new().or_exit(Exit::Failure)?;
        let opening = self.warm_up(run, live);
        self.wait_for_group(run)?;
        let is_standalone = self.load.is_standalone();
        let launcher = match &mut self.load.role {
            Role::Standalone(_) => None,
            Role::Runner(member) => member.listener.take(),
        };
        // The class of a series is the labels under which the API server reports its requests.
        let needs_classes = run.period.is_monitored()
            || !is_standalone
            || !run.job.thresholds_and_measured().is_empty();
        if needs_classes {
            self.connected
                .runners()
                .for_each(|runner| runner.set_classes(&run.classes));
        }
        runtime.block_on(run.period.open(opening));
        let stop = &run.job.stop;
        // The launcher expects a report from each runner that has agreed to start. An abort has a result to report.
        if stop.is_stopped() && is_standalone && !run.thresholds.has_aborted() {
            let error = anyhow!("interrupted before the load started; nothing was measured");
            return Err(Exit::Interrupted.with_error(error));
        }
        let mut listener = ProgressListener {
            live,
            launcher,
            intervals: run.exporters.interval_sender(),
            period: &run.period,
            thresholds: run.thresholds.feed(stop),
        };
        let _timer = run.timeout.start(stop);
        self.measured = self.connected.run(stop, &mut listener);
        Ok(())
    }

    fn report(&mut self, run: &mut Run, _: &LiveView) -> Result<Option<Measured>, ExitError> {
        let mut generators = self.load.phases.iter().flat_map(|phase| &phase.generators);
        let environment = match &self.load.role {
            Role::Standalone(_) => Vec::new(),
            Role::Runner(member) => member.environment.clone(),
        };
        let facts = run.facts(generators.clone().map(|entry| &*entry.plugin), environment);
        let phases = std::mem::take(&mut self.measured);
        let mut report = report_builder::build(&facts, &phases, ExtraResults::default());
        let missing_grants = self.gate.missing_grants();
        report
            .findings
            .extend(required_grants::simulator_access_finding(&missing_grants));
        run.add_threshold_data(&mut report, &phases);
        if let Role::Standalone(Preparation::Check(probes)) = &self.load.role {
            probes.add_to(&mut report, run);
        }
        if !self.load.is_standalone()
            && let Some(entry) = generators.next()
        {
            run.report_runner_objects(&self.gate.load_objects(), entry.scope.run(), &mut report);
        }
        Ok(Some(Measured {
            has_all_requests: self.load.is_standalone(),
            missing_grants,
            ..report.into()
        }))
    }

    fn load_objects(&self, _: &Run) -> LoadObjects {
        match self.load.role {
            Role::Standalone(_) => self.gate.load_objects().clone(),
            Role::Runner(_) => LoadObjects::default(),
        }
    }

    fn wait_for_other_updates(&self, run: &Run) {
        if let Role::Runner(member) = &self.load.role
            && !run.ledger.upserts().is_empty()
        {
            (member.wait_for_others)(run.job.cleanup.timeout);
        }
    }
}

struct ProgressListener<'a, 'member> {
    launcher: Option<&'member mut dyn PhaseListener>,
    live: &'a mut LiveView,
    intervals: IntervalSender,
    period: &'a Period,
    thresholds: LoadFeed,
}

impl PhaseListener for ProgressListener<'_, '_> {
    fn on_start(&mut self, phase: &PhaseConfig) {
        if let Some(launcher) = &mut self.launcher {
            launcher.on_start(phase);
        }
        self.live.start_phase(phase);
        self.thresholds.start_phase(&phase.name);
    }

    fn on_interval(&mut self, phase: &PhaseConfig, interval: Interval) {
        self.live.show_interval(phase, &interval);
        for point in self.period.take_server_intervals() {
            self.live.show_server_metrics(&point);
        }
        self.intervals.send(&interval);
        if self.thresholds.observe(&interval) {
            self.live
                .print_message("a threshold failed: aborting the run");
        }
        if let Some(launcher) = &mut self.launcher {
            launcher.on_interval(phase, interval);
        }
    }

    fn on_warning(&mut self, text: &str, _: &WarningPrinter) {
        self.live.warn(text);
    }

    fn on_end(&mut self, phase: &MeasuredPhase) {
        if let Some(launcher) = &mut self.launcher {
            launcher.on_end(phase);
        }
        self.thresholds.end_phase(&phase.report.name);
        self.live.end_phase(&phase.report.name);
    }
}
