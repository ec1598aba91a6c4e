//! `kperf:benchmark/run`: files, programs, time, progress and results of the run.
//!
//! A plugin calls the functions of this WIT interface on its `Guest`, which passes each call to the host's `RunHost`.

use wasmtime::component::Resource;
use wasmtime_wasi::async_trait;

use super::OpenReading;
pub use crate::bindings_v0_1::kperf::benchmark::run::{
    ComponentTime, Diagnosis, DiagnosisFinding, Evaluation, LoadImpact, ProgramEnd, RequestStats,
    Restart, RunThreshold, Second, SetupSummary, ThresholdStatus,
};
use crate::{
    Label, bindings_v0_1::kperf::benchmark::run, host_call_failure::Failure, instance_state::Guest,
};

host_functions! {
    // Methods of the trait `RunHost`. The macro forwards the WIT function of the same name to each.
    RunHost for run {
        read_file(path: String) -> Result<String, Failure>;
        describe_setup() -> SetupSummary;
        apply_setup() -> Result<(), Failure>;
        start_setup() -> ();
        start_measurement() -> ();
        start_cleanup() -> ();
        planned_restart() -> Option<Restart>;
        validate_command(command: Vec<String>, expand: bool) -> Result<(), Failure>;
        sleep(ms: u64) -> Result<(), Failure>;
        sleep_unless_stalled(ms: u64) -> Result<(), Failure>;
        progress(what: String, done: u64, total: u64) -> ();
        describe(text: String) -> ();
        report_fact(name: String, value: String) -> ();
        report_metric(name: String, value: f64, unit: String, labels: Vec<Label>) -> ();
        report_distribution(name: String, labels: Vec<Label>, values_ns: Vec<u64>) -> ();
        thresholds() -> Vec<RunThreshold>;
        announce_threshold(subject: String) -> ();
        withdraw_threshold(subject: String) -> ();
        report_threshold(subject: String, status: ThresholdStatus, message: String) -> ();
        monitor(part: String, thresholds: Vec<String>) -> Result<(), Failure>;
        seconds(part: String) -> Vec<Second>;
        impact(part: String, baseline: String) -> Result<LoadImpact, Failure>;
        diagnose(part: String, baseline: Option<String>) -> Result<Diagnosis, Failure>;
        report_diagnosis(load: String, diagnosis: Diagnosis) -> ();
        conclude_from(part: String) -> ();
        report_document(name: String, labels: Vec<Label>, text: String) -> ();
        report_finding(severity: String, code: String, message: String) -> ();
        report_finding_about(subject: String, severity: String, code: String, message: String) -> ();
    }
    // More methods of `RunHost`, which the macro does not forward to. The code below calls them.
    also {
        start_program(command: Vec<String>, expand: bool) -> Result<Box<dyn ProgramHandle>, Failure>;
        now_ns() -> u64;
        evaluate(part: Part, thresholds: Vec<String>) -> Result<Vec<Evaluation>, Failure>;
    }
    // The WIT functions that `Guest` implements by hand.
    impl {
        async fn now_ns(&mut self) -> wasmtime::Result<u64> {
            // Do not use `Guest::host` here: a loop that only reads the clock must count as computing.
            Ok(match &self.benchmark {
                Some(benchmark) => benchmark.host.now_ns().await,
                None => 0,
            })
        }

        // The predecessor of the WIT's `evaluate`. It returns only a pass flag instead of a status.
        async fn judge(
            &mut self,
            part: String,
            limits: Vec<String>,
            since: Option<Resource<OpenReading>>,
        ) -> wasmtime::Result<Result<Vec<run::Judged>, Failure>> {
            let part = Part { name: part, is_whole: false };
            let evaluations = self.evaluate_part(part, limits, since).await?;
            Ok(evaluations.map(|evaluations| evaluations.into_iter().map(to_judged).collect()))
        }

        // The WIT's `evaluate`. Unlike `RunHost::evaluate`, it takes `since`: an earlier reading of the API servers' metrics.
        async fn evaluate(
            &mut self,
            part: String,
            thresholds: Vec<String>,
            since: Option<Resource<OpenReading>>,
        ) -> wasmtime::Result<Result<Vec<Evaluation>, Failure>> {
            let part = Part { name: part, is_whole: true };
            self.evaluate_part(part, thresholds, since).await
        }
    }
}

/// The part of a run on which thresholds are evaluated: the loads and bulk operations with this name, and the results whose
/// label `part` has this value.
#[derive(Debug)]
pub struct Part {
    pub name: String,
    /// True for the WIT's `evaluate`, false for `judge`. If true, the part also includes the loads and bulk operations named
    /// `NAME: STAGE`, and server metrics that cover only some of the part are marked as bounds.
    pub is_whole: bool,
}

impl Guest {
    /// With `since`, the reading evaluates the thresholds, and adds the API servers' metrics since it was taken.
    async fn evaluate_part(
        &mut self,
        part: Part,
        thresholds: Vec<String>,
        since: Option<Resource<OpenReading>>,
    ) -> wasmtime::Result<Result<Vec<Evaluation>, Failure>> {
        let host = self.host()?;
        Ok(match since {
            Some(reading) => {
                self.resource_mut(&reading)?
                    .evaluate(part, thresholds)
                    .await
            }
            None => host.evaluate(part, thresholds).await,
        })
    }
}

fn to_judged(evaluation: Evaluation) -> run::Judged {
    run::Judged {
        measured: evaluation.measured,
        unit: evaluation.unit,
        passed: evaluation.status == ThresholdStatus::Passed,
    }
}

/// A program keeps running until the run ends, even if its handle is dropped.
#[async_trait]
pub trait ProgramHandle: Send {
    async fn wait(&mut self, timeout_ms: u64) -> Result<ProgramEnd, Failure>;
}

pub type OpenProgram = Box<dyn ProgramHandle>;

impl run::HostProgram for Guest {
    async fn start(
        &mut self,
        command: Vec<String>,
        expand: bool,
    ) -> wasmtime::Result<Result<Resource<OpenProgram>, Failure>> {
        let program = self.host()?.start_program(command, expand).await;
        self.register_resource(program)
    }

    forward_to_handle!(OpenProgram {
        wait(timeout_ms: u64).await -> Result<ProgramEnd, Failure>;
    });
}
