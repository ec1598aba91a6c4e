//! `kperf:benchmark/run`: the run's files, programs, time, progress and results.

pub(super) mod local_programs;

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use kperf_report::Severity;
use kperf_results::names::code;
use kperf_runtime::{
    Failure, Label, async_trait,
    benchmark::{
        Diagnosis, Evaluation, LoadImpact, Part, ProgramHandle, RunHost, RunThreshold, Second,
        SetupSummary, ThresholdStatus,
    },
};

use super::host_state::Host;

#[async_trait]
impl RunHost for Host {
    async fn read_file(&self, path: String) -> Result<String, Failure> {
        let text = self.benchmark.files.read(&path)?;
        self.settings.add_file(&text);
        Ok(text)
    }

    async fn describe_setup(&self) -> SetupSummary {
        SetupSummary {
            total_bytes: self.setup.total_bytes(),
            crds: self.setup.crd_names(),
        }
    }

    async fn apply_setup(&self) -> Result<(), Failure> {
        self.apply_deferred_setup().await
    }

    async fn start_setup(&self) {
        self.enter_setup().await;
    }

    async fn start_measurement(&self) {
        self.start_work_without_warm_up().await;
    }

    async fn start_cleanup(&self) {
        self.enter_cleanup().await;
    }

    async fn start_program(
        &self,
        command: Vec<String>,
        expand: bool,
    ) -> Result<Box<dyn ProgramHandle>, Failure> {
        self.check_can_modify()?;
        Ok(Box::new(self.programs.start(&command, expand)?))
    }

    async fn validate_command(&self, command: Vec<String>, expand: bool) -> Result<(), Failure> {
        self.programs.validate(&command, expand)
    }

    async fn now_ns(&self) -> u64 {
        u64::try_from(self.epoch.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    async fn sleep(&self, ms: u64) -> Result<(), Failure> {
        let sleep = async {
            tokio::time::sleep(Duration::from_millis(ms)).await;
            Ok(())
        };
        self.unless_stopped(sleep).await
    }

    async fn sleep_unless_stalled(&self, ms: u64) -> Result<(), Failure> {
        self.stalls.on_sleep()?;
        self.sleep(ms).await
    }

    async fn progress(&self, step: String, done: u64, total: u64) {
        self.stalls.on_progress(&step, done, total);
        self.progress.set_step(&step, done, total);
    }

    async fn describe(&self, text: String) {
        self.recorder.set_description(text);
    }

    async fn report_fact(&self, name: String, value: String) {
        self.recorder.set_fact(name, value);
    }

    async fn report_metric(&self, name: String, value: f64, unit: String, labels: Vec<Label>) {
        let labels = labels.into_iter().map(Into::into);
        self.recorder.add_metric(name, value, unit, labels);
    }

    async fn report_distribution(&self, name: String, labels: Vec<Label>, values_ns: Vec<u64>) {
        let labels: Vec<(String, String)> = labels.into_iter().map(Into::into).collect();
        let missing = self.recorder.missing_samples(&name, &labels);
        self.recorder
            .add_distribution(name, labels, values_ns, missing);
    }

    async fn evaluate(
        &self,
        part: Part,
        thresholds: Vec<String>,
    ) -> Result<Vec<Evaluation>, Failure> {
        self.servers.prepare_for(&thresholds);
        self.thresholds.evaluate(&part, &thresholds, Vec::new())
    }

    async fn thresholds(&self) -> Vec<RunThreshold> {
        let specs = self.thresholds.live.run_specs().into_iter();
        let thresholds = specs.map(|spec| RunThreshold {
            expression: spec.expression().to_owned(),
            metric: spec.metric_name().map(str::to_owned),
            can_abort: spec.can_abort(),
        });
        thresholds.collect()
    }

    async fn announce_threshold(&self, subject: String) {
        self.recorder.announce_threshold(subject);
    }

    async fn withdraw_threshold(&self, subject: String) {
        self.recorder.withdraw_threshold(subject);
    }

    async fn report_threshold(&self, subject: String, status: ThresholdStatus, message: String) {
        self.recorder.add_threshold_result(subject, status, message);
    }

    async fn monitor(&self, part: String, thresholds: Vec<String>) -> Result<(), Failure> {
        self.thresholds.monitor(part, &thresholds)
    }

    async fn seconds(&self, part: String) -> Vec<Second> {
        self.recorder.seconds(&part)
    }

    async fn impact(&self, part: String, baseline: String) -> Result<LoadImpact, Failure> {
        self.measure_impact(&part, &baseline)
    }

    async fn diagnose(&self, part: String, baseline: Option<String>) -> Result<Diagnosis, Failure> {
        self.diagnose_part(&part, baseline.as_deref()).await
    }

    async fn report_diagnosis(&self, load: String, diagnosis: Diagnosis) {
        self.record_diagnosis(&load, diagnosis);
    }

    async fn conclude_from(&self, part: String) {
        self.recorder.set_deciding_part(part);
    }

    async fn report_document(&self, name: String, labels: Vec<Label>, text: String) {
        let labels = labels.into_iter().map(Into::into);
        self.recorder.add_document(name, labels, text);
    }

    async fn report_finding(&self, severity: String, code: String, message: String) {
        self.add_plugin_finding(None, &severity, &code, message);
    }

    async fn report_finding_about(
        &self,
        subject: String,
        severity: String,
        code: String,
        message: String,
    ) {
        self.add_plugin_finding(Some(subject), &severity, &code, message);
    }
}

impl Host {
    fn add_plugin_finding(
        &self,
        subject: Option<String>,
        severity: &str,
        code: &str,
        message: String,
    ) {
        let is_dry_run = self.benchmark.is_dry_run();
        if is_dry_run && code == code::PREVIEW_INCOMPLETE.as_str() {
            return self.declare_incomplete(&message);
        }
        let severity = Severity::parse(severity).unwrap_or(Severity::Info);
        // The summary comes too late for a user who would stop the run.
        if severity == Severity::Warning && !self.has_started.load(Relaxed) && !is_dry_run {
            self.progress.warn(&message);
        }
        self.recorder
            .add_plugin_finding(subject, severity, code, message);
    }
}
