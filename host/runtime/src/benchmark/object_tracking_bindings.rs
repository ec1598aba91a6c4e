//! `kperf:benchmark/tracking`: tracks when objects reach milestones.

use wasmtime::component::Resource;
use wasmtime_wasi::async_trait;

pub use crate::bindings_v0_1::kperf::benchmark::tracking::{
    BoundedLatency, Check, Creations, Latency, LatencySample, LatencySamples, LatencyThreshold,
    Milestone, MilestoneCount, ObjectRecord, ObjectWrites, Stamp, Statistic, ThresholdResult,
    Timestamp, Tracked, TrackerCounts, TrackerOptions, WriteTiming,
};
use crate::{
    Label, bindings_v0_1::kperf::benchmark::tracking, host_call_failure::Failure,
    instance_state::Guest,
};

host_functions! {
    TrackingHost for tracking {
        report_latencies(name: String, labels: Vec<Label>, samples: LatencySamples) -> Latency;
        evaluate_latencies(samples: LatencySamples, thresholds: Vec<LatencyThreshold>) -> Vec<ThresholdResult>;
    }
    also {
        track(options: TrackerOptions) -> Result<Box<dyn TrackerHandle>, Failure>;
    }
}

/// A tracker that is dropped must stop watching.
#[async_trait]
pub trait TrackerHandle: Send + Sync {
    fn counts(&self) -> TrackerCounts;
    async fn wait(&self, milestone: String, count: u64, timeout_ms: u64) -> Result<(), Failure>;
    fn objects(&self, offset: u64) -> Vec<Tracked>;
    fn records(&self, offset: u64) -> Vec<ObjectRecord>;
    fn samples(&self, from: &str, to: &str, clock: &str) -> Result<LatencySamples, Failure>;
    fn writes(&self, offset: u64) -> Vec<ObjectWrites>;
    fn report_latency(
        &self,
        name: String,
        labels: Vec<Label>,
        from: &str,
        to: &str,
        clock: &str,
    ) -> Result<Latency, Failure>;
    fn monitor_latency(
        &self,
        name: String,
        part: Option<String>,
        request: &str,
        milestone: &str,
        planned: u64,
    ) -> Result<(), Failure>;
    fn report_objects(&self);
    fn stop(&self);
}

pub type OpenTracker = Box<dyn TrackerHandle>;

impl tracking::HostTracker for Guest {
    async fn start(
        &mut self,
        options: TrackerOptions,
    ) -> wasmtime::Result<Result<Resource<OpenTracker>, Failure>> {
        let tracker = self.host()?.track(options).await;
        self.register_resource(tracker)
    }

    async fn counts(&mut self, tracker: Resource<OpenTracker>) -> wasmtime::Result<TrackerCounts> {
        Ok(self.resource_mut(&tracker)?.counts())
    }

    async fn wait(
        &mut self,
        tracker: Resource<OpenTracker>,
        milestone: String,
        count: u64,
        timeout_ms: u64,
    ) -> wasmtime::Result<Result<(), Failure>> {
        let tracker = self.resource_mut(&tracker)?;
        Ok(tracker.wait(milestone, count, timeout_ms).await)
    }

    async fn objects(
        &mut self,
        tracker: Resource<OpenTracker>,
        offset: u64,
    ) -> wasmtime::Result<Vec<Tracked>> {
        Ok(self.resource_mut(&tracker)?.objects(offset))
    }

    async fn records(
        &mut self,
        tracker: Resource<OpenTracker>,
        offset: u64,
    ) -> wasmtime::Result<Vec<ObjectRecord>> {
        Ok(self.resource_mut(&tracker)?.records(offset))
    }

    async fn samples(
        &mut self,
        tracker: Resource<OpenTracker>,
        from: String,
        to: String,
        clock: String,
    ) -> wasmtime::Result<Result<LatencySamples, Failure>> {
        Ok(self.resource_mut(&tracker)?.samples(&from, &to, &clock))
    }

    async fn writes(
        &mut self,
        tracker: Resource<OpenTracker>,
        offset: u64,
    ) -> wasmtime::Result<Vec<ObjectWrites>> {
        Ok(self.resource_mut(&tracker)?.writes(offset))
    }

    async fn report_latency(
        &mut self,
        tracker: Resource<OpenTracker>,
        name: String,
        labels: Vec<Label>,
        from: String,
        to: String,
        clock: String,
    ) -> wasmtime::Result<Result<Latency, Failure>> {
        let tracker = self.resource_mut(&tracker)?;
        Ok(tracker.report_latency(name, labels, &from, &to, &clock))
    }

    async fn monitor_latency(
        &mut self,
        tracker: Resource<OpenTracker>,
        name: String,
        part: Option<String>,
        request: String,
        milestone: String,
        planned: u64,
    ) -> wasmtime::Result<Result<(), Failure>> {
        let tracker = self.resource_mut(&tracker)?;
        Ok(tracker.monitor_latency(name, part, &request, &milestone, planned))
    }

    async fn report_objects(&mut self, tracker: Resource<OpenTracker>) -> wasmtime::Result<()> {
        self.resource_mut(&tracker)?.report_objects();
        Ok(())
    }

    async fn stop(&mut self, tracker: Resource<OpenTracker>) -> wasmtime::Result<()> {
        self.resource_mut(&tracker)?.stop();
        Ok(())
    }

    async fn drop(&mut self, tracker: Resource<OpenTracker>) -> wasmtime::Result<()> {
        self.table.delete(tracker)?;
        Ok(())
    }
}
