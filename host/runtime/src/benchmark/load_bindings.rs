//! `kperf:benchmark/load`: load phases that run concurrently with the benchmark.

use wasmtime::component::Resource;
use wasmtime_wasi::async_trait;

pub use crate::bindings_v0_1::kperf::benchmark::load::Outcome as LoadOutcome;
use crate::{
    bindings_v0_1::kperf::benchmark::load,
    host_call_failure::{Failure, failure},
    instance_state::Guest,
};

host_functions! {
    LoadHost for load {
        validate(name: String, profile: String, runners: u32) -> Result<(), Failure>;
    }
    also {
        load(name: String, profile: String, runners: u32) -> Result<Box<dyn LoadHandle>, Failure>;
    }
}

/// A load that is dropped before it ends must stop sending.
#[async_trait]
pub trait LoadHandle: Send {
    async fn ended_within(&mut self, timeout_ms: u64) -> Result<bool, Failure>;
    async fn wait(self: Box<Self>) -> Result<LoadOutcome, Failure>;
    async fn stop(self: Box<Self>) -> Result<LoadOutcome, Failure>;
}

/// `None` once the plugin has received the outcome of the load.
pub type OpenLoad = Option<Box<dyn LoadHandle>>;

impl Guest {
    fn take_load(
        &mut self,
        phase: &Resource<OpenLoad>,
    ) -> wasmtime::Result<Result<Box<dyn LoadHandle>, Failure>> {
        let load = self.resource_mut(phase)?.take();
        Ok(load.ok_or_else(|| failure("closed", "the load phase has already finished")))
    }
}

impl load::HostPhase for Guest {
    async fn start(
        &mut self,
        name: String,
        profile: String,
        runners: u32,
    ) -> wasmtime::Result<Result<Resource<OpenLoad>, Failure>> {
        let load = self.host()?.load(name, profile, runners).await;
        self.register_resource(load.map(Some))
    }

    async fn ended_within(
        &mut self,
        phase: Resource<OpenLoad>,
        timeout_ms: u64,
    ) -> wasmtime::Result<Result<bool, Failure>> {
        Ok(match self.resource_mut(&phase)? {
            Some(load) => load.ended_within(timeout_ms).await,
            None => Ok(true),
        })
    }

    async fn wait(
        &mut self,
        phase: Resource<OpenLoad>,
    ) -> wasmtime::Result<Result<LoadOutcome, Failure>> {
        Ok(match self.take_load(&phase)? {
            Ok(load) => load.wait().await,
            Err(error) => Err(error),
        })
    }

    async fn stop(
        &mut self,
        phase: Resource<OpenLoad>,
    ) -> wasmtime::Result<Result<LoadOutcome, Failure>> {
        Ok(match self.take_load(&phase)? {
            Ok(load) => load.stop().await,
            Err(error) => Err(error),
        })
    }

    async fn drop(&mut self, phase: Resource<OpenLoad>) -> wasmtime::Result<()> {
        self.table.delete(phase)?;
        Ok(())
    }
}
