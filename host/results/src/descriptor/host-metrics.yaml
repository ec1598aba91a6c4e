# The metrics that the host reports. The host reads this table (host_metrics.rs), and docs/reference/metrics.md is generated
# from it. tests/library/tests/library/reference/metrics_and_findings/model.rs describes the keys that only the reference uses.

- title: Latency and errors
  reported_in: load tests
  example: response p99 <= 1s
  by: [host]
  source: other
  in: [series]
  notes: >-
    To select [one request type](../guides/thresholds.md#set-a-threshold-on-one-request-type), add the label
    `name`, as in `response{name="admit pod"}`. `errors` takes the statistic `ratio` or `count`.
  metrics:
    - {name: response, unit: distribution, prometheus: kperf_response_time_seconds, meaning: "Time from the scheduled send to the last byte. Covers successes, and timeouts with at least their deadline."}
    - {name: service, unit: distribution, prometheus: kperf_service_time_seconds, meaning: "Time from the actual send to the last byte, without stream waits and `Retry-After` delays."}
    - {name: errors, unit: ratio or count, prometheus: kperf_request_errors_total, meaning: "Failed requests, and scheduled requests that were never sent if these exceed 1%."}
    - {name: api_call_latency, in: [distributions], labels: [verb, resource, scope], source: load-distribution, meaning: "`response` for each kind of API call. Reported only if a threshold uses it, as the [preset of the Kubernetes SLOs](../guides/thresholds.md#kubernetes-api-call-latency-slos) does."}
    - {name: watch_delivery, in: [distributions], source: load-distribution, meaning: "Time from a write to its event on each watch, if a spec writes and watches the same resource."}

- title: Results by user
  reported_in: load tests
  example: user_response{user="alice"} p99 <= 1s
  by: [host]
  source: load
  in: [run]
  notes: >-
    An [audit log replay](../guides/audit-log-replay.md#results-by-user) reports these metrics, as does any generator
    that sets the template hint `user`. `merge` adds up the counts.
  metrics:
    - {name: user_response, in: [distributions], labels: [user], source: load-distribution, failures: user_failed, meaning: "`response` of the user's requests."}
    - {name: user_sent, unit: count, labels: [user], merge: sum, meaning: "Requests sent."}
    - {name: user_failed, unit: count, labels: [user], merge: sum, meaning: "Requests that failed."}
    - {name: user_rejected, unit: count, labels: [user], merge: sum, meaning: "Requests that failed with HTTP 429."}

- title: Workflows and generator counters
  reported_in: load tests
  example: workflow{name="read-modify-write"} p99 <= 1s
  by: [host]
  source: load
  in: [run, phase]
  notes: >-
    An iteration of a [workflow](../guides/workflows.md) that the end of the load cuts short is started, but has neither
    succeeded nor failed. `merge` adds up the counts, and recomputes the ratio and the rate.
  metrics:
    - {name: workflow, in: [distributions], labels: [name], source: load-distribution, kind: workflow, meaning: "Time from the scheduled start of an iteration to its last response, including think time and retries. Covers successes and timeouts; other failed iterations are `missing`."}
    - {name: workflow_started, unit: count, labels: [name], kind: workflow, merge: sum, meaning: "Iterations started."}
    - {name: workflow_succeeded, unit: count, labels: [name], kind: workflow, merge: sum, meaning: "Iterations that succeeded."}
    - {name: workflow_failed, unit: count, labels: [name, reason], kind: workflow, merge: sum, meaning: "Iterations that failed, by reason."}
    - {name: workflow_error_ratio, unit: ratio, labels: [name], kind: workflow, merge: derived, meaning: "Failed iterations divided by those that succeeded or failed."}
    - {name: iteration_rate, unit: iterations-per-second, kind: rate, merge: derived, summary: verbose, meaning: "Workflows and plain requests started per second, which is what `rate` sets. Only for loads with workflows."}
    - {name: iterations_stopped, in: [phase], unit: count, meaning: "Iterations that were unfinished when a benchmark stopped the load. Only the number that the latency of the finished iterations does not explain counts against thresholds."}
    - {name: generator_counter, unit: count, labels: [name], merge: sum, meaning: "A counter that a generator plugin reports."}

- title: Throughput and load generator
  reported_in: load tests
  example: achieved_rate >= 950
  by: [host]
  source: load
  in: [phase]
  notes: "`merge` adds up `cpu`, recomputes the rates, the periods and `cpu_per_request`, and keeps the worst runner's value of the others."
  metrics:
    - {name: achieved_rate, in: [run, phase], unit: requests-per-second, kind: rate, merge: derived, summary: verbose, meaning: "Requests sent per second, including those that failed and every step of a workflow."}
    - {name: request_throughput, in: [run, phase], unit: requests-per-second, kind: rate, merge: derived, summary: verbose, meaning: "Successful requests divided by `completion_period`."}
    - {name: arrival_period, unit: seconds, merge: derived, meaning: "How long iterations were started. Later workflow steps and held watches can make the phase longer."}
    - {name: completion_period, unit: seconds, merge: derived, meaning: "How long requests were sent, extended to the last successful response."}
    - {name: round_trip, in: [run], unit: seconds, meaning: "Only in `check`: the fastest of ten requests for `/version`, before the load."}
    - {name: received_rate, in: [run], unit: bytes-per-second, kind: rate, merge: derived, summary: verbose, meaning: "Response bodies, as received on the wire."}
    - {name: cpu, unit: seconds, merge: sum, meaning: "CPU time of the load generator's threads."}
    - {name: cpu_per_request, unit: seconds, merge: derived, meaning: "`cpu` divided by the requests sent."}
    - {name: shard_cpu, unit: ratio, labels: [shard], merge: max, meaning: "Fraction of the time that a thread ran."}
    - {name: shard_without_core, unit: ratio, labels: [shard], merge: max, meaning: "Fraction of the time that a thread waited for a CPU."}
    - {name: send_lag_p50, unit: seconds, merge: max, meaning: "Median delay of sends that the load generator itself caused."}
    - {name: send_lag_p99, unit: seconds, merge: max, meaning: "p99 of the send lag."}
    - {name: send_lag_max, unit: seconds, merge: max, meaning: "Maximum send lag."}
    - {name: send_lag_mean, unit: seconds, merge: max, meaning: "Mean send lag."}
    - {name: stream_wait_p50, unit: seconds, merge: max, meaning: "Median wait for an HTTP/2 stream, over all requests, including those that did not wait."}
    - {name: stream_wait_p99, unit: seconds, merge: max, meaning: "p99 of the stream wait."}
    - {name: stream_wait_max, unit: seconds, merge: max, meaning: "Maximum stream wait."}
    - {name: stream_wait_mean, unit: seconds, merge: max, meaning: "Mean stream wait."}
    - {name: longest_gap, unit: seconds, merge: max, meaning: "Longest time without a successful response, including stages at rate 0. Excludes the final wait for requests that later requests have overtaken. With several threads, the lowest of their values."}
    - {name: continued_gap, unit: seconds, merge: max, meaning: "Time from the last successful response before a phase to the first in it. A threshold on `longest_gap` that covers both phases includes this time."}

- title: Renewed credentials
  by: [host]
  source: other
  in: [phase]
  notes: "The metric is omitted if no request waited. Thresholds cannot use it."
  metrics:
    - {name: credential_wait_max, unit: seconds, merge: max, meaning: "Maximum wait of a request for [renewed credentials](../guides/real-clusters.md#authentication)."}

- title: Objects of a benchmark
  reported_in: benchmarks that time objects
  by: [host]
  source: benchmark
  in: [run]
  metrics:
    - {name: objects_without_times, unit: objects, labels: [transition, part, job, kind, workload, clock, condition, iterations, test, measurement, method, definition, set], merge: sum, summary: verbose, meaning: "Existing objects without a sample in the distribution that `transition` names, if there are any. It has the labels of that distribution."}

- title: Objects of a load
  reported_in: runs whose loads create objects outside the run's namespaces
  by: [host]
  source: benchmark
  in: [run]
  notes: "Unless stated otherwise, a metric is omitted if there are no [such objects](../guides/safety-and-cleanup.md#objects-that-a-load-creates). Thresholds of a load test cannot use these metrics."
  metrics:
    - {name: objects_remaining, unit: count, labels: [resource], summary: verbose, meaning: "Objects with the run label that exist after the run."}
    - {name: objects_created, unit: count, merge: sum, summary: verbose, meaning: "Objects with the run label that the runners of a group created, including those that they deleted."}
    - {name: collection_runners, unit: count, labels: [resource, namespace], merge: sum, summary: verbose, meaning: "Runners that may have created objects with the run label in a collection outside the run's own namespaces and CRDs. `namespace` is omitted for a cluster-scoped resource, or if a runner used more than 64 namespaces. A runner's own report has a sample without labels if it names all its collections."}
    - {name: objects_untracked, unit: count, merge: sum, summary: verbose, meaning: "Upper bound of the objects that were created without the run label."}

- title: Counters
  reported_in: load tests
  example: dropped == 0
  by: [host]
  source: load
  counters: true
  in: [phase-counters]
  notes: A threshold applies to the sum over all phases and runners. With the label `name`, it applies to the counter of one request type, if series have the counter.
  metrics:
    - {name: intended, kind: interval-counter, meaning: "Scheduled iterations: plain requests and whole workflows."}
    - {name: sent, kind: series-counter, meaning: "Requests sent. A retried request counts once."}
    - {name: succeeded, in: [series], prometheus: 'kperf_requests_total{result="success"}', kind: series-counter, meaning: "Requests that succeeded."}
    - {name: failed, in: [series], prometheus: 'kperf_requests_total{result="failure"}', kind: series-counter, meaning: "Requests that failed."}
    - {name: follow_up_steps, in: [phase-counters, series-counters], kind: series-counter, meaning: "Requests of workflows after the first step, including repeated steps, and requests that reopen a watch. They are part of `sent`."}
    - {name: status_NNN, in: [series-counters], source: other, meaning: "Successes with the HTTP status NNN, such as `status_403`. Only for requests with `expect`. A threshold also counts the failures and the retried responses with that status."}
    - {name: late, in: [phase-counters, series-counters], kind: series-counter, meaning: "Requests sent more than 1 ms (or one `--tick`, if longer) after their scheduled time."}
    - {name: dropped, kind: interval-counter, meaning: "Scheduled iterations that were never started, because the backlog was full or the phase was over."}
    - {name: retries, in: [phase-counters, series-counters], kind: series-counter, meaning: "Retries after a 429 or 5xx response. A series also counts them by status, as in `retried_429`."}
    - {name: resent, kind: interval-counter, meaning: "Requests sent again because the server had not processed them, or had rejected expired credentials."}
    - {name: stream_waits, in: [phase-counters, series-counters], kind: series-counter, meaning: "Requests that waited for an HTTP/2 stream."}
    - {name: feed_starved, kind: interval-counter, meaning: "Sends for which the generator plugin had no request ready."}
    - {name: unanswered, meaning: "Requests in flight at the last send; with `stages` or Poisson arrivals, at the end of the duration."}
    - {name: unanswered_halfway, meaning: "Requests in flight after half of the planned duration."}
    - {name: given_up, meaning: "Requests abandoned at the end of the drain period."}
    - {name: goaways, kind: interval-counter, meaning: "Connections that received a GOAWAY."}
    - {name: redials, kind: interval-counter, meaning: "Connections that were reopened."}
    - {name: watch_events, in: [series-counters], kind: series-counter, meaning: "Watch events received."}
    - {name: watches_ended, in: [series-counters], kind: series-counter, meaning: "Held watches that the server or a proxy closed, except at their own `timeoutSeconds`."}
    - {name: uncompressed_bytes, in: [series-counters], kind: series-counter, meaning: "Size of the response bodies after decompression."}
    - {name: extra_pages, in: [series-counters], kind: series-counter, meaning: "Pages of paginated lists after the first page."}
    - {name: unknown_field_writes, in: [series-counters], kind: series-counter, meaning: "Successful writes from which the server dropped an unknown field, according to its `Warning` header."}
    - {name: failed_service_us, in: [series-counters], meaning: "Total service time, in microseconds, of requests that failed with an HTTP status other than 401, 403 and 429, and of the `connection_errors`. Excludes the `slow_failures`."}
    - {name: slow_failures, in: [series-counters], meaning: "Requests that got a 5xx status or lost their connection after 3 s or more. They count as timeouts, so latencies include them."}
    - {name: connection_errors, in: [series-counters], meaning: "Requests that lost their connection or stream after they were sent, or whose dial timed out."}
    - {name: credential_waits, in: [series-counters], meaning: "Requests that waited while credentials were renewed."}
    - {name: in_flight, in: [intervals], source: other, meaning: "Requests in flight at the end of an interval. Only in `intervals`, so thresholds cannot use it."}
    - {name: state_open_loop, in: [intervals], source: other, meaning: "1 if a rate or a schedule determines the arrivals, and 0 in a closed loop. The `state_` counters are no totals, so do not sum them over intervals."}
    - {name: state_sending, in: [intervals], source: other, meaning: "1 if the load or bulk operation was still sending at the end of an interval, and 0 after its last arrival."}
    - {name: state_sending_ns, in: [intervals], source: other, meaning: "Length of a load's interval without the drain period, in nanoseconds."}
    - {name: state_backlog, in: [intervals], source: other, meaning: "Arrivals that waited for a client at the end of an interval. Of a replay or a bulk operation, only those that the plugin had already provided."}
    - {name: "state_first_iteration:NAME", in: [intervals], source: other, meaning: "1 if no iteration of the workflow NAME succeeded before an interval, on any thread or runner, and otherwise 0. Absent until the workflow starts."}
    - {name: "succeeded_iterations:NAME", in: [intervals], source: other, meaning: "Iterations of the workflow NAME that succeeded in an interval, if any. Only in `intervals[].series`; sum it over the series."}
    - {name: "failed_iterations:NAME", in: [intervals], source: other, meaning: "Iterations of the workflow NAME that failed in an interval, if any. Only in `intervals[].series`; sum it over the series."}

- title: Latency breakdown
  reported_in: load tests
  example: added_latency{component="etcd"} < 20ms
  by: [host]
  source: load
  labels: [load, component]
  notes: >-
    [Diagnosis](../guides/diagnosis.md) explains the components. `load` is the name of a measured load in an incident, the
    lowest failing step in a search, and `overall` in a load test.
  metrics:
    - {name: added_latency, unit: seconds, kind: server-latency, meaning: "Mean time per request in a component, minus the baseline's. Without a baseline, the whole mean time."}
    - {name: added_latency_detail, unit: seconds, labels: [detail], kind: server-latency, summary: verbose, meaning: "The part of the component `apiserver` in `authentication`, `authorization`, `audit` or `admission_policies`."}

- title: Baseline and cause of added latency
  reported_in: incidents, `search` and `compare`
  example: baseline_latency{component="etcd"} < 20ms
  by: [host]
  source: benchmark
  labels: [load, component]
  notes: These runs report `added_latency` too.
  metrics:
    - {name: baseline_latency, unit: seconds, meaning: "Mean time per request in a component during the baseline. Absent if there is no baseline."}
    - {name: latency_cause, unit: ratio, meaning: "Share of the added latency that the cause explains. Absent if no cause is named."}

- title: Requests of a benchmark
  reported_in: benchmarks
  example: api_retries <= 10
  by: [host]
  source: benchmark
  metrics:
    - {name: api_retries, unit: requests, labels: [class], merge: sum, meaning: "Retries of a benchmark's API requests, by error class. Absent if it is 0."}

- title: Server-side metrics
  reported_in: every run that can scrape `/metrics`
  example: server_latency{verb="LIST",quantile="0.99"} <= 1s
  by: [host]
  source: server
  notes: |
    Every run scrapes `/metrics` of [each API server instance](#which-api-server-instances-are-scraped) before the first
    phase and after the last. This needs `get` on the non-resource URL `/metrics`; without that permission, the run
    continues with a finding. `--server-metrics-interval 1s` also scrapes during the run, and `--server-metrics=off`
    disables scraping.

    A metric is absent if the [server version](../plugins/compatibility.md) does not expose it. Each breakdown has at
    most 40 rows. A finding reports where client and server disagree.

    The value of a quantile is interpolated as in Prometheus, and the boundaries of its bucket are its
    [bounds](../result.md#quantiles-of-histograms). The label `quantile` is `0.5`, `0.9`, `0.99` or `mean`.
    The label `bound` marks a quantile in the first bucket (`at-most`) or beyond the last (`above`).
  metrics:
    - {name: server_requests, unit: requests, labels: [verb, resource], kind: total, meaning: "Requests that the server completed."}
    - {name: server_requests_failed, unit: requests, labels: [verb, resource, code], kind: total, meaning: "Responses with status 400 or higher."}
    - {name: server_latency, unit: seconds, labels: [verb, resource, quantile, bound], kind: server-latency, meaning: "Request latency, as the server measures it. A threshold skips the verbs `WATCH` and `CONNECT` unless it names them."}
    - {name: server_bucket_boundary, unit: seconds, labels: [metric, type, le], meaning: "A boundary of a bucket from which a quantile of `metric` was interpolated. Only webhooks have a `type`."}
    - {name: server_answered, unit: requests, labels: [instance, bound], kind: total, meaning: "Requests that an instance completed."}
    - {name: server_observed_time, unit: seconds, labels: [instance], kind: instant, meaning: "Time between the scrapes."}
    - {name: server_cores, unit: cores, labels: [instance], kind: instant, meaning: "Available CPU cores."}
    - {name: server_cores_used, unit: cores, labels: [instance], meaning: "Average number of cores used."}
    - {name: server_cpu, unit: seconds, labels: [instance], kind: total, meaning: "CPU time."}
    - {name: server_total_cores_used, unit: cores, meaning: "Sum of `server_cores_used` over all instances."}
    - {name: server_total_cpu, unit: seconds, kind: total, meaning: "Sum of `server_cpu` over all instances."}
    - {name: server_load_share, unit: ratio, labels: [instance], meaning: "Fraction of the requests that an instance served, for the request types of the run, without watches. The servers' counters include other clients' requests of those types. Absent after a restart, or if other clients sent most requests of the same types."}
    - {name: server_load_latency, unit: seconds, labels: [instance], kind: server-latency, meaning: "Mean server-side latency of an instance for the run's request types."}
    - {name: server_unscraped_share, unit: ratio, meaning: "Fraction of the run's requests that no scraped instance counted, or 0 if it is below 2%. Above 0, the other server metrics are lower bounds."}
    - {name: server_core_wait, unit: seconds, labels: [instance, quantile, bound], meaning: "Go scheduler latency."}
    - {name: server_without_core, unit: cores, labels: [instance], meaning: "Average number of threads waiting for a CPU, for a server on this machine."}
    - {name: server_throttled, unit: ratio, labels: [instance], meaning: "CPU throttling ratio, for a server on this machine."}
    - {name: server_memory, unit: bytes, labels: [instance, when, bound], kind: instant, meaning: "Resident memory. `when` is `before`, `after` or `max`. `bound` marks a maximum that is only a [lower bound](../guides/thresholds.md#thresholds-on-peaks). Absent with `--sim`."}
    - {name: server_memory_short, unit: count, labels: [instance], meaning: "1 if Go's garbage collector hit its CPU limit under memory pressure, otherwise absent."}
    - {name: server_restarted, unit: count, labels: [instance], kind: instant, meaning: "1 if the instance restarted, otherwise absent."}
    - {name: server_seats, unit: seats, labels: [priority_level], kind: instant, meaning: "APF seats at the end of the run."}
    - {name: server_seats_used, unit: ratio, labels: [priority_level], meaning: "Average fraction of the APF seats in use."}
    - {name: server_queue_length, unit: requests, labels: [priority_level], meaning: "Average number of requests in APF queues."}
    - {name: server_queue_wait, unit: seconds, labels: [priority_level, executed, quantile, bound], kind: server-latency, meaning: "Time in APF queues."}
    - {name: server_rejected, unit: requests, labels: [priority_level, flow_schema, reason], kind: total, meaning: "Requests that APF rejected."}
    - {name: server_rejected_sum, unit: requests, kind: total, meaning: "Total of `server_rejected`. Absent if it is 0."}
    - {name: server_webhook_calls, unit: requests, labels: [webhook, type], kind: total, meaning: "Calls of admission and conversion webhooks."}
    - {name: server_webhook_failed_open, unit: requests, kind: total, meaning: "Failed calls of admission webhooks that the server ignored. Absent if the server has never called a webhook."}
    - {name: server_webhook_time, unit: seconds, labels: [webhook, type], kind: total, meaning: "Total time of the webhook calls."}
    - {name: server_webhook_latency, unit: seconds, labels: [webhook, type, quantile, bound], kind: server-latency, meaning: "Latency of the webhook calls."}
    - {name: server_etcd_requests, unit: requests, labels: [operation, type], kind: total, meaning: "Requests to etcd."}
    - {name: server_etcd_latency, unit: seconds, labels: [operation, type, quantile, bound], kind: server-latency, meaning: "Latency of the requests to etcd."}
    - {name: server_etcd_cores_used, unit: cores, labels: [instance], meaning: "Average number of running threads, for an etcd on this machine."}
    - {name: server_etcd_without_core, unit: cores, labels: [instance], meaning: "Average number of threads waiting for a CPU, for an etcd on this machine."}
    - {name: server_time_in_queues_p99, unit: seconds, labels: [bound], kind: server-latency, meaning: "p99 of the time in APF queues, over all requests, including those that spent no time there."}
    - {name: server_time_in_webhooks_p99, unit: seconds, labels: [bound], kind: server-latency, meaning: "p99 of the time in webhooks, over all requests."}
    - {name: server_time_in_etcd_p99, unit: seconds, labels: [bound], kind: server-latency, meaning: "p99 of the time in etcd, over all requests."}
    - {name: server_watch_cache_initializations, unit: count, labels: [resource], kind: total, meaning: "Times that a watch cache was refilled from etcd."}
    - {name: server_terminated_watchers, unit: watches, labels: [resource], kind: total, meaning: "Watches that the server closed because the client was too slow."}
    - {name: server_objects, unit: objects, labels: [resource], kind: instant, meaning: "Stored objects, which the server counts once a minute."}
    - {name: server_storage_size, unit: bytes, kind: instant, meaning: "Size of etcd's database files; the largest if there are several etcd clusters."}
    - {name: server_observed_since, unit: seconds, kind: instant, meaning: "Unix time from which the label `at` of the periodic scrapes counts."}
    - {name: server_interval_cores_used, unit: cores, labels: [instance, at, length, bound], meaning: "Cores used between two periodic scrapes. `at` and `length` are in seconds."}
    - {name: server_interval_memory, unit: bytes, labels: [instance, at, length, bound], meaning: "Resident memory at a periodic scrape."}
    - {name: server_interval_rate, unit: requests-per-second, labels: [instance, at, length], meaning: "Throughput between two periodic scrapes."}
    - {name: server_interval_latency_p99, unit: seconds, labels: [instance, at, length, bound], kind: server-latency, meaning: "p99 of the request latency between two periodic scrapes."}

- title: Started programs
  reported_in: runs that [start a program](../guides/start-programs.md#time-a-start-and-a-restart)
  example: restart_to_drained < 30s
  by: [host]
  source: program
  labels: [program, bound]
  notes: >-
    The times have a resolution of 50 ms or 4%, whichever is longer. `bound` is `at-least` if the program had not reached the state
    when the observation ended.
  metrics:
    - {name: start_to_drained, unit: seconds, better: lower, min_change: 0.2, column: true, ungated: true, meaning: "Time from the first start until the work queues were drained. Needs `metrics`, and existing objects in the set-up."}
    - {name: restart_to_ready, unit: seconds, role: recovery-time, better: lower, min_change: 0.2, column: true, ungated: true, meaning: "Time from the kill of `restartAt` until `ready`, `metrics` and `webhooks` responded again."}
    - {name: restart_to_drained, unit: seconds, role: recovery-time, better: lower, min_change: 0.2, column: true, meaning: "Time from the kill until the work queues were drained. Needs `metrics`."}

- title: Observed components
  reported_in: runs with [`observe`](../guides/observe.md)
  example: component_memory{component="manager"} max < 512MiB
  by: [host]
  source: component
  notes: |
    The statistic of a threshold selects the label `statistic`. The label `bound` marks an
    [incomplete value](../guides/observe.md#incomplete-values). All values are incomplete if a gap covers the start or the end of the run. A peak is
    also incomplete after an OOM kill, or if a sample is more than 1.8 s late. The mean of a gauge is incomplete if gaps
    cover 5% of the run. Counters bridge such gaps, unless an instance ended or the endpoint has no process metrics. They
    are incomplete if a scraped process restarted.

    The readings of a kubelet do not coincide with the start and the end of a run. CPU time in those two intervals is
    estimated from their own rate and the rate in between. A deleted pod loses the CPU time after its last reading.

    The report's document `timeline` has the series and the first 100 restarts of each component as JSON. A point is
    `[start, end, mean, max]`, with times in Unix seconds. Beyond 240 points, neighbours are merged, which keeps the peaks.
  metrics:
    - {name: component_cpu, unit: cores, labels: [component, statistic, bound], statistics: [max, mean], meaning: "`mean` and `max` of the CPU usage of all instances together."}
    - {name: component_memory, unit: bytes, labels: [component, statistic, bound], statistics: [max, mean], meaning: "`mean` and `max` of their memory: the working set of pods, or the resident memory of processes."}
    - {name: component_instance_cpu, unit: cores, labels: [component, instance, statistic, bound], statistics: [max, mean], meaning: "CPU usage of one pod or process. Only the 12 largest instances are reported, and up to 3 that ran out of memory."}
    - {name: component_instance_memory, unit: bytes, labels: [component, instance, statistic, bound], statistics: [max, mean], meaning: "Memory of one of these instances."}
    - {name: component_cpu_time, unit: seconds, labels: [component, bound], meaning: "CPU time during the run, including idle work."}
    - {name: component_scrapes, unit: count, labels: [component], meaning: "The run's own scrapes of the controller of an operator file."}
    - {name: component_scrape_cpu_time, unit: seconds, labels: [component], meaning: "The part of `component_cpu_time` that these scrapes caused. The controller's costs exclude it."}
    - {name: component_requests, unit: requests, labels: [component, verb, resource, code, bound], meaning: "The controller's requests in the audit log of the local control plane."}
    - {name: component_request_time, unit: seconds, labels: [component, verb, resource, code, bound], meaning: "The API server's total time for these requests, except for watches."}
    - {name: component_cpu_per_request, unit: seconds, labels: [component, bound], meaning: "CPU time per successful request of the run."}
    - {name: component_cpu_per_object, unit: seconds, labels: [component, bound], meaning: "CPU time per object that the run created, excluding its set-up."}
    - {name: component_memory_per_object, unit: bytes, labels: [component, bound], meaning: "Growth of the memory from the start to the peak, per object."}
    - {name: component_growth, unit: varies, labels: [component, of], meaning: "[Growth](../guides/flows.md#growth) of `goroutines`, `heap`, `memory` or `files` per 1,000 finished objects, while a flow's population is steady."}
    - {name: component_growth_low, unit: varies, labels: [component, of], meaning: "Lower end of the growth's 95% confidence interval."}
    - {name: component_growth_high, unit: varies, labels: [component, of], meaning: "Upper end of that interval."}
    - {name: component_cpu_limit, unit: cores, labels: [component], meaning: "Sum of the CPU limits, if every pod has one."}
    - {name: component_memory_limit, unit: bytes, labels: [component], meaning: "Sum of the memory limits, if every pod has one."}
    - {name: component_restarts, unit: count, labels: [component, bound], meaning: "Restarts of containers or processes."}
    - {name: component_oom_kills, unit: count, labels: [component, bound], meaning: "Containers that ran out of memory. Reported only for `pods`."}
    - {name: component_instances, unit: count, labels: [component], meaning: "Largest number of concurrent instances."}
    - {name: component_resolution, unit: seconds, labels: [component], meaning: "Longest time between two readings, apart from gaps. A shorter peak can be missed."}
    - {name: component_leader, unit: count, labels: [component, instance, bound], meaning: "1 if the instance was the elected leader at some time, and 0 for a standby. `bound` is `at-most` if an unobserved replica was the leader for part of the run."}
    - {name: component_bucket_boundary, unit: varies, labels: [component, metric, le], meaning: "A boundary of a bucket from which a quantile of `metric` was interpolated."}
    - {name: component_metric, unit: varies, labels: [component, metric, statistic, bound], statistics: [max, mean, count, rate, p50, p90, p99], meaning: "An entry of `metrics`, with the labels of its selector, summed over series and instances. A gauge has `mean` and `max`; a counter `count`, `rate` and its peak rate `max`; a histogram `count`, `mean`, `p50`, `p90` and `p99`."}

- title: Merged reports
  reported_in: "`merge --threshold`"
  example: start_skew < 100ms
  by: [host]
  source: merge
  notes: >-
    `merge` and runner groups report these metrics. Any other metric that differs between the runners gets the label
    `runner`. More than 16 different values are reduced to three, with the label `of_runners`: `least`, `mean` and
    `greatest`. If a benchmark starts the runners, their metrics also get the label `load`.
  metrics:
    - {name: runners, unit: count, merge: derived, meaning: "Number of merged reports."}
    - {name: start_skew, in: [run, phase], unit: seconds, merge: derived, meaning: "Time between the start of the first runner and the start of the last."}
    - {name: longest_runner, in: [run, phase], unit: seconds, merge: derived, meaning: "Duration of the runner that ran longest."}
    - {name: runner_sent, unit: count, labels: [runner, run], merge: derived, meaning: "Requests that a runner sent. `run` is its run ID."}
    - {name: runner_failed, unit: count, labels: [runner], merge: derived, meaning: "Failed requests of a runner."}
    - {name: runner_achieved_rate, unit: requests-per-second, labels: [runner], merge: derived, meaning: "Requests that a runner sent per second."}
    - {name: runner_p99, unit: seconds, labels: [runner], merge: derived, failures: runner_failed, meaning: "p99 of a runner's response time."}
    - {name: runner_start_offset, unit: seconds, labels: [runner], merge: derived, meaning: "Time between the start of the first runner and the start of this runner."}

- title: Comparisons
  by: [host]
  source: comparison
  labels: [number, measure, verdict, bound, informational]
  notes: >-
    `compare` writes these metrics to its outputs. It takes [tolerances](../guides/regression-testing.md#set-a-tolerance)
    instead of thresholds. `number` and `measure` identify the compared metric, such as a series and `p99`, and `verdict`
    is the result. `bound` marks inexact values, and `informational` a row that does not affect the result. `UNIT` is the unit of the compared metric.
  metrics:
    - {name: before, meaning: "Value before the change."}
    - {name: after, meaning: "Value after the change."}
    - {name: change, unit: ratio, meaning: "Relative change."}
    - {name: change_low, unit: ratio, meaning: "Lower bound of the confidence interval of `change`."}
    - {name: change_high, unit: ratio, meaning: "Upper bound of the confidence interval of `change`."}
    - {name: history, labels: [run, index, start], meaning: "Value in one run of a history. Only the first run after a change point has a `verdict`."}
