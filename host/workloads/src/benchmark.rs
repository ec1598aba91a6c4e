//! A benchmark plugin as the workload of a run.
//!
//! However the plugin ends (it returns, fails, traps, loops or is interrupted), its results are preserved, and the
//! objects that it created are deleted within a bounded time.
//!
//! [`host`] has one part for each interface that a benchmark imports.

mod api_server_monitoring;
mod background_load;
mod call_failure;
mod change_guard;
mod checkpoints;
mod cluster_operations;
mod component_observer;
mod descriptors;
mod dry_run;
mod grant_preflight;
mod host;
mod impact_and_diagnosis;
mod kperf_bench_output;
mod measured_work;
mod measurement;
mod missing_components;
mod object_latencies;
mod object_tracking;
mod outage;
mod part_results;
mod pause_detector;
mod plugin_execution;
mod plugin_thresholds;
mod progress;
mod prometheus;
mod raw_object_file;
mod result_recorder;
mod retry_report;
mod run_context;
mod run_namespace;
mod server_version;
mod settings;
mod shared;
mod stalled_waits;
mod threshold_validation;
mod virtual_nodes;

use std::{collections::BTreeSet, path::PathBuf, sync::Arc, time::Duration};

use kperf_cluster::{
    RunId,
    access::{authorization_gate::Access, policy::Policy},
};
use kperf_input::{
    document::Document,
    plugins::{Plugins, file_access::FileAccess},
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_results::threshold::ThresholdSpec;
use kperf_run::{
    FinishedRun, driver,
    job::{Job, Mode},
    output::live_progress::LiveView,
    setup::program_checks,
};
use kperf_runtime::Plugin;
use parking_lot::Mutex;
use serde_json::Value;

use self::measurement::BenchmarkWorkload;
pub use self::{
    descriptors::declared_descriptors,
    dry_run::{validate_silently, writes},
    kperf_bench_output::KperfResult,
    virtual_nodes::PoolPlacement,
};
use crate::runner_group::Placement;

/// The settings of a benchmark run, in addition to those of its [`Job`].
pub struct Benchmark {
    pub plugin: Arc<Plugin>,
    /// Already validated by [`Plugin::resolve_config`].
    pub config: Value,
    /// The file that an error in the configuration names. The plugin may read this file itself.
    pub input_file: Option<PathBuf>,
    /// The content of `input_file` if `config` was read from it, for the lines of errors.
    pub document: Option<Arc<Document>>,
    /// Files that the plugin may read.
    pub files: FileAccess,
    /// Whether the user wrote the profile of the loads. As in a load test, its `as` then needs no grant.
    pub has_user_profile: bool,
    /// Names of local programs that the plugin may run.
    pub allowed_programs: Vec<String>,
    /// URLs that a third-party plugin may get.
    pub allowed_urls: Vec<String>,
    /// The values of `--allow-token`.
    pub allowed_tokens: Vec<String>,
    pub mode: Mode,
    /// Whether input without an effect is only a warning.
    pub is_lenient: bool,
    /// Whether the plugin's file may turn the cleanup off, like `--keep`.
    pub may_keep_objects: bool,
    /// Has no default, because a benchmark may measure an outage.
    pub max_outage: Option<Duration>,
    pub pools: PoolPlacement,
    /// Where runner groups run. `None` means that this process sends the loads.
    pub runners: Option<Placement>,
    /// The number of runners that share each load. With `None`, the plugin chooses the number.
    pub split_between: Option<u32>,
    /// Writes a result in kperf's format in addition to the other outputs.
    pub kperf: Option<KperfResult>,
    /// The messages about the flags that have no effect unless the plugin starts a load.
    pub warnings_without_load: Vec<String>,
    /// Receives the warnings about the profiles of the plugin's loads, for a validation, which has no report.
    pub profile_warnings: Arc<Mutex<BTreeSet<String>>>,
}

impl Benchmark {
    /// Creates a benchmark that sends loads from this process.
    #[must_use]
    pub fn new(plugin: Arc<Plugin>, config: Value, files: &FileAccess) -> Self {
        Self {
            files: files.for_plugin(&plugin),
            plugin,
            config,
            input_file: None,
            document: None,
            allowed_programs: Vec::new(),
            allowed_urls: Vec::new(),
            allowed_tokens: Vec::new(),
            mode: Mode::Execute,
            is_lenient: false,
            may_keep_objects: false,
            max_outage: None,
            pools: PoolPlacement::default(),
            runners: None,
            split_between: None,
            has_user_profile: false,
            kperf: None,
            warnings_without_load: Vec::new(),
            profile_warnings: Arc::default(),
        }
    }

    /// Adds the default permissions of the benchmark to the policy of its job.
    fn access(&self, policy: &Policy, run: &RunId) -> Access {
        let untrusted_run = (!self.plugin.is_trusted()).then_some(run);
        let mut access = Access::for_benchmark(policy.grants.clone(), untrusted_run);
        access
            .policy
            .benchmark_grants
            .clone_from(&policy.benchmark_grants);
        access.policy.enforces_baseline = policy.enforces_baseline;
        access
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
    // The plugin knows its own length.
    program_checks::check_restart_timeout(&job.setup, job.timeout)?;
    program_checks::check_thresholds(&job.setup, thresholds)?;
    threshold_validation::PlannedBenchmark::new(benchmark, job).check_thresholds(thresholds)
}

/// Goes as far as the benchmark's [`Mode`]. Returns an error only if nothing was run.
pub fn run(
    mut job: Job,
    benchmark: Benchmark,
    plugins: Plugins,
    live: LiveView,
) -> Result<FinishedRun, ExitError> {
    check_thresholds(&job, &benchmark, &job.thresholds).or_exit(Exit::Usage)?;
    grant_preflight::check(&job, &benchmark, &live)?;
    missing_components::check(&job, &benchmark)?;
    job.access.targets_simulator |= benchmark
        .runners
        .as_ref()
        .is_some_and(Placement::is_simulator);
    let mode = benchmark.mode;
    driver::run(
        vec![(job, BenchmarkWorkload::new(benchmark, plugins))],
        mode,
        live,
    )
}
