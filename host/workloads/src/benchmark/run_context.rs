//! `kperf:benchmark/run`: the run's files, programs, time, progress and results.

pub(super) mod local_programs;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_engine::StopSignal;
use kperf_report::Severity;
use kperf_results::names::code;
use kperf_run::{Run, setup};
use kperf_runtime::{
    Failure, Label,
    benchmark::{
        Diagnosis, Evaluation, LoadImpact, Part, ProgramHandle, Restart, RunThreshold, Second,
        SetupSummary, ThresholdStatus,
    },
};

use self::local_programs::Programs;
use super::{
    Benchmark, api_server_monitoring::Servers, call_failure::unless_stopped,
    change_guard::ChangeGuard, impact_and_diagnosis::Diagnoser, measured_work::WorkTracker,
    plugin_thresholds::PluginThresholds, progress::ProgressDisplay, result_recorder::Recorder,
    run_namespace::RunSetup, settings::Settings, shared::Shared, stalled_waits::StalledWaits,
};

pub(super) struct RunServices {
    benchmark: Arc<Benchmark>,
    recorder: Arc<Recorder>,
    progress: Arc<ProgressDisplay>,
    stalls: Arc<StalledWaits>,
    guard: Arc<ChangeGuard>,
    work: Arc<WorkTracker>,
    settings: Arc<Settings>,
    setup: Arc<RunSetup>,
    servers: Arc<Servers>,
    thresholds: PluginThresholds,
    stop: StopSignal,
    epoch: Instant,
    diagnoser: Diagnoser,
    started_programs: Arc<setup::Programs>,
    pub(super) programs: Programs,
}

impl RunServices {
    pub(super) fn new(
        run: &Run,
        shared: &Shared,
        setup: &Arc<RunSetup>,
        servers: &Arc<Servers>,
        programs: Programs,
    ) -> Self {
        Self {
            benchmark: Arc::clone(&shared.benchmark),
            recorder: Arc::clone(&shared.recorder),
            progress: Arc::clone(&shared.progress),
            stalls: Arc::clone(&shared.stalls),
            guard: Arc::clone(&shared.guard),
            work: Arc::clone(&shared.work),
            settings: Arc::clone(&shared.settings),
            setup: Arc::clone(setup),
            servers: Arc::clone(servers),
            thresholds: shared.thresholds.clone(),
            stop: shared.session.stop().clone(),
            epoch: run.epoch,
            diagnoser: Diagnoser::new(run, shared, servers),
            started_programs: Arc::clone(&run.programs),
            programs,
        }
    }

    pub(super) async fn read_file(&self, path: String) -> Result<String, Failure> {
        let text = self.benchmark.files.read(&path)?;
        self.settings.add_file(&text);
        Ok(text)
    }

    pub(super) async fn describe_setup(&self) -> SetupSummary {
        SetupSummary {
            total_bytes: self.setup.definition().total_bytes(),
            crds: self.setup.definition().crd_names(),
        }
    }

    pub(super) async fn apply_setup(&self) -> Result<(), Failure> {
        self.setup.apply_deferred().await
    }

    pub(super) async fn start_setup(&self) {
        self.work.enter_setup().await;
    }

    pub(super) async fn start_measurement(&self) {
        self.work.start_work_without_warm_up().await;
    }

    pub(super) async fn start_cleanup(&self) {
        self.work.enter_cleanup().await;
    }

    pub(super) async fn planned_restart(&self) -> Option<Restart> {
        let restart = self.started_programs.restart()?;
        let to_ns = |duration: Duration| u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        Some(Restart {
            due_ns: to_ns(restart.due),
            killed_ns: restart.killed().map(|killed| to_ns(killed - self.epoch)),
        })
    }

    pub(super) async fn start_program(
        &self,
        command: Vec<String>,
        expand: bool,
    ) -> Result<Box<dyn ProgramHandle>, Failure> {
        self.guard.check_can_modify()?;
        Ok(Box::new(self.programs.start(&command, expand)?))
    }

    pub(super) async fn validate_command(
        &self,
        command: Vec<String>,
        expand: bool,
    ) -> Result<(), Failure> {
        self.programs.validate(&command, expand)
    }

    pub(super) async fn now_ns(&self) -> u64 {
        u64::try_from(self.epoch.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    pub(super) async fn sleep(&self, ms: u64) -> Result<(), Failure> {
        let sleep = async {
            tokio::time::sleep(Duration::from_millis(ms)).await;
            Ok(())
        };
        unless_stopped(&self.stop, sleep).await
    }

    pub(super) async fn sleep_unless_stalled(&self, ms: u64) -> Result<(), Failure> {
        self.stalls.on_sleep()?;
        self.sleep(ms).await
    }

    pub(super) async fn progress(&self, step: String, done: u64, total: u64) {
        self.stalls.on_progress(&step, done, total);
        self.progress.set_step(&step, done, total);
    }

    pub(super) async fn describe(&self, text: String) {
        self.recorder.set_description(text);
    }

    pub(super) async fn report_fact(&self, name: String, value: String) {
        self.recorder.set_fact(name, value);
    }

    pub(super) async fn report_metric(
        &self,
        name: String,
        value: f64,
        unit: String,
        labels: Vec<Label>,
    ) {
        let labels = labels.into_iter().map(Into::into);
        self.recorder.add_metric(name, value, unit, labels);
    }

    pub(super) async fn report_distribution(
        &self,
        name: String,
        labels: Vec<Label>,
        values_ns: Vec<u64>,
    ) {
        let labels: Vec<(String, String)> = labels.into_iter().map(Into::into).collect();
        let missing = self.recorder.missing_samples(&name, &labels);
        self.recorder
            .add_distribution(name, labels, values_ns, missing);
    }

    pub(super) async fn evaluate(
        &self,
        part: Part,
        thresholds: Vec<String>,
    ) -> Result<Vec<Evaluation>, Failure> {
        self.servers.prepare_for(&thresholds);
        self.thresholds.evaluate(&part, &thresholds, Vec::new())
    }

    pub(super) async fn thresholds(&self) -> Vec<RunThreshold> {
        let specs = self.thresholds.live.run_specs().into_iter();
        let thresholds = specs.map(|spec| RunThreshold {
            expression: spec.expression().to_owned(),
            metric: spec.metric_name().map(str::to_owned),
            can_abort: spec.can_abort(),
        });
        thresholds.collect()
    }

    pub(super) async fn announce_threshold(&self, subject: String) {
        self.recorder.announce_threshold(subject);
    }

    pub(super) async fn withdraw_threshold(&self, subject: String) {
        self.recorder.withdraw_threshold(subject);
    }

    pub(super) async fn report_threshold(
        &self,
        subject: String,
        status: ThresholdStatus,
        message: String,
    ) {
        self.recorder.add_threshold_result(subject, status, message);
    }

    pub(super) async fn monitor(
        &self,
        part: String,
        thresholds: Vec<String>,
    ) -> Result<(), Failure> {
        self.thresholds.monitor(part, &thresholds)
    }

    pub(super) async fn seconds(&self, part: String) -> Vec<Second> {
        self.recorder.seconds(&part)
    }

    pub(super) async fn impact(
        &self,
        part: String,
        baseline: String,
    ) -> Result<LoadImpact, Failure> {
        self.diagnoser.measure_impact(&part, &baseline)
    }

    pub(super) async fn diagnose(
        &self,
        part: String,
        baseline: Option<String>,
    ) -> Result<Diagnosis, Failure> {
        self.diagnoser
            .diagnose_part(&part, baseline.as_deref())
            .await
    }

    pub(super) async fn report_diagnosis(&self, load: String, diagnosis: Diagnosis) {
        self.diagnoser.record_diagnosis(&load, diagnosis);
    }

    pub(super) async fn conclude_from(&self, part: String) {
        self.recorder.set_deciding_part(part);
    }

    pub(super) async fn report_document(&self, name: String, labels: Vec<Label>, text: String) {
        let labels = labels.into_iter().map(Into::into);
        self.recorder.add_document(name, labels, text);
    }

    pub(super) async fn report_finding(&self, severity: String, code: String, message: String) {
        self.add_plugin_finding(None, &severity, &code, message);
    }

    pub(super) async fn report_finding_about(
        &self,
        subject: String,
        severity: String,
        code: String,
        message: String,
    ) {
        self.add_plugin_finding(Some(subject), &severity, &code, message);
    }

    fn add_plugin_finding(
        &self,
        subject: Option<String>,
        severity: &str,
        code: &str,
        message: String,
    ) {
        let is_dry_run = self.benchmark.is_dry_run();
        if is_dry_run && code == code::PREVIEW_INCOMPLETE.as_str() {
            return self.guard.declare_incomplete(&message);
        }
        let severity = Severity::parse(severity).unwrap_or(Severity::Info);
        // The summary comes too late for a user who would stop the run.
        if severity == Severity::Warning && !self.guard.has_started() && !is_dry_run {
            self.progress.warn(&message);
        }
        self.recorder
            .add_plugin_finding(subject, severity, code, message);
    }
}
