# The metrics of benchmarks and network tools. tests/library/tests/library/reference/metrics_and_findings/model.rs describes the keys.

- title: Capacity search
  reported_in: "`search`"
  example: pod_startup p99 < 5s
  by: [search]
  notes: >-
    The thresholds of a search apply to each step, so they can use the two distributions, but not the results of the
    search. The label `part` is the name of the step.
  metrics:
    - {name: pod_startup, in: [distributions], labels: [part], meaning: "Time from the create request of a pod to its `Ready` condition."}
    - {name: reached, in: [distributions], labels: [part], meaning: "With `--grow`: time from the create request of an object to its `--condition`."}
    - {name: highest_rate, unit: requests-per-second, meaning: "Highest rate that passed. With workflows, the unit is `iterations-per-second`."}
    - {name: lowest_rate_missed, unit: requests-per-second, meaning: "Lowest rate that failed."}
    - {name: highest_count, unit: count, meaning: "With `--grow`: highest count that passed."}
    - {name: lowest_count_missed, unit: count, meaning: "With `--grow`: lowest count that failed."}
    - {name: search_step, labels: [step, result, reason, inconclusive], meaning: "Rate or count of a step, in the unit of `highest_rate` or `highest_count`. `result` is `pass` or `fail`. An inconclusive step has `fail`, and `inconclusive` is `true`."}

- title: Migrated searches
  by: [host]
  metrics:
    - {name: step_result, labels: [step, result], meaning: "As `search_step`, in the [migrated report](report.md#revisions) of a search that stored no steps."}

- title: Incidents
  reported_in: incidents
  example: incident_recovery < 30s
  by: [incident]
  metrics:
    - {name: incident_begin, unit: seconds, meaning: "Start of the incident, since the start of the run."}
    - {name: incident_end, unit: seconds, meaning: "End of the incident, since the start of the run."}
    - {name: incident_slowdown, unit: times, labels: [load], meaning: "p50 latency of a measured load during the incident, as a multiple of its baseline. For a workflow that slowed down between its requests, the p50 of its iterations."}
    - {name: incident_degraded, unit: count, labels: [load, bound], meaning: "1 if a measured load was [degraded](incident.md#how-the-impact-is-measured), otherwise 0."}
    - {name: impact_latency, unit: seconds, labels: [load, phase, quantile], meaning: "p50 and p99 of all requests of a period, including timeouts and requests that were never sent."}
    - {name: impact_error_ratio, unit: ratio, labels: [load, phase], meaning: "Ratio of the requests of a period that failed or were never sent."}
    - {name: impact_never_sent, unit: requests, labels: [load, phase], meaning: "Requests of a period that were never sent, because all clients were busy."}
    - {name: impact_longest_gap, unit: seconds, labels: [load, phase], meaning: "Longest time of a period without a successful response."}
    - {name: impact_pause, unit: seconds, labels: [load, phase], meaning: "Time for which a load only waited for timeouts at the end of the incident. Its gap and recovery time may be that much too high. Absent without such a pause."}
    - {name: incident_recovery, unit: seconds, labels: [load], meaning: "Recovery time of a measured load. Absent if it is unknown."}

- title: Operator benchmarks
  reported_in: "operator files, with `run` or `search`"
  example: update_to_reconciled p99 < 1s
  by: [operator-workload]
  labels: [part]
  notes: >-
    In a search, the label `part` is the name of the step. The `objects_` and `backlog_` metrics need a key of
    [flows](../guides/flows.md), or a threshold on one of them. The `controller_` metrics need
    [the controller's metrics endpoint](../guides/operators.md#add-the-controllers-metrics), and are absent if it lacks
    their source.
  metrics:
    - {name: create_to_ready, in: [distributions], labels: [class], meaning: "Time from the create request of an object until a watch observes that it is ready."}
    - {name: create_to_NAME, in: [distributions], labels: [class], meaning: "Time from the create request of an object until it reaches the milestone `NAME`."}
    - {name: PREVIOUS_to_NAME, in: [distributions], labels: [class], meaning: "Time from a milestone to the next one, or from the last one to `ready`."}
    - {name: update_to_reconciled, in: [distributions], labels: [class], meaning: "Time from the update request of an object until a watch observes it ready with the new `observedGeneration`."}
    - {name: delete_to_gone, in: [distributions], labels: [class], meaning: "Time from the delete request of an object until a watch observes its removal."}
    - {name: reconcile_throughput, unit: objects-per-second, labels: [operation, class], meaning: "Reconciled objects, divided by the time from the first request to the last watch event. `operation` is `create`, `update` or `delete`. If objects timed out, an upper bound, or 0 if no object was reconciled."}
    - {name: objects_failed, unit: objects, labels: [class, bound], meaning: "Objects that reached a state of `failed`, whose request was rejected, or that something else deleted."}
    - {name: objects_unfinished, unit: objects, labels: [class, bound], meaning: "Objects that were not ready, reconciled or gone within `timeout`."}
    - {name: objects_existing, unit: objects, labels: [class], meaning: "Mean number of objects that existed while objects arrived. Needs `lifetime`."}
    - {name: backlog_peak, unit: objects, labels: [class, bound], meaning: "Highest number of objects that waited for the controller: from a request until they were ready, reconciled or gone."}
    - {name: backlog_growth, unit: objects-per-second, labels: [class, bound], meaning: "Change of the mean backlog from the third to the last quarter of the arrivals. Excludes a restart from which the backlog recovers. In a flow with timeouts, a lower bound."}
    - {name: restart_to_served, unit: seconds, labels: [bound], meaning: "Time from the kill of [`restartAt`](../guides/flows.md#restart-the-controller-during-a-flow) until any object created after the kill is ready."}
    - {name: restart_to_recovered, unit: seconds, labels: [bound], meaning: "Time from the kill until new objects were served, and the backlog was at most 10% above its earlier mean, rounded up. A lower bound if the arrivals ended first."}
    - {name: controller_cpu, unit: seconds, labels: [bound], meaning: "CPU time of the controller's process, without the run's own scrapes."}
    - {name: controller_cpu_per_object, unit: seconds, labels: [bound], meaning: "`controller_cpu` per created object."}
    - {name: controller_peak_memory, unit: bytes, labels: [bound], meaning: "Highest resident memory in any scrape."}
    - {name: controller_peak_queue_depth, unit: count, labels: [bound], meaning: "Highest work queue depth in any scrape."}
    - {name: controller_queue_wait, unit: seconds, labels: [bound], meaning: "Mean time that an item waited in the work queue."}
    - {name: controller_queue_retries, unit: count, labels: [bound], meaning: "Items that were requeued with a delay, for example after an error."}
    - {name: controller_reconciles, unit: count, labels: [bound], meaning: "Reconciles of a controller-runtime controller."}
    - {name: controller_reconcile_errors, unit: count, labels: [bound], meaning: "Reconciles that returned an error."}
    - {name: controller_requests_per_object, unit: requests, labels: [bound], meaning: "API requests of the controller's process per created object."}
    - {name: controller_conflicts_per_object, unit: requests, labels: [bound], meaning: "The requests among them with the status 409."}
    - {name: controller_api_calls_per_object, unit: requests, labels: [verb, resource, code, bound], meaning: "The same requests by type. Without an audit log, `verb` is the HTTP method, and `resource` is absent. A threshold without `code` sums the statuses."}
    - {name: controller_reconciles_per_object, unit: count, labels: [bound], meaning: "`controller_reconciles` per created object."}
    - {name: controller_bottleneck, unit: count, labels: [cause, queue], meaning: "1 for the [cause of a slow controller](../guides/controller-bottlenecks.md), if the data decide."}
    - {name: controller_bottleneck_candidate, unit: count, labels: [cause, queue], meaning: "1 for each possible cause, if the data do not decide."}
    - {name: controller_rate_limiter_wait, unit: seconds, meaning: "Mean time that a request of the controller waited for its client-side rate limiter."}
    - {name: queue_adds, unit: per-second, labels: [queue], meaning: "Items added to a work queue of the controller. Only active queues have the `queue_` metrics."}
    - {name: queue_wait, unit: seconds, labels: [queue], meaning: "Mean time that an item waited for a worker."}
    - {name: queue_work, unit: seconds, labels: [queue], meaning: "Mean time of a reconcile."}
    - {name: queue_busy_workers, unit: count, labels: [queue], meaning: "Mean number of busy workers: the time in reconciles per second."}
    - {name: queue_max_workers, unit: count, labels: [queue], meaning: "The number of workers. Only controller-runtime reports it."}
    - {name: idle_changes, unit: count, labels: [bound, class], meaning: "Watch events of the objects during `idle`, per object and minute."}
    - {name: idle_reconciles, unit: count, labels: [bound], meaning: "Reconciles during `idle`, per object and minute. Needs `metrics`."}
    - {name: idle_writes, unit: requests, labels: [bound], meaning: "POST, PUT, PATCH and DELETE requests of the controller's process during `idle`, per object and minute. Needs `metrics`."}
    - {name: idle_cpu, unit: seconds, labels: [bound], meaning: "CPU time of the controller's process during `idle`, per object and minute. Needs `metrics`."}

- title: ClusterLoader2
  reported_in: "`pod_startup_latency`"
  example: pod_startup p99 <= 5s
  by: [clusterloader2]
  labels: [test]
  notes: >-
    `measurement` is the identifier of a measurement, and `method` is its method. `set` is `Stateless`, `Stateful`, or
    empty for all pods. `definition` is the
    [latency definition](../migrating/clusterloader2.md#pod-startup-latency-definitions). `TYPE` is `clusterip`,
    `nodeport`, `loadbalancer` or `ingress`.
  metrics:
    - {name: pod_startup, in: [distributions], labels: [measurement, definition, set], meaning: "Time from the first watch event of a pod (its creation with `api-2024`) until a watch observes that it runs, as in ClusterLoader2."}
    - {name: create_to_schedule, in: [distributions], labels: [measurement, definition, set], meaning: "Time from the creation of a pod to its scheduling."}
    - {name: schedule_to_run, in: [distributions], labels: [measurement, definition, set], meaning: "Time from the scheduling of a pod until its containers run."}
    - {name: run_to_watch, in: [distributions], labels: [measurement, definition, set], meaning: "Time from the start of the containers until a watch observes it."}
    - {name: schedule_to_watch, in: [distributions], labels: [measurement, definition, set], meaning: "Time from the scheduling of a pod until a watch observes that it runs."}
    - {name: create_to_run, in: [distributions], labels: [measurement, definition, set], meaning: "Time from the creation of a pod until its containers run. Only with the definition `watch-2026`."}
    - {name: pods, unit: objects, labels: [measurement, definition, set], meaning: "Pods that `PodStartupLatency` observed."}
    - {name: pods_without_times, unit: objects, labels: [measurement, definition, set, transition], meaning: "Pods without a sample in the distribution that `transition` names."}
    - {name: untimed_upper_bound, unit: seconds, labels: [measurement, definition, set, transition], meaning: "A latency that none of those pods has exceeded. Thresholds use it as a [bound](../result.md#bounds)."}
    - {name: pods_never_ran, unit: objects, labels: [measurement, definition], meaning: "Pods that never ran. Absent if it is 0."}
    - {name: threshold, unit: seconds, labels: [measurement, definition, percentile], meaning: "The test config's threshold on `pod_startup`."}
    - {name: create_to_start, in: [distributions], labels: [measurement, method, definition], meaning: "Time from the creation of a Job to its start."}
    - {name: start_to_complete, in: [distributions], labels: [measurement, method, definition], meaning: "Time from the start of a Job to its completion."}
    - {name: create_to_complete, in: [distributions], labels: [measurement, method, definition], meaning: "Time from the creation of a Job to its completion."}
    - {name: create_to_available_TYPE, in: [distributions], labels: [measurement, method], meaning: "Time from the creation of a Service or Ingress until it is reachable."}
    - {name: create_to_assigned_TYPE, in: [distributions], labels: [measurement, method], meaning: "Time from the creation of a load balancer or Ingress until it has an address."}
    - {name: assigned_to_available_TYPE, in: [distributions], labels: [measurement, method], meaning: "Time from the assignment of the address until it is reachable."}
    - {name: delete_TYPE, in: [distributions], labels: [measurement, method], meaning: "Time that the deletion of a load balancer or Ingress takes."}
    - {name: nodesync_start_to_complete, in: [distributions], labels: [measurement, method], meaning: "Time until a load balancer is updated after a node is excluded."}
    - {name: claim_allocation, in: [distributions], labels: [measurement, method], meaning: "Time from the creation of a ResourceClaim to its allocation."}
    - {name: pod_create_to_claim_create, in: [distributions], labels: [measurement, method], meaning: "Time from the creation of a pod to the creation of its ResourceClaim."}
    - {name: api_availability, unit: ratio, labels: [measurement], meaning: "Fraction of the probes for which the API server was ready."}
    - {name: api_unavailable, unit: seconds, labels: [measurement], meaning: "Longest outage of the API server."}
    - {name: api_calls, unit: requests, labels: [measurement, resource, subresource, verb, scope], meaning: "Requests that `APIResponsivenessPrometheus` counted."}
    - {name: api_calls_slow, unit: requests, labels: [measurement, resource, subresource, verb, scope], meaning: "Requests that were slower than their threshold."}
    - {name: api_call_latency, unit: seconds, labels: [measurement, resource, subresource, verb, scope, quantile], meaning: "Server-side request latency."}
    - {name: scheduling_throughput, unit: objects-per-second, labels: [measurement, value], meaning: "Pods scheduled per second. `value` is `perc50`, `perc90`, `perc99` or `max`."}
    - {name: scheduling_e2e, unit: seconds, labels: [measurement, quantile], meaning: "The scheduler's end-to-end latency."}
    - {name: scheduling_algorithm, unit: seconds, labels: [measurement, quantile], meaning: "Latency of the scheduling algorithm."}
    - {name: prometheus_latency, unit: seconds, labels: [measurement, quantile], meaning: "Latency from a Prometheus histogram, such as that of kube-proxy or of the network probes."}
    - {name: prometheus_query, labels: [measurement, query], meaning: "Result of a `GenericPrometheusQuery`, with its unit and a label for each dimension."}
    - {name: system_pod_cpu, unit: cores, labels: [measurement, container, quantile], meaning: "CPU usage of a system container."}
    - {name: system_pod_memory, unit: bytes, labels: [measurement, container, quantile], meaning: "Memory usage of a system container."}
    - {name: network_performance, labels: [measurement, method, metric, value], meaning: "Result of `NetworkPerformanceMetrics`, in ClusterLoader2's unit for `metric`."}
    - {name: timer, unit: seconds, labels: [measurement, timer], meaning: "Duration that a `Timer` measured."}
    - {name: case, unit: seconds, labels: [case], meaning: "Duration of one entry of a step, which is a JUnit test case."}

- title: kube-burner
  reported_in: "`kube_burner`"
  example: pod_latency{condition="Ready"} p99 <= 5s
  by: [kube-burner]
  labels: [job]
  notes: >-
    Unless stated otherwise, a distribution is the time from the creation of an object to its `condition`. With an
    incremental load, its label `iterations` identifies the step. Each query of a metrics profile adds a metric with the
    query's `metricName`.
  metrics:
    - {name: pod_latency, in: [distributions], labels: [condition, iterations], meaning: "`podLatency`."}
    - {name: job_latency, in: [distributions], labels: [condition, iterations], meaning: "`jobLatency`."}
    - {name: node_latency, in: [distributions], labels: [condition, iterations], meaning: "`nodeLatency`."}
    - {name: svc_latency, in: [distributions], labels: [condition, iterations], meaning: "`serviceLatency`."}
    - {name: pvc_latency, in: [distributions], labels: [condition, iterations], meaning: "`pvcLatency`. The condition `Resize` is measured from the resize request."}
    - {name: vs_latency, in: [distributions], labels: [condition, iterations], meaning: "`volumeSnapshotLatency`."}
    - {name: dv_latency, in: [distributions], labels: [condition, iterations], meaning: "`dataVolumeLatency`."}
    - {name: vmi_latency, in: [distributions], labels: [condition, iterations], meaning: "`vmiLatency`."}
    - {name: vmim_latency, in: [distributions], labels: [condition, iterations], meaning: "`vmimLatency`."}
    - {name: cudn_latency, in: [distributions], labels: [condition, iterations], meaning: "`cudnLatency`."}
    - {name: netpol_latency, in: [distributions], labels: [condition, iterations], meaning: "`netpolLatency`: time until a NetworkPolicy allows its connections."}
    - {name: job_start, unit: seconds, labels: [type, iterations, qps, burst], meaning: "Start of a job, since the start of the run."}
    - {name: job_elapsed, unit: seconds, labels: [type, iterations, qps, burst], meaning: "Duration of a job."}
    - {name: job_problems, unit: problems, labels: [type, iterations, qps, burst], meaning: "Error findings of a job."}
    - {name: creation_rate, unit: objects-per-second, labels: [step], meaning: "Objects created per second, including the pauses between iterations, and without churn."}
    - {name: operations, unit: objects, meaning: "Successful operations of a job that neither creates nor deletes."}
    - {name: step_start, unit: seconds, labels: [iterations], meaning: "Start of a step of an incremental load, since the start of the run."}
    - {name: step_elapsed, unit: seconds, labels: [iterations], meaning: "Duration of a step, including the deletion of its objects."}
    - {name: churn_cycles, unit: cycles, meaning: "Completed churn cycles."}
    - {name: churn_start, unit: seconds, meaning: "Start of the churn, since the start of the run."}
    - {name: churn_end, unit: seconds, meaning: "End of the churn, since the start of the run."}

- title: perfscale
  reported_in: "`kubevirt_density`"
  example: creation_rate >= 10
  by: [perfscale]
  labels: [workload, kind, iteration, object]
  metrics:
    - {name: creation_rate, unit: objects-per-second, labels: [cycle], meaning: "Objects created per second, at the start and in each churn cycle."}
    - {name: churn_cycles, unit: cycles, meaning: "Completed churn cycles."}

- title: Object latencies
  reported_in: "`kube_burner`, `kubevirt_density`"
  example: sent_to_ready p99 <= 10s
  by: [workload]
  labels: [job, workload, kind, iteration, object]
  notes: >-
    `kube_burner` sets the label `job`, and `kubevirt_density` sets `workload` and `iteration`. `STATE` depends on the
    kind of object: for example `created`, `scheduled`, `running`, `ready`, `bound` or `complete`.
  metrics:
    - {name: ORIGIN_to_STATE, in: [distributions], meaning: "Time until a watch observes the state. `ORIGIN` is `sent` (the create request), or `created` for objects with generated names."}
    - {name: created_to_STATE, in: [distributions], labels: [clock], meaning: "With `clock=\"api\"`: time from the creation to the state, by the object's own timestamps. For `ready` of KubeVirt's VMs and VMIs: time from the object's first watch event to the event with that condition."}
    - {name: deletion, in: [distributions], meaning: "Time from the delete request until an object is gone. Only `kubevirt_density`."}
    - {name: watch_events, unit: events, meaning: "Events of the watch on the objects."}
    - {name: watch_reconnects, unit: connections, meaning: "Reconnects of the watch. States that are reached while it is disconnected have no sample."}

- title: kperf scenarios
  reported_in: "`bench NAME`"
  example: job_completion max <= 5m
  by: [kperf-scenarios]
  notes: These metrics describe the background workload. The load itself has the metrics of a load test.
  metrics:
    - {name: job_completion, in: [distributions], meaning: "Time from the creation of a background Job to its completion."}
    - {name: jobs_begun, unit: objects, meaning: "Background Jobs created."}
    - {name: jobs_completed, unit: objects, meaning: "Background Jobs completed."}
    - {name: restarts_completed, unit: objects, meaning: "`node100_pod10k`: Deployment restarts completed during the load."}
    - {name: watches, unit: objects, meaning: "`read_update`: background watches."}
    - {name: watch_events, unit: objects, meaning: "`read_update`: events that the background watches received."}

- title: Metrics that benchmarks share
  reported_in: several benchmarks
  by: [plugins]
  metrics:
    - {name: latency_threshold, unit: seconds, labels: [expression, load], meaning: "The value of a latency threshold of a search or an incident, for charts."}

- title: Network benchmarks
  reported_in: "`net run`, `net launch`"
  example: network_bandwidth_bits_per_second >= 1000000000
  by: [host]
  labels: [benchmark, client_worker, client_host, client_zone, server_worker, server_host, server_zone, same_node, placement, traffic_path, variant]
  notes: A tool's metric is the mean over the samples of one pair of workers. Only qperf sets the labels `path`, `test` and `message_bytes`.
  metrics:
    - {name: network_samples, unit: count, meaning: "Successful samples of a pair."}
    - {name: network_success, unit: "", meaning: "1 if all finished samples of a pair succeeded, otherwise 0. Missing if all samples were cancelled."}
    - {name: network_cancelled_samples, unit: count, meaning: "Samples of a pair that the end of the run cancelled. Missing if there are none."}
    - {name: network_error, unit: "", labels: [class], meaning: "1 if a sample failed. `class` is the error class of the first failure."}
    - {name: network_NAME_ci95, labels: [path, test, message_bytes], meaning: "Half the width of the 95% confidence interval of a metric below, with its unit and labels."}
    - {name: network_bandwidth_bits_per_second, by: [iperf3-tcp, netperf, qperf-tcp], unit: bits-per-second, labels: [message_bytes], meaning: "Bandwidth."}
    - {name: network_sent_bandwidth_bits_per_second, by: [iperf3-tcp], unit: bits-per-second, meaning: "Bandwidth as the sender measures it."}
    - {name: network_reverse_bandwidth_bits_per_second, by: [iperf3-tcp], unit: bits-per-second, meaning: "Bandwidth of the reverse direction in a bidirectional test."}
    - {name: network_sent_bytes, by: [fortio, iperf3-tcp, qperf-tcp], unit: bytes, labels: [message_bytes], meaning: "Bytes sent."}
    - {name: network_received_bytes, by: [fortio, iperf3-tcp, qperf-tcp], unit: bytes, labels: [message_bytes], meaning: "Bytes received."}
    - {name: network_duration_seconds, by: [fortio, iperf3-tcp, netperf], unit: seconds, meaning: "Duration of a sample."}
    - {name: network_retransmits, by: [iperf3-tcp, netperf], unit: count, meaning: "TCP retransmissions."}
    - {name: network_reverse_retransmits, by: [iperf3-tcp], unit: count, meaning: "TCP retransmissions of the reverse direction."}
    - {name: network_rtt_min_seconds, by: [iperf3-tcp], unit: seconds, meaning: "Minimum TCP round-trip time."}
    - {name: network_rtt_mean_seconds, by: [iperf3-tcp], unit: seconds, meaning: "Mean TCP round-trip time."}
    - {name: network_rtt_max_seconds, by: [iperf3-tcp], unit: seconds, meaning: "Maximum TCP round-trip time."}
    - {name: network_jitter_seconds, by: [iperf3-tcp], unit: seconds, meaning: "UDP jitter."}
    - {name: network_packets, by: [iperf3-tcp], unit: count, meaning: "UDP packets."}
    - {name: network_lost_packets, by: [iperf3-tcp], unit: count, meaning: "UDP packets lost."}
    - {name: network_lost_ratio, by: [iperf3-tcp], unit: ratio, meaning: "Fraction of the UDP packets lost."}
    - {name: network_latency_mean_seconds, by: [fortio, netperf, qperf-tcp], unit: seconds, labels: [path, message_bytes], meaning: "Mean latency of a round trip. For qperf, the one-way latency, with `path=\"one_way\"`."}
    - {name: network_latency_min_seconds, by: [fortio, netperf], unit: seconds, meaning: "Minimum latency."}
    - {name: network_latency_max_seconds, by: [fortio, netperf], unit: seconds, meaning: "Maximum latency."}
    - {name: network_latency_stddev_seconds, by: [fortio, netperf], unit: seconds, meaning: "Standard deviation of the latency."}
    - {name: network_latency_p50_seconds, by: [netperf], unit: seconds, meaning: "Median latency."}
    - {name: network_latency_p90_seconds, by: [netperf], unit: seconds, meaning: "p90 of the latency."}
    - {name: network_latency_p99_seconds, by: [netperf], unit: seconds, meaning: "p99 of the latency."}
    - {name: network_latency_pNN_seconds, by: [fortio], unit: seconds, meaning: "Each percentile that fortio reports, such as `p50`, `p99` or `p99_9`."}
    - {name: network_transaction_rate_per_second, by: [netperf], unit: per-second, meaning: "Round trips per second."}
    - {name: network_message_rate_per_second, by: [qperf-tcp], unit: per-second, labels: [test, message_bytes], meaning: "Messages per second."}
    - {name: network_requests_per_second, by: [fortio], unit: per-second, meaning: "Requests per second, including those that failed."}
    - {name: network_successful_requests_per_second, by: [fortio], unit: per-second, meaning: "Successful requests per second."}
    - {name: network_requests, by: [fortio], unit: count, meaning: "Requests sent."}
    - {name: network_errors, by: [fortio], unit: count, meaning: "Requests that failed."}
    - {name: network_error_ratio, by: [fortio], unit: ratio, meaning: "Fraction of the requests that failed."}
    - {name: network_connections, by: [fortio], unit: count, meaning: "Connections opened."}
    - {name: network_cpu_local_percent, by: [iperf3-tcp, netperf, qperf-tcp], unit: percent, labels: [test, message_bytes], meaning: "CPU usage of the client, as the tool reports it."}
    - {name: network_cpu_remote_percent, by: [iperf3-tcp, netperf, qperf-tcp], unit: percent, labels: [test, message_bytes], meaning: "CPU usage of the server, as the tool reports it."}
