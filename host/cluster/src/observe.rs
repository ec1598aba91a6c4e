//! Polls the instances of a component: pods through their kubelets, Prometheus endpoints, and processes on this machine.
//!
//! A poller returns the increases of counters, so its caller needs no knowledge of resets, restarts or clock offsets.

mod endpoint_client;
mod endpoint_poller;
mod endpoint_scrape;
mod kubelet_poller;
mod local_process;
mod metric_group;
mod planned_restart;
mod pod;
mod pod_cache;
mod process_history;
mod process_poller;
mod replicas;
mod round;
mod sample_clock;
mod spec;

pub use endpoint_client::EndpointClient;
pub use endpoint_poller::EndpointPoller;
pub use kubelet_poller::KubeletPoller;
pub use local_process::{LocalProcess, ProcessKind};
pub use metric_group::{GroupLabels, MetricGroup, without_prefix};
pub use planned_restart::{PlannedRestart, RestartStage};
pub use process_poller::ProcessPoller;
pub use replicas::Replica;
pub use round::{Instance, InstanceEvent, Quantity, Reading, Round, SampleTimes, Value};
pub use spec::{
    Address, ComponentSpec, EndpointSpec, MetricSelector, MutualTls, ObjectName, PodAccess,
    PodSelector, Source, Verification,
};
