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
    "restart_to_served",
    "restart_to_recovered",
    "controller_cpu",
    "controller_cpu_per_object",
    "controller_peak_memory",
    "controller_peak_queue_depth",
    "controller_queue_wait",
    "controller_queue_retries",
    "controller_reconciles",
    "controller_reconcile_errors",
    "controller_reconciles_per_object",
    "controller_requests_per_object",
    "controller_conflicts_per_object",
    "controller_api_calls_per_object",
    "controller_bottleneck",
    "controller_bottleneck_candidate",
    "controller_rate_limiter_wait",
    "queue_adds",
    "queue_wait",
    "queue_work",
    "queue_busy_workers",
    "queue_max_workers",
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
/// Neither is the growth of the backlog, which scatters around 0. Reconciles and conflicts per object are only shown, because a
/// faster controller merges fewer events, and the requests include the conflicts.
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
        "restart_to_served": {"unit": "seconds", "better": "lower", "min_change": 0.2, "column": true, "role": "recovery-time"},
        "restart_to_recovered": {"unit": "seconds", "better": "lower", "min_change": 0.2, "column": true, "role": "recovery-time"},
        "controller_rate_limiter_wait": {"summary": "verbose"},
        "backlog_growth": {"ungated": true},
        "controller_reconciles_per_object": {"per_object": "reconciles", "column": true, "ungated": true},
        "controller_cpu_per_object": {
            "better": "lower", "measure": "cpu", "row": "controller: an object", "per_object": "CPU", "column": true,
        },
        "controller_requests_per_object": {
            "better": "lower", "measure": "requests", "row": "controller: an object", "per_object": "requests", "column": true,
        },
        "controller_conflicts_per_object": {"per_object": "conflicts", "column": true, "ungated": true},
        "controller_api_calls_per_object": {"per_object": "requests", "sum_over": "code"},
        "controller_peak_memory": {"better": "lower", "measure": "memory", "row": "controller: process", "summary": "verbose"},
        "controller_queue_wait": {"better": "lower", "measure": "mean", "row": "controller: queue wait", "summary": "verbose"},
        "controller_reconcile_errors": {"row": "controller: reconciles", "out_of": "controller_reconciles", "summary": "nonzero"},
        "controller_cpu": {"summary": "verbose"},
        "controller_peak_queue_depth": {"summary": "verbose"},
        "controller_queue_retries": {"summary": "verbose"},
        "controller_reconciles": {"summary": "verbose"},
    })
}
