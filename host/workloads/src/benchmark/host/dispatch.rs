//! Passes each call of a plugin to the part of the [`Host`] that implements its interface.

use kperf_runtime::{
    Failure, Label, async_trait,
    benchmark::{
        BulkHandle, BulkOptions, CallTimes, ClusterHost, Diagnosis, DiscoveredResource, Evaluation,
        Kind, Latency, LatencySamples, LatencyThreshold, LoadHandle, LoadHost, LoadImpact, Need,
        NodePool, NodesHost, ObjectResult, OpenCall, OpenLatencyRecorder, OpenObserver, Operation,
        Part, ProbeHandle, ProgramHandle, PrometheusHost, ReadingHandle, Restart, RunHost,
        RunThreshold, Sample, Scope, Second, ServersHost, SetupSummary, ThresholdResult,
        ThresholdStatus, TrackerHandle, TrackerOptions, TrackingHost, UnsupportedCalls,
        WebhookHandle,
    },
};

use super::Host;

/// Implements the trait of an interface by calling the methods of the same name on a field of the host.
macro_rules! forward {
    ($interface:ident to $part:ident {
        $($function:ident($($parameter:ident: $type:ty),* $(,)?) $(-> $output:ty)?;)*
    }) => {
        #[async_trait]
        impl $interface for Host {
            $(async fn $function(&self, $($parameter: $type),*) $(-> $output)? {
                self.$part.$function($($parameter),*).await
            })*
        }
    };
}

// Provides the defaults for functions that this host does not implement.
impl UnsupportedCalls for Host {}

forward! {
    ClusterHost to cluster {
        discover(gvk: Kind) -> Result<DiscoveredResource, Failure>;
        create_namespace(name: String, labels: Vec<Label>) -> Result<(), Failure>;
        delete_namespace(name: String) -> Result<(), Failure>;
        wait_namespaces_gone(names: Vec<String>, timeout_ms: u64) -> Result<(), Failure>;
        create(manifest: String) -> Result<String, Failure>;
        apply(manifest: String) -> Result<String, Failure>;
        get(gvk: Kind, namespace: String, name: String) -> Result<String, Failure>;
        list(gvk: Kind, scope: Scope) -> Result<Vec<String>, Failure>;
        patch(
            gvk: Kind,
            namespace: String,
            name: String,
            patch_type: String,
            subresource: String,
            body: String,
        ) -> Result<String, Failure>;
        delete(gvk: Kind, namespace: String, name: String) -> Result<(), Failure>;
        delete_all(gvk: Kind, scope: Scope) -> Result<(), Failure>;
        bulk(options: BulkOptions) -> Result<Box<dyn BulkHandle>, Failure>;
        unmeasured_bulk(options: BulkOptions) -> Result<Box<dyn BulkHandle>, Failure>;
        declare(operations: Vec<Operation>, need: Need);
        declare_creations(manifest: String, count: u64);
        webhook(address: String) -> Result<Box<dyn WebhookHandle>, Failure>;
        fetch(path: String, times: CallTimes) -> Result<OpenCall, Failure>;
        fetch_url(url: String, times: CallTimes) -> Result<OpenCall, Failure>;
        exec(
            namespace: String,
            pod: String,
            container: String,
            argv: Vec<String>,
            times: CallTimes,
        ) -> Result<OpenCall, Failure>;
    }
}

forward! {
    TrackingHost to tracking {
        report_latencies(name: String, labels: Vec<Label>, samples: LatencySamples) -> Latency;
        report_latencies_by_arrival(
            name: String,
            labels: Vec<Label>,
            samples: LatencySamples,
            arrivals_ns: Vec<u64>,
        ) -> Latency;
        report_object_results(objects: Vec<ObjectResult>);
        record_latencies(name: String, labels: Vec<Label>) -> Result<OpenLatencyRecorder, Failure>;
        evaluate_latencies(
            samples: LatencySamples,
            thresholds: Vec<LatencyThreshold>,
        ) -> Vec<ThresholdResult>;
        track(options: TrackerOptions) -> Result<Box<dyn TrackerHandle>, Failure>;
    }
}

forward! {
    NodesHost to nodes {
        add_pool(pool: NodePool) -> Result<(), Failure>;
        delete_pool(name: String) -> Result<(), Failure>;
    }
}

forward! {
    PrometheusHost to prometheus {
        query(expression: String) -> Result<Vec<Sample>, Failure>;
    }
}

forward! {
    ServersHost to servers {
        read_servers() -> Result<Box<dyn ReadingHandle>, Failure>;
        checkpoint(timeout_ms: u64) -> Result<(), Failure>;
        create_observer(component: Option<String>) -> Result<OpenObserver, Failure>;
        probe(every_ms: u64) -> Result<Box<dyn ProbeHandle>, Failure>;
    }
}

forward! {
    RunHost to run {
        read_file(path: String) -> Result<String, Failure>;
        describe_setup() -> SetupSummary;
        apply_setup() -> Result<(), Failure>;
        start_setup();
        start_measurement();
        start_cleanup();
        planned_restart() -> Option<Restart>;
        start_program(
            command: Vec<String>,
            expand: bool,
        ) -> Result<Box<dyn ProgramHandle>, Failure>;
        validate_command(command: Vec<String>, expand: bool) -> Result<(), Failure>;
        now_ns() -> u64;
        sleep(ms: u64) -> Result<(), Failure>;
        sleep_unless_stalled(ms: u64) -> Result<(), Failure>;
        progress(step: String, done: u64, total: u64);
        describe(text: String);
        report_fact(name: String, value: String);
        report_metric(name: String, value: f64, unit: String, labels: Vec<Label>);
        report_distribution(name: String, labels: Vec<Label>, values_ns: Vec<u64>);
        evaluate(part: Part, thresholds: Vec<String>) -> Result<Vec<Evaluation>, Failure>;
        thresholds() -> Vec<RunThreshold>;
        announce_threshold(subject: String);
        withdraw_threshold(subject: String);
        report_threshold(subject: String, status: ThresholdStatus, message: String);
        monitor(part: String, thresholds: Vec<String>) -> Result<(), Failure>;
        seconds(part: String) -> Vec<Second>;
        impact(part: String, baseline: String) -> Result<LoadImpact, Failure>;
        diagnose(part: String, baseline: Option<String>) -> Result<Diagnosis, Failure>;
        report_diagnosis(load: String, diagnosis: Diagnosis);
        conclude_from(part: String);
        report_document(name: String, labels: Vec<Label>, text: String);
        report_finding(severity: String, code: String, message: String);
        report_finding_about(subject: String, severity: String, code: String, message: String);
    }
}

forward! {
    LoadHost to loads {
        validate(name: String, profile: String, runners: u32) -> Result<(), Failure>;
        load(name: String, profile: String, runners: u32) -> Result<Box<dyn LoadHandle>, Failure>;
    }
}
