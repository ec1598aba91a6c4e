# The finding codes that the host reports. tests/library/tests/library/reference/metrics_and_findings/model.rs describes the keys.

- title: Load generator
  by: [host]
  notes: "A warning makes the load generator [degraded, and an error makes it saturated](../guides/troubleshooting.md#the-load-generator-is-degraded-or-saturated)."
  findings:
    - code: self-check/shard-cpu
      severity: [warning, error]
      meaning: "A thread was running or waiting for a CPU 75% of the time (error: 95%). In an open loop with idle clients, this counts only if the send lag affects the latencies."
      fix: "Raise `--shards` if cores are free, lower the rate, or [distribute the load](../guides/distributed-load.md)."
    - code: self-check/send-lag
      severity: [warning, error]
      meaning: "The p99 send lag is at least 1 ms, and may account for 5% of a latency (error: 20 ms and 50%). Or kperf-host was paused for 0.5 s or more."
      fix: "Free one core per thread, or lower the rate."
    - code: self-check/stream-wait
      severity: [info, warning, error]
      meaning: "[Requests waited for an HTTP/2 stream](../guides/troubleshooting.md#requests-wait-for-an-http2-stream)."
      fix: "Raise `--conns`, or use `--conns auto`."
    - code: self-check/connection-wait
      severity: [info, warning]
      meaning: "A DNS lookup or a reconnect delayed a request by 100 ms or more (warning: 1% of the requests waited)."
      fix: "Check the stage that the message names."
    - code: self-check/credential-wait
      severity: [info, warning]
      meaning: "[A renewal of the credentials](../guides/real-clusters.md#authentication) delayed a request by 100 ms or more (warning: 1% of the requests waited)."
      fix: "Renew the credentials before the run, or use credentials that outlast it."
    - code: self-check/clients-busy
      severity: [info]
      meaning: "A request waited 100 ms or more for an idle client."
      fix: "Remove or raise a fixed `--client`. If clients are already added on demand, set a number above their limit."
    - code: self-check/dropped
      severity: [warning, error]
      meaning: "0.1% of the scheduled requests were never sent (error: 10%). Above 1%, the run cannot pass."
      fix: "Remove or raise a fixed `--client`, or lower the rate to the server's capacity."
    - code: self-check/uncounted-drops
      severity: [warning]
      meaning: "At the end of a replay, the plugin failed, or needed over 1 s to list the unsent requests. `dropped` is a lower bound, so no threshold on the load can pass."
      fix: "Add clients, or lower the load."
    - code: self-check/socket-limit
      severity: [warning, error]
      meaning: "Requests failed because the load generator ran out of file descriptors or local ports (error: 0.1% of the requests)."
      fix: "Raise the hard limit on open files, use HTTP/2, or add runners."
    - code: self-check/feed-starved
      severity: [warning, error]
      meaning: "The generator plugin had no request ready for 1% of the sends (error: 25%)."
      fix: "Raise `--shards`, or use a faster generator."
    - code: self-check/rate-missed
      severity: [warning]
      meaning: "An open loop ended before 98% of its planned requests, or more than 10% and 2 s behind its schedule. The run cannot pass."
      fix: "Remove or raise a fixed `--client`, or lower the rate. Limit a finite generator plugin with `total`."
    - code: self-check/no-success
      severity: [error]
      meaning: "No request of the phase succeeded."
      fix: "Check the [error classes](../guides/troubleshooting.md#error-classes)."
    - code: self-check/closed-loop
      severity: [info]
      meaning: "Latency is subject to coordinated omission."
      fix: "Set `--rate`."
    - code: self-check/given-up
      severity: [info]
      meaning: "Requests in flight at the end were abandoned, and count as failed."
      fix: "Raise `--drain`."
    - code: self-check/interrupted
      severity: [info]
      meaning: "The metrics cover only the requests before the interruption."
    - code: self-check/bulk-late
      severity: [warning]
      meaning: "A benchmark's actions started late, because it reached its in-flight limit."
      fix: "Lower its rate, or raise that limit."
    - code: self-check/bulk-rate
      severity: [warning]
      meaning: "The load generator could not produce a benchmark's objects at the planned rate, or was often paused while it had no rate limit. A missed threshold on an object rate is then inconclusive."
      fix: "Lower the rate, or use a faster or idle machine."
    - code: self-check/tracker-cpu
      severity: [warning]
      meaning: "The thread that tracks the objects of a resource was saturated for at least 0.5 s, so watch events got late timestamps. Thresholds treat that time as send lag."
      fix: "Lower the rate, or use a faster or idle machine."

- title: Input
  by: [host]
  findings:
    - code: input/warning
      severity: [warning]
      meaning: "A value is probably a mistake, or the run [accepted input without an effect](common-keys.md#input-takes-effect). The warning is also printed before the run."
      fix: "Change or remove the setting that the message names."

- title: Failed requests
  by: [host]
  findings:
    - code: target/unauthorized
      severity: [warning]
      meaning: "Every request failed with 401."
      fix: "Check the credentials."
    - code: target/forbidden
      severity: [warning]
      meaning: "Every request failed with 403."
      fix: "`--dry-run` lists the missing RBAC permissions. If admission is meant to deny the requests, list 403 under `expect`."
    - code: target/server-message
      severity: [info]
      meaning: "Quotes the server's message for the first failure of a request type with a 4xx or 5xx status other than 401 and 429. A phase has at most 10 messages, and 3 per status. Third-party exporters do not receive this finding."
    - code: target/server-warning
      severity: [warning]
      meaning: "Quotes a `Warning` header, such as that for an unknown field, a deprecated API or an admission policy. A run reports its first 20 distinct warnings, once each. Third-party exporters do not receive this finding."
      fix: "Correct the request. The server drops an unknown field, so such writes [count as failures](../result.md#failed-work)."
    - code: target/backlog
      severity: [warning]
      meaning: "In the second half of an open loop, requests were scheduled faster than they completed."
      fix: "Lower the rate to the measured throughput."
    - code: workflow/unfinished
      severity: [warning]
      meaning: "Iterations of a workflow were still running when a completed load stopped waiting for them. They count against thresholds on the workflow, or make the run inconclusive."
      fix: "Raise `--drain` to wait for them."
    - code: target/content-type
      severity: [warning]
      meaning: "A 2xx response was not an API response."
      fix: "Check the server URL, the proxy and the credentials."
    - code: target/away
      severity: [error]
      meaning: "The server was unreachable for longer than `--max-outage`."
      fix: "Raise `--max-outage`, or set `--duration`."
    - code: target/watches-ended
      severity: [info]
      meaning: "The server or a proxy closed watches, as at a restart, an idle timeout, or after 30 minutes or more. The `watchers` of a load were reopened."
      fix: "If `server_terminated_watchers` is above 0, the watches could not keep up: lower the rate of events or the number of watches."
    - code: run/timeout
      severity: [error]
      meaning: "The load or benchmark reached `--timeout`."
      fix: "Raise `--timeout`. For a planned end of a load, use `--duration`."
    - code: output/failed
      severity: [error]
      meaning: "Another output of the command could not be written. The result of the measurement is unaffected."
      fix: "Standard error has the reason. Retry the export with `kperf-host report`."
    - code: threshold/aborted
      severity: [error]
      meaning: "A threshold with `abortOnFail` failed and ended the load."
      fix: "To run the load to its end, remove `abortOnFail` or set `delayAbortEval`."
    - code: threshold/inconclusive
      severity: [warning]
      meaning: "A metric has no samples, or the [bounds](../result.md#bounds) of its value lie on both sides of the limit. Names the bounds, their reason and the remedy."
    - code: threshold-exceeded
      severity: [warning, error]
      meaning: "A threshold of a benchmark's own file failed, such as that of a kube-burner measurement or of an incident's load. It is a warning if the file does not enforce it."
    - code: threshold-passed
      severity: [info]
      meaning: "A threshold of a benchmark's own file passed."
    - code: threshold/not-evaluated
      severity: [warning]
      meaning: "A benchmark ended before it evaluated a threshold of its own file, for example after an abort, a signal or a timeout. Or the bounds of the value, such as those of a pause of kperf-host, lie on both sides of the limit."
    - code: threshold/window
      severity: [info]
      meaning: "Names the worst window of a threshold that did not fail, unless all windows had the same value, or notes that the run was shorter than the window."
    - code: threshold/slo-coverage
      severity: [warning]
      meaning: "The API call latency SLOs do not apply to some request types of the load."
      fix: "Set thresholds on these request types by name."

- title: Observed components
  by: [host]
  findings:
    - code: observe/no-data
      severity: [warning]
      meaning: "No instance of the component could be read."
      fix: "Fix the error in the message."
    - code: observe/gap
      severity: [warning]
      meaning: "A scrape failed, was late or lacked a metric, so some values are incomplete."
      fix: "Check whether the component was overloaded. For a slow endpoint, increase `interval`."
    - code: observe/missing-metric
      severity: [warning]
      meaning: "The endpoint never exposed a valid value of a metric."
      fix: "Check its name and labels. For CPU and memory, observe the `pods` instead."
    - code: observe/too-short
      severity: [warning]
      meaning: "The measurement contains no two readings of a kubelet or of `metrics.k8s.io`."
      fix: "Measure for at least a minute, or scrape the metrics endpoint of the component."
    - code: observe/limited-source
      severity: [info]
      meaning: "The values come from `metrics.k8s.io`, with the stated resolution, or from one replica behind the metrics API of EKS."
    - code: observe/machine-cpu
      severity: [warning]
      meaning: "The run started a control plane or a program on this machine, and the machine's CPU was saturated for at least 10% of the measured period. Linux only."
      fix: "Lower the load, stop other programs, or use a machine with more cores."
    - code: observe/leader-change
      severity: [info]
      meaning: "More than one instance was the leader during the run."
    - code: observe/growth
      severity: [warning]
      meaning: "The goroutines, heap, memory or open files of a component [grew significantly](../guides/flows.md#growth) while a flow's population was steady."
      fix: "Run a longer flow: a cache stops growing, and a leak does not. The profiles `heap` and `goroutine` show the code."
    - code: observe/no-growth
      severity: [info]
      meaning: "The memory per object is 0. A process can reuse memory from earlier work, so restart it before the run."
    - code: observe/profile
      severity: [info]
      meaning: "A Go profile was saved. The message has the command that opens it."
    - code: observe/missing-profile
      severity: [warning]
      meaning: "A Go profile, or a part of it, could not be saved."
      fix: "Check that the component serves `/debug/pprof` at the observed port or at a container port named `pprof`, and that no other client is recording a CPU profile."
    - code: observe/restart
      severity: [warning]
      meaning: "An instance restarted or ran out of memory."
      fix: "Check its logs and its memory limit."

- title: Server-side metrics
  by: [host]
  findings:
    - code: server/metrics-forbidden
      severity: [info, warning]
      meaning: "The user lacks the permission to read `/metrics`. The run continues without server metrics."
      fix: "Allow `get` on the non-resource URL `/metrics`, or set `--server-metrics=off`."
    - code: server/metrics-missing
      severity: [info, warning]
      meaning: "A scrape failed for another reason, or the periodic scrapes have a gap."
      fix: "Fix the error in the message, or set `--server-metrics=off`."
    - code: server/metrics-cut
      severity: [warning]
      meaning: "The server has too many request types, so some were dropped. A server metric then passes no upper limit."
      fix: "Query Prometheus for the missing types."
    - code: server/instance-out-of-reach
      severity: [info]
      meaning: "The cluster lists an API server instance that is unreachable from this machine."
      fix: "Run inside the cluster to include it."
    - code: server/instance-restarted
      severity: [warning]
      meaning: "An instance reset its counters. Its metrics omit the time from its last scrape to the reset."
      fix: "Check why the instance restarted."
    - code: server/instance-changed
      severity: [warning]
      meaning: "An instance was added or removed, or a load balancer did not route a scrape to it."
      fix: "Repeat the run where [every instance](../reference/metrics.md#which-api-server-instances-are-scraped) is reachable."
    - code: server/uneven-load
      severity: [info, warning]
      meaning: "The API servers received unequal shares of the load, so the results describe only a part of the cluster. The shares include other clients' requests of the same types."
      fix: "Use `--conns auto`, and the address of the load balancer. See [several API servers](../guides/high-availability.md)."
    - code: server/fewer-requests
      severity: [warning]
      meaning: "The server counted fewer requests than the client received responses. Some instances were not scraped, or another server responded."
      fix: "Check for unreachable instances and for proxies."
    - code: server/client-sees-more
      severity: [warning]
      meaning: "The client's latency is over twice the server's, and 10 ms higher. The time was spent in the network, a proxy or the client, or waiting for a server CPU."
      fix: "Run closer to the server, and check its CPU usage."
    - code: server/server-sees-more
      severity: [warning]
      meaning: "The server's latency is over 1.5 times the client's, and 10 ms higher. They did not measure the same requests."
      fix: "Check for other clients that send the same request type."
    - code: server/cpu-used-up
      severity: [info]
      meaning: "The API server used at least 90% of its cores, so its CPU was the bottleneck."
      fix: "Add cores to the server, or lower the rate."
    - code: server/shared-process
      severity: [info]
      meaning: "The API server's process also runs a scheduler or a kubelet, as in k3s. Its CPU and memory figures include theirs."
      fix: "Compare these figures only with those of the same distribution."
    - code: server/webhook-failed-open
      severity: [warning]
      meaning: "Calls of an admission webhook with `failurePolicy: Ignore` failed or timed out, so requests of any client bypassed it. A run is inconclusive if there are several such calls, and they exceed 1% of its writes."
      fix: "Check the webhook's capacity and `timeoutSeconds`. To tolerate such calls, set a threshold on `server_webhook_failed_open`."
    - code: server/window-begins-early
      severity: [info]
      meaning: "The metrics include unmeasured requests: those of a warm-up, of starting runners, or of deletions and node pools between the measured parts of a benchmark."
    - code: server/of-all-groups
      severity: [info]
      meaning: "The metrics cover all runner groups together."
      fix: "Run the groups separately for separate metrics."
    - code: servers-incomplete
      severity: [warning]
      meaning: "A benchmark's server-side counts are incomplete, because instances changed or were unreachable."
      fix: "Repeat the run where every instance is reachable."

- title: Diagnosis
  by: [host]
  notes: "Events and gaps that a [latency breakdown](../guides/diagnosis.md) does not show."
  findings:
    - code: diagnosis/restart
      severity: [warning]
      meaning: "An API server restarted during the period, so no cause is derived from its metrics."
      fix: "Check its log, and its host's kernel log for an out-of-memory kill."
    - code: diagnosis/rejections
      severity: [warning]
      meaning: "More of the load's requests were rejected with HTTP 429 than in the baseline."
      fix: "Give the priority level in the message more seats, or lower its load."
    - code: diagnosis/instance
      severity: [warning]
      meaning: "Only some of the API servers were slower for the same requests, starved of CPU or unresponsive."
      fix: "Check the server that the message names."
    - code: diagnosis/incomplete
      severity: [info]
      meaning: "Part of the latency is unattributed, because server metrics are missing or ambiguous."
      fix: "See [unattributed time](../guides/diagnosis.md#unattributed-time)."

- title: Prometheus queries
  by: [host]
  findings:
    - code: prometheus/failed
      severity: [error]
      meaning: "A query failed, had a partial response, or was skipped."
      fix: "Fix the error in the message, and repeat the queries with `audit`."
    - code: prometheus/warning
      severity: [warning]
      meaning: "Prometheus returned a PromQL annotation, or a matcher on `le` or `quantile` misses series."
      fix: "Check the query."
    - code: prometheus/empty
      severity: [info, warning]
      meaning: "A query had an empty result."
      fix: "Check that the metric is scraped, or set `empty` in the query."
    - code: prometheus/short-window
      severity: [warning]
      meaning: "The window is shorter than two scrape intervals, so rates may be empty."
      fix: "Run longer."
    - code: prometheus/series-cut
      severity: [warning]
      meaning: "Only 100 series are reported. Thresholds are evaluated on all series."
      fix: "Aggregate with `sum by` or `max by`."
    - code: prometheus/limit
      severity: [warning]
      meaning: "A threshold with `severity: warning` did not pass."
    - code: prometheus/ignored-key
      severity: [warning]
      meaning: "A key of the file is ignored."
      fix: "Use the flag that the message names."

- title: Plugins, benchmarks and cleanup
  by: [host]
  notes: "`-v` shows the log of a plugin."
  findings:
    - code: plugin/denied
      severity: [error]
      meaning: "A third-party plugin needs a [grant](../plugins/security.md)."
      fix: "Add the `--grant` flag from the message, if you trust the plugin."
    - code: plugin/memory
      severity: [error]
      meaning: "A plugin exceeded its memory limit."
      fix: "Raise `--plugin-memory`."
    - code: plugin/deadline
      severity: [error]
      meaning: "A plugin call exceeded its time limit."
      fix: "Check the plugin for a slow or endless loop."
    - code: plugin/timeout
      severity: [error]
      meaning: "Only in stored reports of earlier releases: a benchmark reached `--timeout`."
      fix: "Raise `--timeout`."
    - code: plugin/no-free-client
      severity: [error]
      meaning: "Every client holds a watch."
      fix: "Raise `--client`, or set `--duration`."
    - code: plugin/trap
      severity: [error]
      meaning: "The plugin panicked. The report has the measurements until then."
      fix: "Repeat the run with `-v`, and report the bug to the plugin's author."
    - code: plugin/CODE
      severity: [error]
      meaning: "The plugin failed with another error code. The report has the measurements until then."
      fix: "Fix the error in the message."
    - code: plugin-test
      severity: [warning, error]
      meaning: "A check of `plugin test` failed, or found a possible problem."
      fix: "Fix the plugin."
    - code: access/simulator
      severity: [info]
      meaning: "The simulator allowed operations that need grants on a real cluster."
      fix: "Add the `--grant` flags from the message when you target a cluster."
    - code: access/wanted
      severity: [info]
      meaning: "The grants that the plugin requests."
      fix: "Add them if you trust the plugin."
    - code: benchmark/passed
      severity: [info]
      meaning: "The benchmark's own result: it passed."
    - code: benchmark/failed
      severity: [error]
      meaning: "The benchmark's own result: it failed or was inconclusive."
      fix: "See its other findings."
    - code: benchmark/threshold-inconclusive
      severity: [warning]
      meaning: "Like `threshold/inconclusive`, for a threshold that the benchmark evaluates itself, such as that of a search step or of an incident's load."
      fix: "Follow the remedy in the message."
    - code: benchmark/invalid-config
      severity: [info]
      meaning: "The benchmark rejected its configuration, so the exit code is 2. `plugin/failure` has the reason."
    - code: benchmark/no-node
      severity: [warning]
      meaning: "Pods cannot be scheduled. The message has the scheduler's reason."
      fix: "Add nodes, or change the pods' selectors, tolerations or requests."
    - code: benchmark/pods-not-starting
      severity: [warning]
      meaning: "A pod or a workload was rejected, or the pods that the benchmark waits for do not start. The message has the reason."
      fix: "Correct the pod's manifest or image, or the namespace's policy."
    - code: existing-object
      severity: [info]
      meaning: "A CRD or a namespace of `setup` already exists. The run uses it unchanged, and does not delete it."
    - code: api/retries
      severity: [warning]
      meaning: "A benchmark retried transient API errors. Its latencies include the retries."
      fix: "Check the error classes in `api_retries`."
    - code: load/profile
      severity: [warning]
      meaning: "A benchmark's load profile has a warning."
      fix: "Fix the profile."
    - code: load/late-start
      severity: [warning]
      meaning: "A benchmark's load waited at least one second for its generators to compile."
      fix: "Run `kperf-host plugin compile` first. A benchmark avoids the delay by calling `load.validate` at its start."
    - code: check/denied
      severity: [error]
      meaning: "Every operation of `check` is denied. The run is inconclusive, and has no thresholds."
      fix: "Use a namespace in which you have the role `edit`."
    - code: check/skipped
      severity: [warning]
      meaning: "RBAC, an admission policy or a quota denies an operation of `check`, so the operation was not measured."
      fix: "Use a namespace in which you have the role `edit`, or adapt the file of `kperf-host new check` to your policies."
    - code: load/watches-not-held
      severity: [warning, error]
      meaning: "Some `watchers` were never opened, or they were closed for more than half of the load. The run is inconclusive."
      fix: "Raise `--conns` or the `shares` of the watches, or fix their errors, as the message says."
    - code: load/runners
      severity: [error]
      meaning: "The runners of a benchmark's load failed."
      fix: "Fix the error in the message."
    - code: report/left-out
      severity: [warning]
      meaning: "The benchmark exceeded the size limits of the report, and entries were dropped. If these include measurements, a run with thresholds is inconclusive."
      fix: "Measure fewer objects per run."
    - code: cleanup/left
      severity: [error]
      meaning: "There are leftover objects."
      fix: "Run `cleanup --run ID`."
    - code: cleanup/error
      severity: [error]
      meaning: "A cleanup step failed."
      fix: "Run `cleanup --run ID`."
    - code: cleanup/kept
      severity: [info]
      meaning: "Objects were kept because of `--keep`."
      fix: "Run `cleanup --run ID` when you no longer need them."
    - code: cleanup/remaining
      severity: [info]
      meaning: "The load created objects outside a namespace of the run, and keeps them because of `cleanup: false`, `--keep` or kperf's default."
      fix: "Run `cleanup --run ID` when you no longer need them, or pass `--cleanup` next time."
    - code: cleanup/untracked
      severity: [info]
      meaning: "The load created objects [without the run label](../guides/safety-and-cleanup.md#objects-that-are-not-tracked), or may have removed the label."
      fix: "Delete them yourself, or create them in the run's namespace."
    - code: cleanup/note
      severity: [info]
      meaning: "The cleanup has a note."

- title: Comparisons
  by: [host]
  findings:
    - code: compare/left-out
      severity: [warning]
      meaning: "[Invalid runs](../guides/regression-testing.md#which-runs-are-valid), or the outliers of a history, were excluded."
      fix: "Fix the cause, and repeat them."
    - code: compare/outliers
      severity: [warning]
      meaning: "Outliers hide a likely regression."
      fix: "Repeat the outliers."
    - code: compare/not-in-turns
      severity: [info]
      meaning: "The runs were not interleaved, so the difference includes any drift."
      fix: "Alternate the runs before and after the change."
    - code: compare/settings
      severity: [warning]
      meaning: "The runs differ in their load settings, in a benchmark's configuration or files, in the measured components, or in the sampling of a peak."
      fix: "Use the same settings, unless they are the change under test."
    - code: table/settings
      severity: [warning, info]
      meaning: "The rows of a table, or the runs in one row, differ in another setting, or the reports have only hashes of a variable."
      fix: "Add the setting to `--by`, or name the values with `--label`."
    - code: table/empty-column
      severity: [warning]
      meaning: "No run has a value for a column."
      fix: "Check the name, the statistic and the labels of the column."
    - code: compare/unused-tolerance
      severity: [warning]
      meaning: "A tolerance applies to no measured metric, so the gate cannot pass. Or a later tolerance replaces it, or it looks like a ratio, such as `0.05`."
      fix: "Name each of the listed measures at most once, and write the percentage with `%`."
    - code: compare/failed-thresholds
      severity: [warning]
      meaning: "Runs after the change failed their own thresholds, which do not affect a comparison."
      fix: "Check the exit code of each run too."
    - code: table/unreadable
      severity: [warning]
      meaning: "A file is not a readable report. The table lacks that run, so its result is inconclusive."
      fix: "Repeat the run, or remove the file."
    - code: compare/conditions
      severity: [info]
      meaning: "The runs differ in their environment, such as the server's version or feature gates."
      fix: "Check that the difference is intended."
    - code: compare/new
      severity: [info]
      meaning: "Metrics were not compared, because they have no baseline."
    - code: compare/inconclusive
      severity: [warning]
      meaning: "The runs [cannot rule out a regression](../guides/regression-testing.md#when-is-a-gate-inconclusive)."
      fix: "Follow the remedy in the message, such as adding runs."
    - code: compare/no-breakdown
      severity: [info]
      meaning: "A latency regression has no breakdown, because the reports of one side have none."
      fix: "Repeat the runs of that side with this release."
    - code: compare/gone
      severity: [warning]
      meaning: "Metrics were not compared, because the most recent runs lack them."
      fix: "Check whether the load changed."
    - code: not-measured
      severity: [info]
      meaning: "The comparison of a metric was inconclusive. `plugin test` uses this code for a skipped check."
      fix: "Add runs."

- title: Merged reports and runner groups
  by: [host]
  findings:
    - code: merge/absent
      severity: [warning]
      meaning: "A report is missing or was skipped."
      fix: "Check the runner that the message names."
    - code: merge/ended
      severity: [warning]
      meaning: "A run ended early. Its partial measurements are included."
      fix: "Check the runner that the message names."
    - code: merge/verdict
      severity: [info]
      meaning: "Names the runners whose load generator was degraded or saturated."
      fix: "Add runners, or give them more CPU."
    - code: merge/servers
      severity: [info]
      meaning: "The reports come from different servers."
      fix: "Check that this is intended."
    - code: merge/host-versions
      severity: [info]
      meaning: "The reports come from different kperf-host versions."
      fix: "Use one version."
    - code: merge/apart
      severity: [info]
      meaning: "Not all runs overlapped. Durations and rates exclude the gaps."
      fix: "Use a runner group to start the runs together."
    - code: merge/threshold
      severity: [warning]
      meaning: "A threshold cannot be evaluated on merged data, so its worst result is used. Or it passes on the merged data, but not in every run."
    - code: merge/separate-thresholds
      severity: [warning]
      meaning: "The runs of a mixed merge have different thresholds, so each threshold keeps the worst result of its own runs."
    - code: merge/intervals
      severity: [info]
      meaning: "Intervals were omitted from the merged report."
      fix: "See the individual reports."
    - code: merge/metrics
      severity: [info]
      meaning: "Metrics were omitted, because there are too many."
      fix: "See the individual reports."
    - code: merge/objects
      severity: [info]
      meaning: "The details of tracked objects were omitted. Their distributions are merged."
      fix: "See the individual reports."
    - code: merge/raw-data
      severity: [info, warning]
      meaning: "Raw data was omitted."
      fix: "Use `--raw-data`, for every run and for `merge`."
    - code: merge/runners
      severity: [info]
      meaning: "Only some runners have metrics of their own."
      fix: "Raise `--runner-lines`."
    - code: runner-group/clocks
      severity: [warning]
      meaning: "The clocks of the runners differ by more than 2 s."
      fix: "Synchronise the nodes."
    - code: runner-group/estimated-abort
      severity: [warning]
      meaning: "An aborting threshold failed on the requests of single runners, which stopped the load. The group was large, or the API server did not respond."
      fix: "If the threshold passed on the data of the whole group, use a longer window or fewer runners."
    - code: runner-group/idle-time
      severity: [info]
      meaning: "The scrapes also cover the start and the exit of the runners, which [affects CPU times and means](../result.md#scraped-metrics) by more than 5%."
      fix: "Measure for longer."
    - code: runner-group/late-intervals
      severity: [warning]
      meaning: "A benchmark's load has so many runner pods that their intervals arrive late. Its latency breakdown includes later server metrics."
      fix: "Use at most 40 runners."
    - code: runner-group/lost-intervals
      severity: [warning]
      meaning: "The launcher did not receive all intervals of the runners, so windows were evaluated as on stored reports."
      fix: "See the runners' logs. If the intervals do not fit into a ConfigMap, raise `--interval` or use fewer runners."
    - code: runner-group/raw-data
      severity: [warning]
      meaning: "Raw samples did not fit into a runner's report."
      fix: "Raise `reportParts`."
    - code: runner-group/start-skew
      severity: [warning]
      meaning: "The start skew of the runners exceeds 0.1 s and 5% of the shortest phase, which lowers the merged rate."
      fix: "Use a longer load, or give the runners more CPU."

- title: Network benchmarks
  by: [host]
  findings:
    - code: network/worker-lost
      severity: [error]
      meaning: "A worker disconnected and did not reconnect."
      fix: "Check the worker's log and its node."
    - code: network/resumed
      severity: [warning]
      meaning: "Some or all samples come from the journal of an earlier run."
      fix: "To measure them again, use an empty `--state` directory."
    - code: network/cancelled
      severity: [warning]
      meaning: "The run was stopped, or exceeded its deadline, before all samples had finished."
      fix: "Run the benchmark to its end, or raise `--deadline`."
    - code: network/tolerance-not-measured
      severity: [error]
      meaning: "A tolerance has no samples."
      fix: "Check that both paths were measured."
    - code: network/CLASS
      severity: [error]
      meaning: "A measurement failed with this error class, such as `timed_out` or `connection_refused`."
      fix: "Fix the tool's error in the message."
