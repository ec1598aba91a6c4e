//! A benchmark run: target → plugin → clean-up → report → exporters → exit code.
//!
//! However the plugin ends (it returns, fails, traps, loops or is interrupted), its results are kept, and the objects that
//! it created are deleted within a bounded time.
//!
//! Each interface that a benchmark imports has a file here of the same name.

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

/// Settings of a benchmark run beyond those of every [`Job`].
pub struct Benchmark {
    pub plugin: Arc<Plugin>,
    /// Has passed [`Plugin::resolve_config`].
    pub config: Value,
    /// Files that the plugin may read.
    pub files: Files,
    /// True if the plugin came with the binary: its pods are those that the user's configuration describes, so the host
    /// demands no Pod Security level of its own.
    pub is_bundled: bool,
    /// Leave the objects that the run created.
    pub keep: bool,
    /// Names of programs on this machine that the plugin may run.
    pub programs: Vec<String>,
    pub dry_run: bool,
    /// True if the dry run only validates, and prints no preview.
    pub validate_only: bool,
    pub cleanup_timeout: Duration,
    pub pools: PoolPlacement,
    /// Where loads come from; none = this process.
    pub runners: Option<Placement>,
    /// For kperf's result beside the other outputs.
    pub kperf: Option<KperfResult>,
}

impl Benchmark {
    /// Sends loads from this process, and deletes all that the run created.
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

/// Fails only if nothing was run.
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
    // The objects in a simulator of this process end with the process.
    let cleaning = (!run.target.in_process_server()).then(|| CleanUp::of(&run.id));
    let groups_left = host.finish_loads(&waiter, live);
    let measured = epoch.elapsed();
    // Before the clean-up, whose requests are not the benchmark's.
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
        // Only kperf's result, which lists errors one by one, needs every exchange.
        whole.phases.iter_mut().for_each(|phase| phase.raw = None);
    }

    // The clean-up may take minutes, so save the results first.
    let mut is_kperf_written = true;
    if let Some(kperf) = &benchmark.kperf {
        let cores = (&cores_before, &cores.now(&waiter));
        if let Err(error) = write_kperf(&waiter, kperf, &facts, phases, &told, cores) {
            live.say(&format!("kperf's result: {error:#}"));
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

    // The output of a dry run that fails is the reason alone.
    run.job.summary_on_stderr |= benchmark.dry_run && !end.is_pass();
    // After the clean-up, which gives Prometheus time to scrape the end of the run.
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

/// True for a simulator that was started for this run.
fn is_own_simulator(run: &Run, benchmark: &Benchmark) -> bool {
    let placement = benchmark.runners.as_ref();
    run.target.in_process_server() || placement.is_some_and(Placement::is_simulator)
}

fn say_begin(run: &Run, benchmark: &Benchmark, live: &Live) {
    live.say(&format!("run {}: {}", run.id, benchmark.plugin.info().name));
    if let Some(granted) = &run.granted {
        live.say(&format!(
            "run {}: granted beyond its own namespaces: {granted}",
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

/// Asks API servers for their cores, which only kperf's result has.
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
