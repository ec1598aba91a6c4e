//! `kperf:benchmark/servers`: metrics and readiness of API servers, and observed components.

use wasmtime::component::Resource;
use wasmtime_wasi::async_trait;

use super::{Evaluation, Part};
pub use crate::bindings_v0_1::kperf::benchmark::servers::{
    Answered, Bucket, Measure, Observation, Readiness,
};
use crate::{
    bindings_v0_1::kperf::benchmark::servers, host_call_failure::Failure, instance_state::Guest,
};

host_functions! {
    ServersHost for servers {
        checkpoint(timeout_ms: u64) -> Result<(), Failure>;
    }
    also {
        read_servers() -> Result<Box<dyn ReadingHandle>, Failure>;
        create_observer(component: Option<String>) -> Result<OpenObserver, Failure>;
        probe(every_ms: u64) -> Result<Box<dyn ProbeHandle>, Failure>;
    }
}

/// A reading is a baseline snapshot of the API servers' counters. Its methods return the changes since that snapshot.
#[async_trait]
pub trait ReadingHandle: Send {
    /// Returns the requests that the servers have completed, by request type.
    async fn answered(&self) -> Result<Vec<Answered>, Failure>;
    async fn measures(&self) -> Result<Vec<Measure>, Failure>;
    /// Evaluates thresholds like `run.evaluate`, using the metrics of this reading.
    async fn evaluate(
        &self,
        part: Part,
        thresholds: Vec<String>,
    ) -> Result<Vec<Evaluation>, Failure>;
}

pub type OpenReading = Box<dyn ReadingHandle>;

impl servers::HostReading for Guest {
    async fn start(&mut self) -> wasmtime::Result<Result<Resource<OpenReading>, Failure>> {
        let reading = self.host()?.read_servers().await;
        self.register_resource(reading)
    }

    forward_to_handle!(OpenReading {
        answered().await -> Result<Vec<Answered>, Failure>;
        measures().await -> Result<Vec<Measure>, Failure>;
    });
}

/// Measures the CPU, memory and metrics of components, such as a controller, over periods that the benchmark chooses.
#[async_trait]
pub trait ObserverHandle: Send {
    async fn start(&mut self, part: Option<String>) -> Result<(), Failure>;
    fn stop(&mut self);
    async fn finish(&mut self, objects: Option<u64>) -> Observation;
    fn warning_codes(&self) -> Vec<String>;
}

pub type OpenObserver = Box<dyn ObserverHandle>;

impl servers::HostObserver for Guest {
    async fn create(
        &mut self,
        component: Option<String>,
    ) -> wasmtime::Result<Result<Resource<OpenObserver>, Failure>> {
        let observer = self.host()?.create_observer(component).await;
        self.register_resource(observer)
    }

    forward_to_handle!(OpenObserver {
        start(part: Option<String>).await -> Result<(), Failure>;
        stop() -> ();
        finish(objects: Option<u64>).await -> Observation;
        warning_codes() -> Vec<String>;
    });
}

/// Polls an API server's `/readyz`. A probe that is dropped must stop sending requests.
pub trait ProbeHandle: Send {
    fn pause(&self, paused: bool);
    /// Returns the results so far.
    fn found(&self) -> Readiness;
}

pub type OpenProbe = Box<dyn ProbeHandle>;

impl servers::HostProbe for Guest {
    async fn start(
        &mut self,
        every_ms: u64,
    ) -> wasmtime::Result<Result<Resource<OpenProbe>, Failure>> {
        let probe = self.host()?.probe(every_ms).await;
        self.register_resource(probe)
    }

    forward_to_handle!(OpenProbe {
        pause(paused: bool) -> ();
        found() -> Readiness;
    });
}
