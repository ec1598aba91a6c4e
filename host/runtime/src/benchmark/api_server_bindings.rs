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

#[async_trait]
pub trait ReadingHandle: Send {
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

    async fn answered(
        &mut self,
        reading: Resource<OpenReading>,
    ) -> wasmtime::Result<Result<Vec<Answered>, Failure>> {
        Ok(self.resource_mut(&reading)?.answered().await)
    }

    async fn measures(
        &mut self,
        reading: Resource<OpenReading>,
    ) -> wasmtime::Result<Result<Vec<Measure>, Failure>> {
        Ok(self.resource_mut(&reading)?.measures().await)
    }

    async fn drop(&mut self, reading: Resource<OpenReading>) -> wasmtime::Result<()> {
        self.table.delete(reading)?;
        Ok(())
    }
}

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

    async fn start(
        &mut self,
        observer: Resource<OpenObserver>,
        part: Option<String>,
    ) -> wasmtime::Result<Result<(), Failure>> {
        Ok(self.resource_mut(&observer)?.start(part).await)
    }

    async fn stop(&mut self, observer: Resource<OpenObserver>) -> wasmtime::Result<()> {
        self.resource_mut(&observer)?.stop();
        Ok(())
    }

    async fn finish(
        &mut self,
        observer: Resource<OpenObserver>,
        objects: Option<u64>,
    ) -> wasmtime::Result<Observation> {
        Ok(self.resource_mut(&observer)?.finish(objects).await)
    }

    async fn warning_codes(
        &mut self,
        observer: Resource<OpenObserver>,
    ) -> wasmtime::Result<Vec<String>> {
        Ok(self.resource_mut(&observer)?.warning_codes())
    }

    async fn drop(&mut self, observer: Resource<OpenObserver>) -> wasmtime::Result<()> {
        self.table.delete(observer)?;
        Ok(())
    }
}

/// A probe that is dropped must stop sending requests.
pub trait ProbeHandle: Send {
    fn pause(&self, paused: bool);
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

    async fn pause(&mut self, probe: Resource<OpenProbe>, paused: bool) -> wasmtime::Result<()> {
        self.resource_mut(&probe)?.pause(paused);
        Ok(())
    }

    async fn found(&mut self, probe: Resource<OpenProbe>) -> wasmtime::Result<Readiness> {
        Ok(self.resource_mut(&probe)?.found())
    }

    async fn drop(&mut self, probe: Resource<OpenProbe>) -> wasmtime::Result<()> {
        self.table.delete(probe)?;
        Ok(())
    }
}
