# The descriptors of reports and plugins without `x-metrics`, and of network tools.
# Do not add the metrics of benchmarks here: a benchmark declares its own. docs/plugins/metrics.md describes the keys.

# Capacity search
highest_rate: {better: higher, measure: rate, lowest_failing: lowest_rate_missed, summary: verbose}
highest_count: {better: higher, measure: throughput, lowest_failing: lowest_count_missed, summary: verbose}
lowest_rate_missed: {summary: verbose}
lowest_count_missed: {summary: verbose}
search_step: {role: search-step}
latency_threshold: {summary: verbose}

# Incidents
incident_begin: {role: disruption-start, summary: verbose}
incident_end: {summary: verbose}
incident_degraded: {role: degraded}
incident_slowdown:
  unit: times
  summary: verbose
  failures: impact_error_ratio
  median: true
  expected_with: incident_degraded
  load_columns:
    - incident_slowdown{load="$load"} as $load slowdown
    - incident_recovery{load="$load"} as $load recovery
    - errors ratio in "$load during" as $load errors
incident_recovery:
  unit: seconds
  better: lower
  summary: verbose
  ungated: true
  measure: value
  min_change: 2
  min_factor: 2
  floor: 0.5
  expected_with: incident_degraded
  overstated_by: impact_pause
  recovery_window: 3
impact_error_ratio: {role: phase-impact}
impact_latency: {unit: seconds, failures: impact_error_ratio, expected_with: impact_error_ratio}
impact_longest_gap: {unit: seconds, expected_with: impact_error_ratio, overstated_by: impact_pause}

# Operator benchmarks
update_to_reconciled: {column: true}
delete_to_gone: {column: true}
reconcile_throughput: {better: higher, measure: throughput, row: "controller: {operation}", role: object-throughput}
controller_cpu_per_object: {better: lower, measure: cpu, row: "controller: an object", column: true}
controller_requests_per_object: {better: lower, measure: requests, row: "controller: an object", column: true}
controller_peak_memory: {better: lower, measure: memory, row: "controller: process", summary: verbose}
controller_queue_wait: {better: lower, measure: mean, row: "controller: queue wait", summary: verbose}
controller_reconcile_errors: {row: "controller: reconciles", out_of: controller_reconciles, summary: nonzero}
controller_cpu: {summary: verbose}
controller_peak_queue_depth: {summary: verbose}
controller_queue_retries: {summary: verbose}
controller_reconciles: {summary: verbose}
controller_rate_limiter_wait: {summary: verbose}

# ClusterLoader2
pod_startup: {role: main-latency}
untimed_upper_bound: {role: untimed-bound}
timer: {better: lower, measure: value, min_change: 0.025, min_factor: 2}
threshold: {summary: verbose, ungated: true}
case: {summary: verbose}

# kube-burner
job_start: {role: work-start, summary: verbose, ungated: true}
job_elapsed: {role: work-duration}
job_problems: {summary: verbose}
step_start: {summary: verbose, ungated: true}
churn_start: {summary: verbose, ungated: true}
churn_end: {summary: verbose, ungated: true}

# Object latencies
"*ready": {role: main-latency}
"*_to_*": {part_of: "sent_to_*"}
"*_to_*ready": {role: main-latency, part_of: "sent_to_*ready"}
watch_events: {summary: verbose}
watch_reconnects: {summary: nonzero}

# Network tools
network_latency_*: {failures: network_error_ratio}
network_latency_p50_seconds: {failures: network_error_ratio, median: true}
