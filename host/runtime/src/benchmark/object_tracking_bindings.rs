//! `kperf:benchmark/tracking`: tracks when objects reach milestones.

use wasmtime::component::Resource;
use wasmtime_wasi::async_trait;

pub use crate::bindings_v0_1::kperf::benchmark::tracking::{
    BoundedLatency, Check, Creations, Latency, LatencySample, LatencySamples, LatencyThreshold,
    Milestone, MilestoneCount, NamedLatency, ObjectEvent, ObjectLatency, ObjectRecord,
    ObjectResult, ObjectWrites, Stamp, Statistic, ThresholdResult, Timestamp, Tracked,
    TrackerCounts, TrackerOptions, WriteTiming,
};
use crate::{
    Label, bindings_v0_1::kperf::benchmark::tracking, host_call_failure::Failure,
    instance_state::Guest,
};

host_functions! {
    TrackingHost for tracking {
        report_latencies(name: String, labels: Vec<Label>, samples: LatencySamples) -> Latency;
        report_latencies_by_arrival(name: String, labels: Vec<Label>, samples: LatencySamples, arrivals_ns: Vec<u64>) -> Latency;
        report_object_results(objects: Vec<ObjectResult>) -> ();
        evaluate_latencies(samples: LatencySamples, thresholds: Vec<LatencyThreshold>) -> Vec<ThresholdResult>;
    }
    also {
        track(options: TrackerOptions) -> Result<Box<dyn TrackerHandle>, Failure>;
        record_latencies(name: String, labels: Vec<Label>) -> Result<OpenLatencyRecorder, Failure>;
    }
}

/// A tracker that is dropped must stop watching.
#[async_trait]
pub trait TrackerHandle: Send + Sync {
    fn counts(&self) -> TrackerCounts;
    async fn wait(&self, milestone: String, count: u64, timeout_ms: u64) -> Result<(), Failure>;
    fn objects(&self, offset: u64) -> Vec<Tracked>;
    fn records(&self, offset: u64) -> Vec<ObjectRecord>;
    fn samples(&self, from: String, to: String, clock: String) -> Result<LatencySamples, Failure>;
    fn arrivals(&self, from: String, to: String, clock: String) -> Result<Vec<u64>, Failure>;
    fn events(&self) -> Result<Vec<ObjectEvent>, Failure>;
    fn writes(&self, offset: u64) -> Vec<ObjectWrites>;
    fn report_latency(
        &self,
        name: String,
        labels: Vec<Label>,
        from: String,
        to: String,
        clock: String,
    ) -> Result<Latency, Failure>;
    fn monitor_latency(
        &self,
        name: String,
        part: Option<String>,
        request: String,
        milestone: String,
        planned: u64,
    ) -> Result<(), Failure>;
    fn report_objects(&self);
    fn report_results(&self, labels: Vec<Label>, goal: String);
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

    forward_to_handle!(OpenTracker {
        counts() -> TrackerCounts;
        wait(milestone: String, count: u64, timeout_ms: u64).await -> Result<(), Failure>;
        objects(offset: u64) -> Vec<Tracked>;
        records(offset: u64) -> Vec<ObjectRecord>;
        samples(from: String, to: String, clock: String) -> Result<LatencySamples, Failure>;
        arrivals(from: String, to: String, clock: String) -> Result<Vec<u64>, Failure>;
        events() -> Result<Vec<ObjectEvent>, Failure>;
        writes(offset: u64) -> Vec<ObjectWrites>;
        report_latency(name: String, labels: Vec<Label>, from: String, to: String, clock: String) -> Result<Latency, Failure>;
        monitor_latency(name: String, part: Option<String>, request: String, milestone: String, planned: u64) -> Result<(), Failure>;
        report_objects() -> ();
        report_results(labels: Vec<Label>, goal: String) -> ();
        stop() -> ();
    });
}

pub trait LatencyRecorderHandle: Send {
    fn update(
        &mut self,
        ended: Vec<ObjectLatency>,
        pending: Vec<ObjectLatency>,
        planned: u64,
    ) -> Result<(), Failure>;
    fn finish(&mut self) -> Result<Latency, Failure>;
}

pub type OpenLatencyRecorder = Box<dyn LatencyRecorderHandle>;

impl tracking::HostLatencyRecorder for Guest {
    async fn start(
        &mut self,
        name: String,
        labels: Vec<Label>,
    ) -> wasmtime::Result<Result<Resource<OpenLatencyRecorder>, Failure>> {
        let recorder = self.host()?.record_latencies(name, labels).await;
        self.register_resource(recorder)
    }

    forward_to_handle!(OpenLatencyRecorder {
        update(ended: Vec<ObjectLatency>, pending: Vec<ObjectLatency>, planned: u64) -> Result<(), Failure>;
        finish() -> Result<Latency, Failure>;
    });
}
