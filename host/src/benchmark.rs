//! Runs a benchmark: target → plugin → cleanup → report → exporters → exit code.
//!
//! However the plugin ends (it returns, fails, traps, loops or is interrupted), its results are preserved, and the
//! objects that it created are deleted within a bounded time.
//!
//! Each interface that a benchmark imports is implemented by the submodule of the same name; `background_load`
//! implements `load`.

mod board;
mod clean_up;
mod cluster;
mod end;
mod host;
mod kperf;
mod load;
mod nodes;
mod preview;
mod prometheus;
mod reported;
mod retries;
mod run;
mod server_version;
mod servers;
mod tracking;
pub mod trial;

use std::{
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use kperf_cluster::server_metrics::Scraper;
use kperf_load::Stop;
use kperf_results::{
    answer::Circumstances,
    measured::{self, MeasuredPhase, Results, RunFacts},
};
use kperf_runtime::Plugin;
use serde_json::Value;

pub use self::{
    clean_up::say_clean,
    kperf::KperfResult,
    nodes::{PoolPlacement, eks},
};
use self::{host::Host, kperf::Cores, reported::RunInfo};
use crate::{
    load::access,
    output::{export, live::Live},
    plugins::{Plugins, files::Files},
    process::{
        exit::{Exit, Failed, OrExit as _},
        shutdown,
        waiter::Waiter,
    },
    run::{
        Finished, Run,
        job::Job,
        signals::{self, CleanUp},
    },
    runner_group::Placement,
    servers::{Observer, Sent},
};

/// The settings of a benchmark run, in addition to those of its [`Job`].
pub struct Benchmark {
    pub plugin: Arc<Plugin>,
    /// Already validated by [`Plugin::resolve_config`].
    pub config: Value,
    /// Files that the plugin may read.
    pub files: Files,
    /// Whether the plugin is built in. A built-in plugin creates only the pods that the user's configuration describes,
    /// so the host enforces no Pod Security level of its own.
    pub is_bundled: bool,
    /// Whether to skip the cleanup and keep the objects that the run created.
    pub keep: bool,
    /// Names of local programs that the plugin may run.
    pub programs: Vec<String>,
    pub dry_run: bool,
    /// Whether the dry run only validates, without printing a preview.
    pub validate_only: bool,
    pub cleanup_timeout: Duration,
    pub pools: PoolPlacement,
    /// Where runner groups run. `None` means that this process sends the loads.
    pub runners: Option<Placement>,
    /// Writes a result in kperf's format in addition to the other outputs.
    pub kperf: Option<KperfResult>,
}

impl Benchmark {
    /// Creates a benchmark that sends loads from this process and deletes every object that it creates.
    #[must_use]
    pub fn new(plugin: Arc<Plugin>, config: Value, files: Files, is_bundled: bool) -> Self {
        Self {
            plugin,
            config,
            files,
            is_bundled,
            keep: false,
            programs: Vec::new(),
            dry_run: false,
            validate_only: false,
            cleanup_timeout: Duration::from_secs(300),
            pools: PoolPlacement::default(),
            runners: None,
            kperf: None,
        }
    }
}

/// Runs the benchmark. Returns an error only if nothing was run.
pub fn run(
    mut job: Job,
    benchmark: Benchmark,
    plugins: Plugins,
    live: &Live,
) -> Result<Finished, Failed> {
    let stop = Stop::new();
    signals::install(&stop);
    let setup = signals::Setup::start();
    let (target, dry_run) = preview::prepare(&mut job, &benchmark, &stop, live)?;
    let epoch = Instant::now();
    let mut run = Run::begin(job, target, None, live)?;
    let waiter = Waiter::with_threads(2).or_exit(Exit::Failure)?;
    let _within = waiter.enter();
    let host = Host::begin(&run, benchmark, plugins, &waiter, (epoch, &stop), live)?;
    let host = Arc::new(host);
    let benchmark = &host.benchmark;
    say_begin(&run, benchmark, live);
    let observer = observe(&run, benchmark);
    let cores = CoresOfServers::find(&run, benchmark, &waiter);
    let cores_before = cores.now(&waiter);
    drop(setup);

    let end = waiter.wait(end::play(&host, &run, &stop));
    // An in-process simulator loses its objects when the process exits.
    let cleaning = (!run.target.in_process_server()).then(|| CleanUp::of(&run.id));
    let groups_left = host.finish_loads(&waiter, live);
    let measured = epoch.elapsed();
    // Scrape before the cleanup, whose requests are not part of the benchmark.
    let server = observer.map_or_else(Default::default, |observer| {
        crate::servers::results(&observer.finish(&stop), &Sent::default())
    });
    let window = (run.start, SystemTime::now());

    let ended = end.report(&host);
    let (phases, mut results, told) = host.reported.take(measured, ended);
    retries::report(&host.session.retries().by_class(), &mut results);
    results.metrics.extend(server.metrics);
    results.findings.extend(server.findings);
    let needed = access::needed_elsewhere(&host.session.gate().noted());
    results.findings.extend(needed);
    let mut facts = facts(&run, benchmark, &told);
    facts.environment.extend(host.server_version.clone());
    let mut whole = measured::report(&facts, &phases, results);
    if benchmark.kperf.as_ref().is_some_and(|it| !it.raw_data) {
        // Only the kperf result needs the raw exchanges, because it lists every error.
        whole.phases.iter_mut().for_each(|phase| phase.raw = None);
    }

    // The cleanup may take minutes, so save the results first.
    let mut is_kperf_written = true;
    if let Some(kperf) = &benchmark.kperf {
        let cores = (&cores_before, &cores.now(&waiter));
        if let Err(error) = write_kperf(&waiter, kperf, &facts, phases, &told, cores) {
            live.say(&format!("cannot write the kperf result: {error:#}"));
            live.say(&export::keep(&whole));
            is_kperf_written = false;
        }
    }
    if cleaning.is_some() && !benchmark.dry_run {
        run.checkpoint(&whole, "the cleanup");
    }
    let circumstances = Circumstances {
        is_left_behind: host.clean_up(&waiter, live) || groups_left,
        ..Circumstances::default()
    };
    drop(cleaning);
    whole.findings.splice(..0, host.reported.take_findings());

    // A failed dry run prints only the reason for the failure.
    run.job.summary_on_stderr |= benchmark.dry_run && !end.is_pass();
    // Finish after the cleanup, which gives Prometheus time to scrape the end of the run.
    let mut finished = run.finish(whole, window, &circumstances, &stop, live);
    if !is_kperf_written && finished.exit == Exit::Success {
        finished.exit = Exit::Output;
    }
    if end.is_bad_config() {
        finished.exit = Exit::Usage;
    }
    if let Some(dry_run) = dry_run.filter(|_| end.is_pass()) {
        dry_run.report(&host, &stop)?;
    }
    Ok(finished)
}

/// Returns whether the target is a simulator that was started for this run.
fn is_own_simulator(run: &Run, benchmark: &Benchmark) -> bool {
    let placement = benchmark.runners.as_ref();
    run.target.in_process_server() || placement.is_some_and(Placement::is_simulator)
}

fn say_begin(run: &Run, benchmark: &Benchmark, live: &Live) {
    live.say(&format!("run {}: {}", run.id, benchmark.plugin.info().name));
    if let Some(granted) = &run.granted {
        live.say(&format!(
            "run {}: grants outside the run's namespaces: {granted}",
            run.id
        ));
    }
}

fn observe(run: &Run, benchmark: &Benchmark) -> Option<Observer> {
    if benchmark.dry_run {
        return None;
    }
    let is_simulator = is_own_simulator(run, benchmark);
    let mut observer = Observer::begin(&run.target.server, is_simulator, run.job.server)?;
    observer.ready();
    Some(observer)
}

/// Scrapes the number of CPU cores of the API servers, which only the kperf result reports.
struct CoresOfServers(Option<Scraper>);

impl CoresOfServers {
    fn find(run: &Run, benchmark: &Benchmark, waiter: &Waiter) -> Self {
        let wanted = benchmark.kperf.as_ref();
        Self(wanted.map(|_| waiter.wait(Scraper::find(&run.target.server))))
    }

    fn now(&self, waiter: &Waiter) -> Cores {
        let scraper = self.0.as_ref()?;
        let cores = shutdown::with_grace(Duration::from_secs(2), kperf::cores(scraper));
        waiter.wait(cores).flatten()
    }
}

fn facts(run: &Run, benchmark: &Benchmark, told: &RunInfo) -> RunFacts {
    let mut told_facts = Vec::new();
    told.add_to(&mut told_facts);
    let mut facts = run.facts([&*benchmark.plugin].into_iter(), told_facts);
    if !told.description.is_empty() {
        facts.description.clone_from(&told.description);
    }
    facts
}

fn write_kperf(
    waiter: &Waiter,
    kperf: &KperfResult,
    facts: &RunFacts,
    mut phases: Vec<MeasuredPhase>,
    told: &RunInfo,
    cores: (&Cores, &Cores),
) -> anyhow::Result<()> {
    phases.retain(MeasuredPhase::is_load);
    let loads = measured::report(facts, &phases, Results::default());
    waiter.wait(kperf.write(loads, told, cores))
}
