//! Polls the instances of a component: pods through their kubelets, and Prometheus endpoints.
//!
//! A poller returns the increases of counters, so its caller needs no knowledge of resets, restarts or clock offsets.

mod kubelet_poller;
mod pod;
mod pod_cache;
mod round;
mod spec;

pub use kubelet_poller::KubeletPoller;
pub use round::{Instance, InstanceEvent, Quantity, Reading, Round, Value};
pub use spec::{
    Address, ComponentSpec, EndpointSpec, MetricSelector, ObjectName, PodSelector, Source,
    Verification,
};
