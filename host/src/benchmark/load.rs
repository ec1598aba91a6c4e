//! `kperf:benchmark/load`: background loads that run while the benchmark continues. A load is sent either by a thread
//! of this process or by a runner group.

mod groups;
mod handle;
mod limits;

use std::{
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
    thread::JoinHandle,
    time::Instant,
};

use kperf_cluster::Session;
use kperf_load::{
    Stop,
    histogram::TimeHistogram,
    plan::{EngineConfig, Pace, PhasePlan, Target},
    result::{Interval, counter},
};
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{LoadHandle, LoadHost, LoadOutcome, Second},
    failure,
};
use parking_lot::Mutex;
use tokio::sync::oneshot;

use self::{
    groups::Removed,
    handle::{Running, outcome},
    limits::{LoadLimits, Senders},
};
use super::{
    host::{Host, interrupted},
    reported::{LoadUse, Reported},
};
use crate::{
    input::profile::{self, PluginRef, Profile, Resolved},
    load::{
        phases::{PhaseListener, PhaseRunner, PhaseSpec},
        specs::specs,
    },
    output::{export::Feed, live::Live},
    plugins::Plugins,
    process::{exit::Exit, waiter::Waiter},
    run::Run,
};

/// Limited because the report stores every profile.
const MAX_PROFILE_BYTES: usize = 1 << 20;

pub(super) struct Loads {
    engine: Engine,
    plugins: Arc<Mutex<Plugins>>,
    limits: LoadLimits,
    /// The number of loads started so far.
    count: AtomicU32,
    threads: Mutex<Vec<(Stop, JoinHandle<()>)>>,
    groups: Mutex<Vec<(Stop, tokio::task::JoinHandle<Removed>)>>,
}

/// The engine settings for loads that this process sends.
#[derive(Clone)]
struct Engine {
    target: Target,
    /// Describes the origin of the target, for messages.
    description: String,
    in_process_server: bool,
    config: EngineConfig,
    seed: u64,
    feed: Feed,
}

/// A load that the plugin has requested.
struct Wanted {
    name: String,
    /// The profile as the plugin wrote it.
    text: String,
    /// Paths in the profile are relative to this directory.
    place: PathBuf,
    profile: Profile,
    resolved: Resolved,
    runners: u32,
}

#[async_trait]
impl LoadHost for Host {
    async fn validate(&self, name: String, profile: String, runners: u32) -> Result<(), Failure> {
        let wanted = self.wanted(name, profile, runners.max(1))?;
        let (specs, config) = self.loads.prepare(&wanted)?;
        let senders = self
            .benchmark
            .runners
            .as_ref()
            .map_or_else(|| Senders::in_process(&specs, &config), Senders::in_group);
        // Use fresh limits, so that running loads are not counted and this load reserves nothing.
        LoadLimits::default().take(&wanted.name, wanted.runners, senders)?;
        self.declare_load(wanted.name, specs);
        Ok(())
    }

    async fn load(
        &self,
        name: String,
        profile: String,
        runners: u32,
    ) -> Result<Box<dyn LoadHandle>, Failure> {
        self.may_change()?;
        let start = async {
            let wanted = self.wanted(name, profile, runners.max(1))?;
            match &self.benchmark.runners {
                Some(placement) => self.start_group(placement, wanted).await,
                None => self.start_thread(&wanted).await,
            }
        };
        self.unless_stopped(start).await
    }
}

impl Host {
    fn wanted(&self, name: String, text: String, runners: u32) -> Result<Wanted, Failure> {
        let files = &self.benchmark.files;
        let place = files.place_of_load();
        let (mut profile, resolved) = read(&name, &text, &place)?;
        profile.files = Some(files.clone());
        if profile.specs.iter().any(|spec| spec.user.is_some()) {
            let checked = self.session.gate().check_impersonation();
            checked.map_err(|refused| failure("denied", refused.to_string()))?;
        }
        for entry in profile.specs.iter().flat_map(|spec| &spec.entries) {
            match &entry.plugin {
                PluginRef::Path(path) => files.check_plugin(path)?,
                PluginRef::Reference(name) => files.check_reference(name)?,
                PluginRef::Bundled(name) => files.check_name(name)?,
            }
        }
        Ok(Wanted {
            name,
            text,
            place,
            profile,
            resolved,
            runners,
        })
    }

    /// Starts a load on a thread of this process. Returns once its first phase has started.
    async fn start_thread(&self, wanted: &Wanted) -> Result<Box<dyn LoadHandle>, Failure> {
        let loads = &self.loads;
        let (specs, config) = loads.prepare(wanted)?;
        let senders = Senders::in_process(&specs, &config);
        let taken = loads.limits.take(&wanted.name, wanted.runners, senders)?;
        self.reported
            .load(LoadUse::new(&wanted.text, wanted.runners));
        let stop = Stop::new();
        let (begun, has_begun) = oneshot::channel();
        let (done, outcome) = oneshot::channel();
        let load = OwnLoad {
            specs,
            engine: Engine {
                config,
                seed: loads.next_seed().1,
                ..loads.engine.clone()
            },
            stop: stop.clone(),
            session: Arc::clone(&self.session),
            reported: Arc::clone(&self.reported),
            epoch: self.epoch,
        };
        let thread = std::thread::Builder::new()
            .name("load".to_owned())
            .spawn(move || {
                // The receiver may have been dropped.
                done.send(load.run(begun)).ok();
                drop(taken);
            })
            .map_err(|error| {
                failure(
                    "failed",
                    format!("cannot spawn a thread for the load: {error}"),
                )
            })?;
        loads.threads.lock().push((stop.clone(), thread));
        Running::begun(stop, has_begun, outcome, &self.session, Stop::abort).await
    }

    /// Stops the loads that are still running, waits for them, and deletes their runners. Returns whether a runner
    /// group has unintended leftovers.
    pub(super) fn finish_loads(&self, waiter: &Waiter, live: &Live) -> bool {
        let threads = std::mem::take(&mut *self.loads.threads.lock());
        for (stop, _) in &threads {
            stop.abort();
        }
        for (_, thread) in threads {
            // If the thread panicked, the panic was already printed and its phase is lost.
            thread.join().ok();
        }
        let placement = self.benchmark.runners.as_ref();
        placement.is_some_and(|placement| waiter.wait(self.finish_groups(placement, live)))
    }
}

impl Loads {
    pub(super) fn new(run: &Run, plugins: Plugins) -> Self {
        Self {
            engine: Engine {
                target: run.target.server.clone(),
                description: run.target.description.clone(),
                in_process_server: run.target.in_process_server(),
                config: run.job.load.clone(),
                seed: run.seed,
                feed: run.exports.feed(),
            },
            plugins: Arc::new(Mutex::new(plugins)),
            limits: LoadLimits::default(),
            count: AtomicU32::new(0),
            threads: Mutex::default(),
            groups: Mutex::default(),
        }
    }

    /// Returns the index and seed of the run's next load. Each load has its own seed, so that it does not repeat the
    /// object names of another load.
    fn next_seed(&self) -> (u32, u64) {
        let number = self.count.fetch_add(1, Ordering::Relaxed);
        let seed = self.engine.seed.wrapping_add(number.into());
        (number, seed & ((1 << 53) - 1))
    }

    fn prepare(&self, wanted: &Wanted) -> Result<(Vec<PhaseSpec>, EngineConfig), Failure> {
        let Wanted { name, runners, .. } = wanted;
        let specs = specs(&wanted.profile, &wanted.resolved, &mut self.plugins.lock());
        let mut specs = specs.map_err(|failed| wrong(name, failed))?;
        let several = specs.len() > 1;
        for (number, spec) in specs.iter_mut().enumerate() {
            let written = wanted.profile.specs.get(number);
            let written = written.and_then(|written| written.name.as_deref());
            spec.plan.name = phase_name(name, written, number, several);
            multiply(&mut spec.plan, *runners);
        }
        let mut config = self.engine.config.clone();
        wanted.resolved.configure(&mut config);
        config.conns = config.conns.saturating_mul(*runners);
        Ok((specs, config))
    }
}

fn wrong(load: &str, why: impl std::fmt::Display) -> Failure {
    failure(
        "invalid",
        format!("load `{load}`: {}", why.to_string().trim_end()),
    )
}

/// Parses a load's profile as if it were a file in `base_path`.
fn read(name: &str, text: &str, place: &Path) -> Result<(Profile, Resolved), Failure> {
    if text.len() > MAX_PROFILE_BYTES {
        let mib = MAX_PROFILE_BYTES >> 20;
        return Err(wrong(
            name,
            format!("the profile exceeds the limit of {mib} MiB"),
        ));
    }
    let read = profile::parse(text, place, false).map_err(|error| wrong(name, error))?;
    let resolved = read.profile.resolve().map_err(|error| wrong(name, error))?;
    if !read.profile.thresholds.is_empty() {
        return Err(wrong(
            name,
            "thresholds apply to the whole run; set them in the benchmark's configuration",
        ));
    }
    if !read.profile.grants.is_empty() {
        return Err(wrong(
            name,
            "a plugin's profile cannot contain grants; only the user can grant access, with --grant",
        ));
    }
    Ok((read.profile, resolved))
}

fn phase_name(load: &str, spec: Option<&str>, number: usize, several: bool) -> String {
    match spec {
        Some(spec) => format!("{load} {spec}"),
        None if several => format!("{load}-{}", number + 1),
        None => load.to_owned(),
    }
}

/// Scales a phase so that this process alone sends the combined load of `runners` runners.
fn multiply(plan: &mut PhasePlan, runners: u32) {
    plan.pace = Pace::new(plan.pace.rate_per_sec() * f64::from(runners));
    plan.total = plan.total.map(|total| total.saturating_mul(runners.into()));
    plan.clients = plan.clients.saturating_mul(runners);
}

/// A load that this process sends.
struct OwnLoad {
    specs: Vec<PhaseSpec>,
    engine: Engine,
    stop: Stop,
    session: Arc<Session>,
    reported: Arc<Reported>,
    /// The start of the run.
    epoch: Instant,
}

impl OwnLoad {
    fn run(self, begun: oneshot::Sender<()>) -> Result<LoadOutcome, Failure> {
        let Self {
            specs,
            engine,
            stop,
            session,
            reported,
            epoch,
        } = self;
        let connected = PhaseRunner::connect(
            &engine.target,
            &engine.description,
            engine.in_process_server,
            &specs,
            engine.config,
            session.run().as_str(),
            engine.seed,
            Arc::clone(session.gate()),
            &stop,
        );
        let mut load = connected.map_err(|failed| match failed.exit {
            Exit::Interrupted => interrupted(),
            _ => failure("unreachable", failed.to_string()),
        })?;
        load.warm_up(&specs, &stop);
        let mut watcher = Intervals {
            feed: engine.feed,
            begun: Some(begun),
            phase: Arc::default(),
            epoch,
            reported: Arc::clone(&reported),
        };
        let phases = load.run(&specs, &stop, &mut watcher);
        let outcome = outcome(&phases);
        for phase in phases {
            reported.phase(phase);
        }
        Ok(outcome)
    }
}

struct Intervals {
    feed: Feed,
    begun: Option<oneshot::Sender<()>>,
    phase: Arc<str>,
    /// The start of the run.
    epoch: Instant,
    reported: Arc<Reported>,
}

impl PhaseListener for Intervals {
    fn begin(&mut self, plan: &PhasePlan) {
        self.phase = Arc::from(&*plan.name);
        if let Some(begun) = self.begun.take() {
            begun.send(()).ok();
        }
    }

    fn interval(&mut self, _: &PhasePlan, interval: Interval) {
        self.feed.interval(&interval);
        self.reported
            .second(&self.phase, second(&interval, self.epoch));
    }

    fn end(&mut self) {}
}

/// Converts an interval to the record that the plugin sees.
fn second(interval: &Interval, epoch: Instant) -> Second {
    let mut response_time = TimeHistogram::default();
    let (mut succeeded, mut failed) = (0, 0);
    for series in &interval.series {
        response_time.add(&series.response_time);
        succeeded += series.succeeded;
        failed += series.failed;
    }
    let since = interval.start.elapsed().unwrap_or_default();
    let begin = epoch.elapsed().saturating_sub(since);
    let sent = interval.counters.get(counter::SENT);
    Second {
        begin_ns: u64::try_from(begin.as_nanos()).unwrap_or(u64::MAX),
        sent: sent.copied().unwrap_or(0),
        succeeded,
        failed,
        response_p50_ns: response_time.quantile(0.5).unwrap_or(0),
        response_p99_ns: response_time.quantile(0.99).unwrap_or(0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_load_does_the_work_of_all_runners() {
        let mut plan = PhasePlan {
            name: "load".to_owned(),
            pace: Pace::new(2.5),
            total: Some(1000),
            duration: None,
            clients: 4,
            max_retries: 1,
        };
        multiply(&mut plan, 10);
        assert_eq!(plan.pace, Pace::new(25.0));
        assert_eq!((plan.total, plan.clients), (Some(10_000), 40));
        assert_eq!(plan.max_retries, 1);
    }
}
