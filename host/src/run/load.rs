//! Runs a load test: opens the connections, then runs the phases sequentially.

use std::{
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    time::{Duration, Instant, SystemTime},
};

use kperf_cluster::access::gate::Gate;
use kperf_load::{Stop, plan::PhasePlan, result::Interval};
use kperf_report as report;
use kperf_results::{
    answer::{Circumstances, TIMED_OUT},
    measured::{self, MeasuredPhase, Results, RunFacts},
};

use super::Run;
use crate::{
    load::{
        access, first_look,
        phases::{PhaseListener, PhaseRunner, PhaseSpec},
        preview::countdown,
        target::{self, TargetChoice},
    },
    output::{export::Feed, live::Live},
    process::exit::{Exit, Failed},
    run::{job::Job, signals},
    servers::{self, Observer, Sent, ServerResults, classify::Classes},
};

/// Returns an error only if nothing was measured.
pub fn run_load(job: Job, specs: &[PhaseSpec], live: Live) -> Result<Exit, Failed> {
    let stop = signals::stop();
    run_load_with(job, specs, live, &stop, None)
}

/// A server may close connections that have been idle for this long, so they are reopened before the start.
const STALE: Duration = Duration::from_secs(45);

/// Grace period for in-flight requests after the load has timed out.
const GRACE: Duration = Duration::from_secs(5);

/// The settings of a run that is a member of a runner group.
pub struct GroupMember<'a> {
    /// The unique ID of the run.
    pub run_id: String,
    /// Additional facts for the report.
    pub environment: Vec<(String, String)>,
    /// Called once all connections are open. Waits for the other runners, and returns the common start time.
    pub ready: &'a mut dyn FnMut() -> Result<SystemTime, Failed>,
}

/// Like [`run_load`], with a given `stop` and optional membership in a runner group.
pub fn run_load_with(
    job: Job,
    specs: &[PhaseSpec],
    mut live: Live,
    stop: &Stop,
    member: Option<GroupMember<'_>>,
) -> Result<Exit, Failed> {
    let (mut ready, mut environment, mut run_id) = (None, Vec::new(), None);
    if let Some(member) = member {
        ready = Some(member.ready);
        environment = member.environment;
        run_id = Some(member.run_id);
    }
    let setup = signals::Setup::start();
    let gate = gate(&job, specs, ready.is_some())?;
    let target = target::resolve(&job.target)?;
    if ready.is_none() && countdown::is_required(&job.target) {
        countdown::confirm_load(&target, specs, stop)?;
    }
    let mut run = Run::begin(job, target, run_id, &live)?;
    // Skip the preflight in runner groups: every runner would repeat the same requests.
    if ready.is_none() {
        first_look::check(specs, &run.target, stop, &live)?;
    }
    if let Some(granted) = &run.granted {
        live.say(&format!("granted to plugins: {granted}"));
    }
    let target = &run.target;
    // The first scrape runs concurrently with connecting, and completes before the first phase.
    let mut observer = Observer::begin(&target.server, target.in_process_server(), run.job.server);
    let mut load = connect(&run, specs, &gate, stop)?;
    if let Some(observer) = &mut observer {
        observer.ready();
    }
    drop(setup);
    if let Some(warm_up) = specs.first().and_then(|spec| spec.warm_up) {
        live.say(&format!("warming up for {} s", warm_up.as_secs()));
        load.warm_up(specs, stop);
    }
    let connected = Instant::now();
    let agreed = ready.as_mut().map(|ready| ready()).transpose()?;
    if agreed.is_some() && connected.elapsed() > STALE {
        load = connect(&run, specs, &gate, stop)?;
    }
    let classes = Arc::new(Classes::default());
    if observer.is_some() {
        load = load.classified(Arc::clone(&classes));
    }
    let mut load = load.starting_at(agreed);
    let mut listener = Progress {
        live: &mut live,
        feed: run.exports.feed(),
        observer: observer.as_ref(),
    };
    let begin = SystemTime::now();
    let (phases, timed_out_after) = within(run.job.timeout, stop, || {
        load.run(specs, stop, &mut listener)
    });
    let end = SystemTime::now();
    // The timeout applies only to the load. The final scrape and the Prometheus queries run in full, as after any other
    // load.
    let unhurried = Stop::new();
    let stop = if timed_out_after.is_some() {
        signals::install(&unhurried);
        &unhurried
    } else {
        stop
    };
    let server = observer.map_or_else(Default::default, |observer| {
        let mut sent = Sent::default();
        sent.add_phases(&phases, &classes);
        servers::results(&observer.finish(stop), &sent)
    });

    run.start = agreed.unwrap_or(run.start);
    let plugins = specs.iter().flat_map(|spec| &spec.entries);
    let facts = run.facts(plugins.map(|entry| &*entry.plugin), environment);
    let needed = access::needed_elsewhere(&gate.noted());
    let report = build_report(&facts, &phases, server, needed, timed_out_after);
    let finished = run.finish(report, (begin, end), &Circumstances::default(), stop, &live);
    Ok(finished.exit)
}

fn gate(job: &Job, specs: &[PhaseSpec], is_member: bool) -> Result<Arc<Gate>, Failed> {
    let mut access = job.access.clone();
    access.is_harmless |= matches!(job.target, TargetChoice::Sim(_));
    // The grants of a runner group are checked before its runners start.
    if !is_member && !access.is_harmless {
        access::check(specs, &access)?;
    }
    Ok(Arc::new(Gate::new(access)))
}

fn connect(
    run: &Run,
    specs: &[PhaseSpec],
    gate: &Arc<Gate>,
    stop: &Stop,
) -> Result<PhaseRunner, Failed> {
    PhaseRunner::connect(
        &run.target.server,
        &run.target.description,
        run.target.in_process_server(),
        specs,
        run.job.load.clone(),
        &run.id,
        run.seed,
        Arc::clone(gate),
        stop,
    )
}

fn build_report(
    facts: &RunFacts,
    phases: &[MeasuredPhase],
    server: ServerResults,
    needed: Option<report::Finding>,
    timed_out_after: Option<Duration>,
) -> report::Report {
    let results = Results {
        metrics: server.metrics,
        ..Results::default()
    };
    let mut report = measured::report(facts, phases, results);
    // The client's findings come first: if all requests were rejected, that also explains a rejected metrics scrape.
    report.findings.extend(server.findings);
    report.findings.extend(needed);
    // The load may have completed just as the timeout expired.
    let timed_out_after = timed_out_after.filter(|_| !report.is_completed());
    report.findings.extend(timed_out_after.map(timed_out));
    report
}

fn timed_out(timeout: Duration) -> report::Finding {
    report::Finding::error(
        TIMED_OUT,
        format!(
            "the load timed out after {:.0} s (--timeout)",
            timeout.as_secs_f64()
        ),
    )
}

/// Stops a load that takes longer than `timeout`, as a signal would. In-flight requests get [`TIMEOUT_GRACE`] to
/// complete. Returns the timeout if it expired.
fn within<T>(
    timeout: Option<Duration>,
    stop: &Stop,
    load: impl FnOnce() -> T,
) -> (T, Option<Duration>) {
    let Some(timeout) = timeout else {
        return (load(), None);
    };
    std::thread::scope(|scope| {
        let (running, ended) = mpsc::channel::<()>();
        let watch = scope.spawn(move || {
            let is_late = ended.recv_timeout(timeout) == Err(RecvTimeoutError::Timeout);
            if is_late {
                stop.stop();
                if ended.recv_timeout(GRACE) == Err(RecvTimeoutError::Timeout) {
                    stop.abort();
                }
            }
            is_late
        });
        let measured = load();
        drop(running);
        let is_late = watch.join().unwrap_or(false);
        (measured, is_late.then_some(timeout))
    })
}

struct Progress<'a> {
    live: &'a mut Live,
    feed: Feed,
    observer: Option<&'a Observer>,
}

impl PhaseListener for Progress<'_> {
    fn begin(&mut self, plan: &PhasePlan) {
        self.live.begin(plan);
    }

    fn interval(&mut self, plan: &PhasePlan, interval: Interval) {
        self.live.interval(plan, &interval);
        for point in self.observer.iter().flat_map(|observer| observer.news()) {
            self.live.server(&point);
        }
        self.feed.interval(&interval);
    }

    fn end(&mut self) {
        self.live.end();
    }
}
