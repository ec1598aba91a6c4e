//! `kperf:benchmark/run`: files, programs, time, progress and results of the run.

use wasmtime::component::Resource;
use wasmtime_wasi::async_trait;

use super::OpenReading;
pub use crate::bindings_v0_1::kperf::benchmark::run::{
    ComponentTime, Diagnosis, DiagnosisFinding, Judged, LoadImpact, ProgramEnd, RequestStats,
    Second, SetupSummary,
};
use crate::{
    Label, bindings_v0_1::kperf::benchmark::run, host_call_failure::Failure, instance_state::Guest,
};

host_functions! {
    RunHost for run {
        read_file(path: String) -> Result<String, Failure>;
        describe_setup() -> SetupSummary;
        apply_setup() -> Result<(), Failure>;
        validate_command(command: Vec<String>, expand: bool) -> Result<(), Failure>;
        sleep(ms: u64) -> Result<(), Failure>;
        progress(what: String, done: u64, total: u64) -> ();
        describe(text: String) -> ();
        report_fact(name: String, value: String) -> ();
        report_metric(name: String, value: f64, unit: String, labels: Vec<Label>) -> ();
        report_distribution(name: String, labels: Vec<Label>, values_ns: Vec<u64>) -> ();
        monitor(part: String, thresholds: Vec<String>) -> Result<(), Failure>;
        seconds(part: String) -> Vec<Second>;
        impact(part: String, baseline: String) -> Result<LoadImpact, Failure>;
        diagnose(part: String, baseline: Option<String>) -> Result<Diagnosis, Failure>;
        report_diagnosis(load: String, diagnosis: Diagnosis) -> ();
        conclude_from(part: String) -> ();
        report_document(name: String, labels: Vec<Label>, text: String) -> ();
        report_finding(severity: String, code: String, message: String) -> ();
    }
    also {
        start_program(command: Vec<String>, expand: bool) -> Result<Box<dyn ProgramHandle>, Failure>;
        now_ns() -> u64;
        judge(part: String, limits: Vec<String>) -> Result<Vec<Judged>, Failure>;
    }
    impl {
        async fn now_ns(&mut self) -> wasmtime::Result<u64> {
            // Do not use `Guest::host` here: a loop that only reads the clock must count as computing.
            Ok(match &self.benchmark {
                Some(benchmark) => benchmark.host.now_ns().await,
                None => 0,
            })
        }

        async fn judge(
            &mut self,
            part: String,
            limits: Vec<String>,
            since: Option<Resource<OpenReading>>,
        ) -> wasmtime::Result<Result<Vec<Judged>, Failure>> {
            let host = self.host()?;
            Ok(match since {
                Some(reading) => self.resource_mut(&reading)?.judge(part, limits).await,
                None => host.judge(part, limits).await,
            })
        }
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

    async fn wait(
        &mut self,
        program: Resource<OpenProgram>,
        timeout_ms: u64,
    ) -> wasmtime::Result<Result<ProgramEnd, Failure>> {
        Ok(self.resource_mut(&program)?.wait(timeout_ms).await)
    }

    async fn drop(&mut self, program: Resource<OpenProgram>) -> wasmtime::Result<()> {
        self.table.delete(program)?;
        Ok(())
    }
}
