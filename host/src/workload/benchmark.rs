//! Runs a benchmark: target → plugin → cleanup → report → exporters → exit code.
//!
//! However the plugin ends (it returns, fails, traps, loops or is interrupted), its results are preserved, and the
//! objects that it created are deleted within a bounded time.
//!
//! Each interface that a benchmark imports is implemented by the submodule of the same name; `background_load`
//! implements `load`.

mod api_server_monitoring;
mod background_load;
mod checkpoints;
mod cleanup;
mod cluster_operations;
mod component_observer;
mod dry_run;
mod grant_preflight;
mod host_state;
mod impact_and_diagnosis;
mod kperf_bench_output;
mod object_tracking;
mod plugin_execution;
mod plugin_thresholds;
mod progress;
mod prometheus;
mod result_recorder;
mod retry_report;
mod run_context;
mod run_namespace;
mod server_version;
mod settings;
mod stalled_waits;
mod threshold_validation;
mod virtual_nodes;

use std::{
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use kperf_cluster::server_metrics::Scraper;
use kperf_engine::StopSignal;
use kperf_results::{
    overall_result::ConclusionInputs,
    report_builder::{self, ExtraResults, MeasuredPhase, RunMetadata},
    threshold::ThresholdSpec,
};
use kperf_runtime::Plugin;
use serde_json::Value;

pub use self::{
    dry_run::validate_silently,
    kperf_bench_output::KperfResult,
    virtual_nodes::{PoolPlacement, eks},
};
use self::{host_state::Host, kperf_bench_output::Cores, result_recorder::RunInfo};
use crate::{
    input::document::Document,
    monitoring::server_metrics::{ClientRequests, Observer},
    output::{live_progress::LiveView, run_exporters},
    plugins::{Plugins, file_access::FileAccess},
    process::{
        blocking_runtime::BlockingRuntime,
        exit_code::{Exit, ExitError, OrExit as _},
        shutdown,
    },
    run::{
        FinishedRun, Run,
        job::{Job, Mode},
        signals::{self, CleanupGuard},
    },
    workload::{load::required_grants, runner_group::Placement},
};

/// The settings of a benchmark run, in addition to those of its [`Job`].
pub struct Benchmark {
    pub plugin: Arc<Plugin>,
    /// Already validated by [`Plugin::resolve_config`].
    pub config: Value,
    /// The file that `config` was read from, for the locations of errors.
    pub document: Option<Arc<Document>>,
    /// Files that the plugin may read.
    pub files: FileAccess,
    /// Whether the plugin is built in. A built-in plugin creates only the pods that the user's configuration describes,
    /// so the host enforces no Pod Security level of its own.
    pub is_builtin: bool,
    /// Whether the user wrote the profile of the loads. As in a load test, its `as` and its built-in generators then need no grants.
    pub has_user_profile: bool,
    /// Names of local programs that the plugin may run.
    pub allowed_programs: Vec<String>,
    /// URLs that a third-party plugin may get.
    pub allowed_urls: Vec<String>,
    /// The values of `--allow-token`.
    pub allowed_tokens: Vec<String>,
    pub mode: Mode,
    pub pools: PoolPlacement,
    /// Where runner groups run. `None` means that this process sends the loads.
    pub runners: Option<Placement>,
    /// The number of runners that share each load. With `None`, the plugin chooses the number.
    pub split_between: Option<u32>,
    /// Writes a result in kperf's format in addition to the other outputs.
    pub kperf: Option<KperfResult>,
}

impl Benchmark {
    /// Creates a benchmark that sends loads from this process.
    #[must_use]
    pub fn new(plugin: Arc<Plugin>, config: Value, files: FileAccess, is_builtin: bool) -> Self {
        Self {
            plugin,
            config,
            document: None,
            files,
            is_builtin,
            allowed_programs: Vec::new(),
            allowed_urls: Vec::new(),
            allowed_tokens: Vec::new(),
            mode: Mode::Execute,
            pools: PoolPlacement::default(),
            runners: None,
            split_between: None,
            has_user_profile: false,
            kperf: None,
        }
    }

    fn is_dry_run(&self) -> bool {
        self.mode != Mode::Execute
    }
}

pub fn check_thresholds(
    job: &Job,
    benchmark: &Benchmark,
    thresholds: &[ThresholdSpec],
) -> anyhow::Result<()> {
    threshold_validation::PlannedBenchmark::new(&benchmark.plugin, job).check_thresholds(thresholds)
}

/// Runs the benchmark. Returns an error only if nothing was run.
pub fn run(
    mut job: Job,
    benchmark: Benchmark,
    plugins: Plugins,
    live: &LiveView,
) -> Result<FinishedRun, ExitError> {
    check_thresholds(&job, &benchmark, &job.thresholds).or_exit(Exit::Usage)?;
    grant_preflight::check(&job, &benchmark, live)?;
    let stop = StopSignal::new();
    signals::install(&stop);
    let setup = signals::SetupGuard::start();
    let (target, dry_run) = dry_run::prepare(&mut job, &benchmark, &stop, live)?;
    if benchmark.is_dry_run() {
        // A dry run has no samples to evaluate.
        job.thresholds.clear();
        // Its empty report must not replace the results of a real run on a server.
        job.outputs.retain(|output| !output.destination.is_remote());
    }
    let epoch = Instant::now();
    let mut run = Run::start(job, target, None, live)?;
    let runtime = BlockingRuntime::with_threads(2).or_exit(Exit::Failure)?;
    let _runtime_guard = runtime.enter();
    let host = Host::new(&run, benchmark, plugins, &runtime, (epoch, &stop), live)?;
    let host = Arc::new(host);
    let benchmark = &host.benchmark;
    print_start(&run, benchmark, live);
    host.start_setup(&run, &runtime, live)?;
    let observer = start_observer(&run, benchmark);
    let cores = CoreCountScraper::discover(&run, benchmark, &runtime);
    let cores_before = cores.scrape(&runtime);
    if !host.is_setup_deferred() {
        runtime.block_on(host.begin_observation());
    }
    drop(setup);

    let outcome = runtime.block_on(plugin_execution::run_plugin(&host, &run, &stop));
    // An in-process simulator loses its objects when the process exits.
    let cleanup_guard = (!run.target.in_process_server()).then(|| CleanupGuard::for_run(&run.id));
    let has_leftover_groups = host.finish_loads(&runtime, live);
    let elapsed = epoch.elapsed();
    run.end_observation();
    let thresholds = &host.loads.thresholds;
    // An abort applies only to the benchmark. The final scrape and the Prometheus queries run in full.
    let stop = if thresholds.has_aborted() && !shutdown::is_requested() {
        live.print_message("a threshold failed: aborting the run");
        signals::new_stop()
    } else {
        stop
    };
    // Scrape before the cleanup, whose requests are not part of the benchmark.
    let server = observer.map_or_else(Default::default, |observer| {
        crate::monitoring::server_metrics::results(
            &observer.finish(&stop),
            &ClientRequests::default(),
        )
    });
    let window = (run.start, SystemTime::now());

    let ended = outcome.report(&host);
    let (phases, mut results, run_info) = host.recorder.take(elapsed, ended);
    retry_report::report(&host.session.retries().by_class(), &mut results);
    results.metrics.extend(server.metrics);
    results.findings.extend(server.findings);
    let access_findings =
        required_grants::simulator_access_finding(&host.session.gate().missing_grants());
    results.findings.extend(access_findings);
    let facts = run_facts(&run, &host, &run_info);
    let mut report = report_builder::build(&facts, &phases, results);
    for (key, value) in server.environment {
        report.environment.entry(key).or_insert(value);
    }
    run.job.thresholds = thresholds.run_specs();
    thresholds.add_distributions(&mut report, &phases, &run.job.thresholds_and_measured());
    thresholds.add_results(&mut report);
    run.add_observation(&mut report, &host.loads.classes);
    if benchmark
        .kperf
        .as_ref()
        .is_some_and(|kperf| !kperf.raw_data)
    {
        // Only the kperf result needs the raw exchanges, because it lists every error.
        report.phases.iter_mut().for_each(|phase| phase.raw = None);
    }

    // The cleanup may take minutes, so save the results first.
    let mut is_kperf_written = true;
    if let Some(kperf) = &benchmark.kperf {
        let cores = (&cores_before, &cores.scrape(&runtime));
        if let Err(error) = write_kperf_result(&runtime, kperf, &facts, phases, &run_info, cores) {
            live.print_message(&format!("cannot write the kperf result: {error:#}"));
            live.print_message(&run_exporters::save_fallback_report(&report));
            is_kperf_written = false;
        }
    }
    if cleanup_guard.is_some() && !benchmark.is_dry_run() {
        run.checkpoint(&report, "the cleanup");
    }
    let conclusion_inputs = ConclusionInputs {
        has_leftovers: host.clean_up(&run, &mut report, &runtime, live) || has_leftover_groups,
        ..ConclusionInputs::default()
    };
    drop(cleanup_guard);

    // A failed dry run prints only the reason for the failure.
    run.job.summary_on_stderr |= benchmark.is_dry_run() && !outcome.is_pass();
    // Finish after the cleanup, which gives Prometheus time to scrape the end of the run.
    let components = run.job.observe.clone();
    let mut finished = run.finish(report, window, &conclusion_inputs, &stop, live);
    finished.missing_grants = host.session.gate().missing_grants();
    if benchmark.is_dry_run() {
        crate::terminal::summary::discard_results();
    }
    if !is_kperf_written && finished.exit == Exit::Success {
        finished.exit = Exit::Output;
    }
    if outcome.is_invalid_config() {
        finished.exit = Exit::Usage;
    }
    if let Some(dry_run) = dry_run.filter(|_| outcome.is_pass()) {
        dry_run.report(&host, &components, &stop)?;
    }
    Ok(finished)
}

/// Returns whether the target is a simulator that was started for this run.
fn is_own_simulator(run: &Run, benchmark: &Benchmark) -> bool {
    let placement = benchmark.runners.as_ref();
    run.target.in_process_server() || placement.is_some_and(Placement::is_simulator)
}

fn print_start(run: &Run, benchmark: &Benchmark, live: &LiveView) {
    live.print_message(&format!(
        "run {}: {}",
        run.id,
        benchmark.plugin.manifest().name
    ));
    // A validation contacts no cluster.
    if let Some(granted) = run
        .granted
        .as_ref()
        .filter(|_| benchmark.mode != Mode::Validate)
    {
        live.print_message(&format!(
            "run {}: the plugin has these grants: {granted}",
            run.id
        ));
    }
}

fn start_observer(run: &Run, benchmark: &Benchmark) -> Option<Observer> {
    if benchmark.is_dry_run() {
        return None;
    }
    let is_simulator = is_own_simulator(run, benchmark);
    let mut observer = Observer::start(
        &run.target.server,
        is_simulator,
        run.job.server,
        &run.job.thresholds,
    )?;
    observer.wait_until_ready();
    Some(observer)
}

/// Scrapes the number of CPU cores of the API servers, which only the kperf result reports.
struct CoreCountScraper(Option<Scraper>);

impl CoreCountScraper {
    fn discover(run: &Run, benchmark: &Benchmark, runtime: &BlockingRuntime) -> Self {
        let kperf_result = benchmark.kperf.as_ref();
        Self(kperf_result.map(|_| runtime.block_on(Scraper::discover(&run.target.server))))
    }

    fn scrape(&self, runtime: &BlockingRuntime) -> Cores {
        let scraper = self.0.as_ref()?;
        let cores = shutdown::with_grace(
            Duration::from_secs(2),
            kperf_bench_output::scrape_cores(scraper),
        );
        runtime.block_on(cores).flatten()
    }
}

fn run_facts(run: &Run, host: &Host, run_info: &RunInfo) -> RunMetadata {
    let plugins = [&*host.benchmark.plugin].into_iter();
    let mut facts = run.facts(plugins, host.server_version.clone());
    let settings = host.settings.to_facts(
        &host.benchmark.config,
        &host.benchmark.plugin.manifest().config_schema,
        &run.id,
    );
    facts.environment.extend(settings);
    run_info.add_to(&mut facts.environment);
    if !run_info.description.is_empty() {
        facts.description.clone_from(&run_info.description);
    }
    facts
}

fn write_kperf_result(
    runtime: &BlockingRuntime,
    kperf: &KperfResult,
    facts: &RunMetadata,
    mut phases: Vec<MeasuredPhase>,
    run_info: &RunInfo,
    cores: (&Cores, &Cores),
) -> anyhow::Result<()> {
    phases.retain(MeasuredPhase::is_load);
    let load_report = report_builder::build(facts, &phases, ExtraResults::default());
    runtime.block_on(kperf.write(load_report, run_info, cores))
}
