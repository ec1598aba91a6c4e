//! Describes the results of the workload, for the manifest of every benchmark that runs it.

use serde_json::{Value, json};

/// For `x-results`.
pub const RESULTS: &[&str] = &[
    "create_to_ready",
    "update_to_reconciled",
    "delete_to_gone",
    "reconcile_throughput",
    "objects_failed",
    "objects_unfinished",
    "objects_existing",
    "backlog_peak",
    "backlog_growth",
    "controller_cpu",
    "controller_cpu_per_object",
    "controller_peak_memory",
    "controller_peak_queue_depth",
    "controller_queue_wait",
    "controller_queue_retries",
    "controller_reconciles",
    "controller_reconcile_errors",
    "controller_requests_per_object",
    "component:controller",
    "idle_changes",
    "idle_reconciles",
    "idle_writes",
    "idle_cpu",
];

/// For `x-milestones`.
pub fn milestone_chain() -> Value {
    json!({"key": "milestones", "first": "create", "last": "ready"})
}

/// For `x-metrics`. The peak queue depth is not compared: it is often 0, and the queue wait shows the same backlog.
/// Neither is the growth of the backlog, which scatters around 0.
pub fn metric_descriptors() -> Value {
    json!({
        "create_to_ready": {"role": "main-latency"},
        "update_to_reconciled": {"column": true},
        "delete_to_gone": {"column": true},
        "reconcile_throughput": {
            "better": "higher", "measure": "throughput", "row": "controller: {operation}", "role": "object-throughput",
        },
        "objects_failed": {"unit": "objects", "merge": "sum", "summary": "nonzero", "sum_over": "class"},
        "objects_unfinished": {"unit": "objects", "merge": "sum", "summary": "nonzero", "sum_over": "class"},
        "backlog_growth": {"ungated": true},
        "controller_cpu_per_object": {"better": "lower", "measure": "cpu", "row": "controller: an object"},
        "controller_requests_per_object": {"better": "lower", "measure": "requests", "row": "controller: an object"},
        "controller_peak_memory": {"better": "lower", "measure": "memory", "row": "controller: process"},
        "controller_queue_wait": {"better": "lower", "measure": "mean", "row": "controller: queue wait"},
        "controller_reconcile_errors": {"row": "controller: reconciles", "out_of": "controller_reconciles"},
    })
}
