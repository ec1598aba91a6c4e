//! Runs a load test: opens the connections, then runs the loads.

use std::{
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    time::{Duration, Instant, SystemTime},
};

use kperf_cluster::access::{authorization_gate::Gate, load_objects::LoadObjects};
use kperf_engine::{StopSignal, config::PhaseConfig, phase_result::Interval};
use kperf_report as report;
use kperf_results::{
    names::code,
    overall_result::ConclusionInputs,
    report_builder::{self, ExtraResults, MeasuredPhase, RunMetadata},
};

use super::{AppliedSetup, FinishedRun, LiveThresholds, LoadFeed, Run};
use crate::{
    monitoring::server_metrics::{
        self, ClientRequests, Observer, ServerResults, request_labels::SeriesClasses,
    },
    output::{live_progress::LiveView, run_exporters::IntervalSender},
    process::exit_code::{Exit, ExitError},
    run::{
        job::Job,
        signals,
        target::{self, RunTarget, TargetChoice},
    },
    workload::load::{
        concurrent_loads::ConcurrentLoads,
        dry_run_preview::countdown,
        kind_discovery::{self, UnknownKind},
        phases::{PhaseListener, PreparedPhase},
        preflight, required_grants,
    },
};

/// Returns an error only if nothing was measured.
pub fn run_load(job: Job, phases: &[PreparedPhase], live: LiveView) -> Result<Exit, ExitError> {
    let stop = signals::new_stop();
    run_load_with(job, phases, live, &stop, Role::Standalone).map(|finished| finished.exit)
}

/// A server may close connections that have been idle for this long, so they are reopened before the start.
const MAX_IDLE_TIME: Duration = Duration::from_secs(45);

/// Grace period for in-flight requests after the load has timed out.
const TIMEOUT_GRACE: Duration = Duration::from_secs(5);

/// The settings of a run that is a member of a runner group.
pub struct GroupMember<'a> {
    /// The unique ID of the run.
    pub run_id: String,
    /// Additional facts for the report.
    pub environment: Vec<(String, String)>,
    /// Called once all connections are open. Waits for the other runners, and returns the common start time.
    pub ready: &'a mut dyn FnMut() -> Result<SystemTime, ExitError>,
    /// Passes the intervals on to the launcher, together with `classes`.
    pub listener: Option<&'a mut dyn PhaseListener>,
    pub classes: Arc<SeriesClasses>,
}

/// Whether this process sends the whole load or a part of it.
pub enum Role<'a> {
    /// The process is responsible for the whole run.
    Standalone,
    /// The group's launcher checks the grants, asks for confirmation and evaluates the results of all runners.
    Runner(GroupMember<'a>),
}

impl Role<'_> {
    fn is_standalone(&self) -> bool {
        matches!(self, Self::Standalone)
    }
}

/// Like [`run_load`], with a given `stop` and `role`.
pub fn run_load_with(
    mut job: Job,
    phases: &[PreparedPhase],
    mut live: LiveView,
    stop: &StopSignal,
    mut role: Role<'_>,
) -> Result<FinishedRun, ExitError> {
    let (run_id, environment) = match &role {
        Role::Standalone => (None, Vec::new()),
        Role::Runner(member) => (Some(member.run_id.clone()), member.environment.clone()),
    };
    let setup = signals::SetupGuard::start();
    let mut phases = phases.to_vec();
    let target = resolve_target(&mut job, &mut phases, &role, stop)?;
    let phases = &phases[..];
    let gate = build_gate(&job);
    let mut run = Run::start(job, target, run_id, &live)?;
    let applied = AppliedSetup::apply(
        &run.job.setup,
        &gate,
        &run.target,
        run.job.cleanup,
        stop,
        &live,
    )?;
    // Skip the preflight in runner groups: every runner would repeat the same requests.
    if role.is_standalone() {
        let check = || preflight::check(phases, &run.target, stop, &live);
        run.target.without_scripted_responses(check)?;
    }
    if let Some(granted) = &run.granted {
        live.print_message(&format!("granted to plugins: {granted}"));
    }
    let target = &run.target;
    // The first scrape runs concurrently with connecting, and completes before the first phase.
    let mut observer = Observer::start(
        &target.server,
        target.in_process_server(),
        run.job.server,
        &run.job.thresholds,
    );
    let mut loads = ConcurrentLoads::connect(&run.load_settings(), phases, &gate, stop)?;
    if let Some(observer) = &mut observer {
        observer.wait_until_ready();
    }
    drop(setup);
    if let Some(warm_up) = phases.iter().filter_map(|phase| phase.warm_up).max() {
        live.print_message(&format!("warming up for {} s", warm_up.as_secs_f64()));
        loads.warm_up(stop);
        if let Some(observer) = &observer {
            observer.exclude_earlier_requests();
        }
    }
    if let Role::Runner(member) = &mut role {
        let connected = Instant::now();
        run.start = (member.ready)()?;
        if connected.elapsed() > MAX_IDLE_TIME {
            loads = ConcurrentLoads::connect(&run.load_settings(), phases, &gate, stop)?;
        }
        loads
            .runners()
            .for_each(|runner| runner.set_start(run.start));
    }
    let (classes, launcher, live_specs) = match &mut role {
        Role::Standalone => (Arc::default(), None, &run.job.thresholds[..]),
        Role::Runner(member) => (Arc::clone(&member.classes), member.listener.take(), &[][..]),
    };
    let thresholds = LiveThresholds::new(
        live_specs,
        run.job.load.interval,
        Arc::clone(&classes),
        stop,
    );
    if observer.is_some()
        || run.observation.is_some()
        || launcher.is_some()
        || !run.job.thresholds_and_measured().is_empty()
    {
        loads
            .runners()
            .for_each(|runner| runner.set_classes(&classes));
    }
    if let Some(observation) = &run.observation {
        observation
            .observer
            .runtime()
            .block_on(observation.begin(&thresholds, None));
    }
    let mut listener = ProgressListener {
        live: &mut live,
        launcher,
        intervals: run.exporters.interval_sender(),
        observer: observer.as_ref(),
        thresholds: thresholds.feed(stop),
    };
    let start = SystemTime::now();
    let (measured_phases, timed_out_after) =
        run_with_timeout(run.job.timeout, stop, || loads.run(stop, &mut listener));
    drop(listener);
    run.end_observation();
    let end = SystemTime::now();
    // A timeout or an abort applies only to the load. The final scrape and the Prometheus queries run in full.
    let fresh_stop = StopSignal::new();
    let stop = if timed_out_after.is_some() || thresholds.has_aborted() {
        signals::install(&fresh_stop);
        &fresh_stop
    } else {
        stop
    };
    let observations = observer.map(|observer| observer.finish(stop));
    let mut server = observations
        .as_ref()
        .map_or_else(Default::default, |observations| {
            let mut sent = ClientRequests::default();
            sent.add_phases(&measured_phases, &classes);
            server_metrics::results(observations, &sent)
        });
    // The launcher of a runner group breaks down the latency of all runners together.
    if role.is_standalone() {
        let phases = measured_phases.iter().map(|phase| &phase.report);
        server.add_latency_breakdown(observations.as_ref(), phases, &classes);
    }

    let plugins = phases.iter().flat_map(|spec| &spec.generators);
    let facts = run.facts(plugins.map(|entry| &*entry.plugin), environment);
    let access_finding = required_grants::simulator_access_finding(&gate.missing_grants());
    let mut report = build_report(
        &facts,
        &measured_phases,
        server,
        access_finding,
        timed_out_after,
    );
    thresholds.add_distributions(
        &mut report,
        &measured_phases,
        &run.job.thresholds_and_measured(),
    );
    thresholds.add_results(&mut report);
    run.add_observation(&mut report, &classes);
    // A runner only measures for the thresholds of its group.
    run.job.thresholds.retain(|_| role.is_standalone());
    let cleanup = applied.finish(&run, &mut report, &live);
    let objects = gate.load_objects().clone();
    if role.is_standalone() {
        run.report_load_objects(&objects, &cleanup, &mut report);
    } else if let Some(entry) = phases.iter().flat_map(|phase| &phase.generators).next() {
        run.report_runner_objects(&objects, entry.scope.run(), &mut report);
    }
    let inputs = ConclusionInputs {
        has_leftovers: cleanup.has_leftovers,
        ..ConclusionInputs::default()
    };
    Ok(FinishedRun {
        missing_grants: gate.missing_grants(),
        ..run.finish(report, (start, end), &inputs, stop, &live)
    })
}

/// Resolves the target, checks the load's grants and kinds, and shows the countdown if it is required. Changes nothing in
/// the cluster.
fn resolve_target(
    job: &mut Job,
    phases: &mut [PreparedPhase],
    role: &Role<'_>,
    stop: &StopSignal,
) -> Result<RunTarget, ExitError> {
    job.access.targets_simulator |= matches!(job.target, TargetChoice::Sim(_));
    check_grants(job, phases, role)?;
    let target = target::resolve(&job.target)?;
    let defined = job.setup.defined_kinds();
    kind_discovery::connect(phases, &target.server, defined, UnknownKind::Reject)?;
    if kind_discovery::is_used(phases) {
        // The grants of these generators could not be checked while their paths were guesses.
        check_grants(job, phases, role)?;
    }
    let generators: Vec<_> = phases
        .iter_mut()
        .flat_map(|phase| &mut phase.generators)
        .collect();
    let may_create = job.setup.namespace().is_some()
        || generators
            .iter()
            .any(|generator| generator.object_hints.may_create);
    if may_create && role.is_standalone() && !target.in_process_server() {
        let id = job.assign_run_id(&target)?;
        for generator in generators {
            generator.set_run_id(&id);
        }
    }
    if role.is_standalone() && countdown::is_required(&job.target) {
        job.setup.print_plan();
        countdown::confirm_load(&target, phases, stop)?;
    }
    Ok(target)
}

fn check_grants(job: &Job, phases: &[PreparedPhase], role: &Role<'_>) -> Result<(), ExitError> {
    // The grants of a runner group are checked before its runners start.
    if !role.is_standalone() || job.access.targets_simulator {
        return Ok(());
    }
    required_grants::check_grants(phases, &job.access)
}

fn build_gate(job: &Job) -> Arc<Gate> {
    let gate = Gate::new(job.access.clone());
    *gate.load_objects() = LoadObjects {
        is_deletion_requested: job.deletes_load_objects
            && !job.cleanup.keep
            && !job.access.targets_simulator,
        containers: job.containers.clone(),
        ..LoadObjects::default()
    };
    Arc::new(gate)
}

fn build_report(
    facts: &RunMetadata,
    phases: &[MeasuredPhase],
    server: ServerResults,
    access_finding: Option<report::Finding>,
    timed_out_after: Option<Duration>,
) -> report::Report {
    let results = ExtraResults {
        metrics: server.metrics,
        ..ExtraResults::default()
    };
    let mut report = report_builder::build(facts, phases, results);
    report.environment.extend(server.environment);
    // The client's findings come first: if all requests were rejected, that also explains a rejected metrics scrape.
    report.findings.extend(server.findings);
    report.findings.extend(access_finding);
    // The load may have completed just as the timeout expired.
    let timed_out_after = timed_out_after.filter(|_| !report.is_completed());
    report.findings.extend(timed_out_after.map(timeout_finding));
    report
}

pub fn timeout_finding(timeout: Duration) -> report::Finding {
    report::Finding::error(
        code::RUN_TIMEOUT,
        format!(
            "the load timed out after {:.0} s (--timeout)",
            timeout.as_secs_f64()
        ),
    )
}

/// Stops a load that takes longer than `timeout`, as a signal would. In-flight requests get [`TIMEOUT_GRACE`] to
/// complete. Returns the timeout if it expired.
fn run_with_timeout<T>(
    timeout: Option<Duration>,
    stop: &StopSignal,
    load: impl FnOnce() -> T,
) -> (T, Option<Duration>) {
    let Some(timeout) = timeout else {
        return (load(), None);
    };
    std::thread::scope(|scope| {
        let (running, ended) = mpsc::channel::<()>();
        let watchdog = scope.spawn(move || {
            let has_expired = ended.recv_timeout(timeout) == Err(RecvTimeoutError::Timeout);
            if has_expired {
                stop.stop();
                if ended.recv_timeout(TIMEOUT_GRACE) == Err(RecvTimeoutError::Timeout) {
                    stop.abort();
                }
            }
            has_expired
        });
        let measured = load();
        drop(running);
        let has_expired = watchdog.join().unwrap_or(false);
        (measured, has_expired.then_some(timeout))
    })
}

struct ProgressListener<'a, 'member> {
    launcher: Option<&'member mut dyn PhaseListener>,
    live: &'a mut LiveView,
    intervals: IntervalSender,
    observer: Option<&'a Observer>,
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
        for point in self
            .observer
            .iter()
            .flat_map(|observer| observer.take_intervals())
        {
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

    fn on_warning(&mut self, text: &str) {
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
