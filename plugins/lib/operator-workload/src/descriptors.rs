//! Describes the metrics of the workload, for the `x-metrics` of every benchmark that runs it.

use serde_json::{Value, json};

/// The peak queue depth is not compared: it is often 0, and the queue wait shows the same backlog.
pub fn metric_descriptors() -> Value {
    json!({
        "create_to_ready": {"role": "main-latency"},
        "update_to_reconciled": {"column": true},
        "delete_to_gone": {"column": true},
        "reconcile_throughput": {
            "better": "higher", "measure": "throughput", "row": "controller: {operation}", "role": "object-throughput",
        },
        "controller_cpu_per_object": {"better": "lower", "measure": "cpu", "row": "controller: an object"},
        "controller_requests_per_object": {"better": "lower", "measure": "requests", "row": "controller: an object"},
        "controller_peak_memory": {"better": "lower", "measure": "memory", "row": "controller: process"},
        "controller_queue_wait": {"better": "lower", "measure": "mean", "row": "controller: queue wait"},
        "controller_reconcile_errors": {"row": "controller: reconciles", "out_of": "controller_reconciles"},
    })
}
