//! The benchmark's part of each stage of a run.

use std::{future::pending, sync::Arc, time::Duration};

use kperf_cluster::{access::load_objects::LoadObjects, run_preview::Intents};
use kperf_input::plugins::Plugins;
use kperf_process::exit_code::{Exit, ExitError};
use kperf_results::report_builder::{self, RunMetadata};
use kperf_run::{
    Measured, Measurement, Opening, Preflight, Run, StopReason, Workload,
    cleanup::CleanupOutcome,
    job::{Job, Mode},
    output::live_progress::LiveView,
    preview::DryRun,
    setup::Restart,
    target::RunTarget,
};

use super::{
    Benchmark,
    dry_run::{self, PluginRecord},
    host::Host,
    kperf_bench_output::CoreCounts,
    plugin_execution::{self, PluginOutcome},
    result_recorder::RunInfo,
    retry_report::{self, WebhookOutage},
};
use crate::load::required_grants;

pub(super) struct BenchmarkWorkload {
    pub(super) benchmark: Benchmark,
    plugins: Plugins,
}

impl BenchmarkWorkload {
    pub(super) fn new(benchmark: Benchmark, plugins: Plugins) -> Self {
        Self { benchmark, plugins }
    }
}

impl Preflight for BenchmarkWorkload {
    fn dry_run(self, job: Job, live: &LiveView) -> Result<DryRun, ExitError> {
        dry_run::run(job, self, live)
    }

    fn check(&mut self, job: &mut Job, target: &RunTarget) -> Result<(), ExitError> {
        job.assign_run_id(target).map(drop)
    }

    fn writes(&self, job: &Job, target: &RunTarget, live: &LiveView) -> Result<Intents, ExitError> {
        dry_run::writes(job, &self.benchmark, target, live)
    }
}

impl Workload for BenchmarkWorkload {
    type Measurement = BenchmarkMeasurement;

    fn open(self, run: &Run, live: &LiveView) -> Result<Self::Measurement, ExitError> {
        let host = Host::new(run, self.benchmark, self.plugins, live)?;
        print_start(run, &host.shared.benchmark, live);
        let webhook_server = run.programs.restart().and_then(Restart::webhook_server);
        Ok(BenchmarkMeasurement {
            host: Arc::new(host),
            webhook_outage: webhook_server
                .map(|(program, restart)| WebhookOutage::new(program, restart)),
            cores: None,
            ended: None,
            has_passed: false,
        })
    }
}

fn print_start(run: &Run, benchmark: &Benchmark, live: &LiveView) {
    // A validation is no run, and contacts no cluster.
    if benchmark.mode == Mode::Validate {
        return;
    }
    let (id, name) = (&run.id, &benchmark.plugin.manifest().name);
    live.print_message(&format!("run {id}: {name}"));
    if let Some(granted) = &run.granted {
        let message = format!("run {id}: the plugin has these grants: {granted}");
        match benchmark.plugin.is_trusted() {
            true => tracing::debug!("{message}"),
            false => live.print_message(&message),
        }
    }
}

pub(super) struct BenchmarkMeasurement {
    host: Arc<Host>,
    webhook_outage: Option<WebhookOutage>,
    /// Only the kperf result reports them.
    cores: Option<CoreCounts>,
    /// How the plugin has ended, and when.
    ended: Option<(PluginOutcome, Duration)>,
    has_passed: bool,
}

impl BenchmarkMeasurement {
    /// Returns `None` unless the plugin has passed its dry run.
    pub(super) fn take_record(&self) -> Option<PluginRecord> {
        self.has_passed
            .then(|| PluginRecord::take(&self.host.shared))
    }
}

impl Measurement for BenchmarkMeasurement {
    fn creates_objects(&self) -> bool {
        !self.host.shared.benchmark.is_dry_run()
    }

    fn apply_setup(&mut self, run: &Run, live: &LiveView) -> Result<(), ExitError> {
        self.host.setup.start(run, live)
    }

    fn prepare(&mut self, run: &Run, _: &LiveView) -> Result<(), ExitError> {
        if self.host.shared.benchmark.kperf.is_some() {
            self.cores = Some(
                run.runtime()?
                    .block_on(CoreCounts::scrape(&run.target.server, &run.target.shutdown)),
            );
        }
        Ok(())
    }

    fn measure(&mut self, run: &mut Run, live: &mut LiveView) -> Result<(), ExitError> {
        let (host, runtime) = (&self.host, run.runtime()?);
        if !host.setup.is_deferred() {
            runtime.block_on(host.shared.work.open_period(Opening::Now));
        }
        let follow_outage = async {
            if let Some(outage) = &mut self.webhook_outage {
                outage.follow(host.shared.session.retries()).await;
            }
            pending().await
        };
        let outcome = runtime.block_on(async {
            tokio::select! {
                outcome = plugin_execution::run_plugin(host, run) => outcome,
                never = follow_outage => never,
            }
        });
        host.loads.stop(runtime);
        run.job.cleanup.keep |= host.shared.keeps_objects();
        if let Some(error) = host.setup.take_error() {
            return Err(error);
        }
        if let Some(error) = outcome.to_dry_run_error(&host.shared.benchmark) {
            return Err(error);
        }
        self.ended = Some((outcome, run.epoch.elapsed()));
        if run.stop_reason() == Some(StopReason::Threshold) {
            live.print_message("a threshold failed: aborting the run");
        }
        Ok(())
    }

    fn report(&mut self, run: &mut Run, live: &LiveView) -> Result<Option<Measured>, ExitError> {
        let Some((outcome, elapsed)) = self.ended.take() else {
            return Ok(None);
        };
        let (host, benchmark) = (&self.host, &self.host.shared.benchmark);
        host.shared.work.report_unmeasured_work();
        // A built-in plugin rejects these flags before it starts.
        if !benchmark.plugin.is_trusted()
            && !benchmark.is_dry_run()
            && outcome.is_pass()
            && !host.loads.has_started_any()
        {
            live.warn_all(&benchmark.warnings_without_load);
            run.job
                .input_warnings
                .extend(&benchmark.warnings_without_load);
        }
        let (phases, mut results, run_info) = host
            .shared
            .recorder
            .take(elapsed, outcome.report(&host.shared));
        let retries = host.shared.session.retries();
        retry_report::report(retries, self.webhook_outage.as_ref(), &mut results);
        let missing_grants = host.shared.session.gate().missing_grants();
        // Built-in plugins declare their reads in namespaces that a dry run cannot create, and so does not own.
        if !(benchmark.plugin.is_trusted() && benchmark.is_dry_run()) {
            results
                .findings
                .extend(required_grants::simulator_access_finding(&missing_grants));
        }
        let facts = run_facts(run, host, &run_info);
        let mut report = report_builder::build(&facts, &phases, results);
        host.shared.thresholds.planned.describe_metrics(&mut report);
        if benchmark.is_dry_run() {
            // The plugin has checked the thresholds, but there are no samples to evaluate.
            run.job.thresholds.clear();
        } else {
            run.add_threshold_data(&mut report, &phases);
        }
        run.add_target_to_runner_advice(&mut report);
        let lacks_consent = !outcome.is_pass() && host.shared.session.has_denied_foreign_change();
        let mut exit = if outcome.is_invalid_config() || lacks_consent {
            Exit::Usage
        } else {
            Exit::Success
        };
        if let Some(file) = &host.shared.raw_objects {
            exit = exit.combine(file.finish(run));
            if file.is_empty() && outcome.is_pass() && !host.loads.has_started_any() {
                live.warn(
                    "--raw-data has no effect: this benchmark sent no load and reported no objects",
                );
            }
        }
        if let Some((kperf, cores)) = benchmark.kperf.as_ref().zip(self.cores.take()) {
            if !kperf.raw_data {
                // Only the kperf result needs the raw exchanges, because it lists every error.
                report.phases.iter_mut().for_each(|phase| phase.raw = None);
            }
            let writing = kperf.write(&facts, phases, &run_info, cores);
            if let Err(error) = run.runtime()?.block_on(writing) {
                live.print_message(&format!("cannot write the kperf result: {error:#}"));
                run.exporters.add_failure("the kperf result");
                exit = exit.combine(Exit::Output);
            }
        }
        self.has_passed = outcome.is_pass();
        if benchmark.is_dry_run() && !self.has_passed {
            // A failed dry run prints only the reason for the failure.
            run.job.summary_on_stderr = true;
        }
        Ok(Some(Measured {
            exit,
            missing_grants,
            mode: benchmark.mode,
            ..report.into()
        }))
    }

    fn load_objects(&self, run: &Run) -> LoadObjects {
        let benchmark = &self.host.shared.benchmark;
        let mut objects = self.host.shared.session.gate().load_objects().clone();
        objects.is_deletion_requested |= run.job.deletes_load_objects;
        objects.is_deletion_requested &=
            !run.job.cleanup.keep && !benchmark.is_dry_run() && !run.target.in_process_server();
        // Runners report their objects themselves, so the record lacks them. The loads of a third-party benchmark can
        // create objects only in the run's namespaces.
        if benchmark.runners.is_some() {
            objects.may_create = true;
            objects.has_runners = benchmark.plugin.is_trusted();
        }
        objects
    }

    fn delete_runners(&mut self, run: &Run, live: &LiveView) -> CleanupOutcome {
        run.clean_up_with(self.host.loads.delete_groups(live))
    }

    fn delete_infrastructure(&mut self, run: &Run, live: &LiveView) -> CleanupOutcome {
        run.clean_up_with(self.host.nodes.delete_pools(live))
    }
}

fn run_facts(run: &Run, host: &Host, run_info: &RunInfo) -> RunMetadata {
    let plugins = [&*host.shared.benchmark.plugin].into_iter();
    let mut facts = run.facts(plugins, host.server_version.clone());
    let settings = host.shared.settings.to_facts(
        &host.shared.benchmark.config,
        &host.shared.benchmark.plugin.manifest().config_schema,
        &run.id,
    );
    facts.environment.extend(settings);
    run_info.add_to(&mut facts.environment);
    if !run_info.description.is_empty() {
        facts.description.clone_from(&run_info.description);
    }
    facts
}
