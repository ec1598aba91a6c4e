# The finding codes of the built-in benchmarks. tests/library/tests/library/reference/metrics_and_findings/model.rs describes the keys.

- title: Codes that benchmarks share
  by: [plugins]
  findings:
    - code: dry-run
      severity: [info, warning]
      meaning: "A line of the plan of a dry run. A warning names a setting that the real run needs."
    - code: preview-incomplete
      severity: [warning]
      meaning: "The dry run does not list all objects that the run would change."
      fix: "If a list request failed, add the permission."
    - code: inconclusive
      severity: [info, warning]
      meaning: "A benchmark, such as a search or an incident, has no result. `benchmark/failed` has the reason."
      fix: "Fix the cause, and repeat the run."
    - code: not-measured
      severity: [warning, error]
      meaning: "A measurement was skipped or is incomplete. It is an error if nothing could be measured."
      fix: "Provide what the message names, such as a permission or `--prometheus`."
    - code: input/ignored
      severity: [warning]
      meaning: "A setting has no effect. Only `--lenient` and kperf's commands accept such a setting."
      fix: "Change or remove the setting that the message names."
    - code: creation-failed
      severity: [error]
      meaning: "Objects could not be created."
      fix: "Fix the API error in the message."
    - code: creation-timeout
      severity: [error]
      meaning: "Objects failed, or were not running before the timeout."
      fix: "See `not-running`, and raise the timeout if they were only slow."
    - code: not-running
      severity: [warning]
      meaning: "The states of the objects that are not running, and the first false condition. Also the number of running VMIs that are not ready."
      fix: "Fix the cause in the message."
    - code: deletion-timeout
      severity: [error]
      meaning: "Objects or namespaces still existed at the timeout."
      fix: "Check their finalizers, or raise the timeout."

- title: Capacity search
  by: [search]
  findings:
    - code: capacity-uncertain
      severity: [warning]
      meaning: "The real capacity may differ from the result, because the steps were too short or the connections too few."
      fix: "Change the flag that the message names: `--step`, `--timeout` or `--conns`."

- title: Incidents
  by: [incident]
  findings:
    - code: database-full
      severity: [warning]
      meaning: "etcd rejected objects of the incident because it reached its quota."
      fix: "Compact and defragment etcd, then run `etcdctl alarm disarm`."
    - code: late-end
      severity: [warning]
      meaning: "The incident outlasted the measured loads, so the recovery time is unknown."
      fix: "Lower the counts and rates of the incident, or raise `periods.after`."
    - code: command-ended
      severity: [warning]
      meaning: "A command in `disruptions` was still running at the end of the incident, and was terminated."
      fix: "Raise `periods.during` if the command must finish."

- title: Operator benchmarks
  by: [plugins]
  findings:
    - code: objects-missing
      severity: [warning, error]
      meaning: "Objects have no latency: they or their requests failed, the controller did not reconcile them before the timeout, or the update did not change their generation. This is a warning if a threshold limits their number."
      fix: "See [missing objects](../guides/operators.md#missing-objects)."
    - code: controller-metrics
      severity: [warning]
      meaning: "The controller's metrics are incomplete: the endpoint lacks a metric, a scrape failed, the controller restarted, one address reached several processes, or no scrape reached the leader."

- title: ClusterLoader2
  by: [clusterloader2]
  notes: "The plugin `pod_startup_latency` reports these codes. See also the [differences from ClusterLoader2](../migrating/clusterloader2.md)."
  findings:
    - code: step-failed
      severity: [error]
      meaning: "A step or a measurement failed."
      fix: "Fix the error in the message."
    - code: test-config
      severity: [warning]
      meaning: "A setting of the test config is ignored or behaves differently."
    - code: unused-variables
      severity: [info]
      meaning: "No template uses some variables of `--variables` or of the environment."
      fix: "Check their spelling."
    - code: nodes-not-counted
      severity: [info]
      meaning: "`.Nodes` is 1, because the run lacks the permission to list nodes."
      fix: "Set `nodes`."
    - code: other-namespaces
      severity: [warning]
      meaning: "Only the test's own namespaces are watched, because a cluster-wide watch was denied or is too large."
      fix: "Add the permission, or narrow the selector."
    - code: late-actions
      severity: [warning]
      meaning: "Actions started late, so the rate of the tuning set was not achieved."
      fix: "Raise `inFlight`, or lower the rate."
    - code: measured-otherwise
      severity: [info, warning]
      meaning: "A measurement uses another data source or timing than in ClusterLoader2."
      fix: "For a warning, set `--prometheus`."
    - code: threshold-missed
      severity: [warning, error]
      meaning: "The API availability or the scheduling throughput is below its threshold. It is a warning if the file does not enforce it."
    - code: unused-threshold
      severity: [warning]
      meaning: "No request matched an entry of `customThresholds`."
      fix: "Check its verb, resource and scope."
    - code: worst-pods
      severity: [info]
      meaning: "The pods with the highest startup latency."
    - code: earlier-pods
      severity: [warning]
      meaning: "Pods that existed before the measurement are excluded."
      fix: "Start the measurement before the pods are created."
    - code: pods-never-ran
      severity: [error]
      meaning: "Pods never ran."
      fix: "Check the pods that the message names."
    - code: pods-without-times
      severity: [warning]
      meaning: "Pods are excluded from the percentiles, because a timestamp is missing or two watch events arrived together."
      fix: "`pods_without_times` has the counts."
    - code: claims-without-times
      severity: [warning]
      meaning: "ResourceClaims are excluded from the percentiles, because a timestamp is missing or two watch events arrived together."
    - code: no-scheduler-events
      severity: [warning]
      meaning: "There are no `Scheduled` events, so the latencies from and to scheduling are missing."
      fix: "Correct `schedulerName`, or set `definition=watch-2026`."
    - code: unfinished-interval
      severity: [info]
      meaning: "The incomplete last interval of the scheduling throughput counts as a full interval."
    - code: no-schedulers
      severity: [info]
      meaning: "Scheduler metrics were skipped, because the cluster has no control plane node."
      fix: "Set `--prometheus`."
    - code: slowest-calls
      severity: [info]
      meaning: "The API calls with the highest p99."
    - code: no-values
      severity: [info]
      meaning: "A Prometheus query returned no samples."
      fix: "Check that the metric is scraped."
    - code: jobs-incomplete
      severity: [warning]
      meaning: "Not all Jobs completed. Only the completed Jobs are reported."
      fix: "Raise the measurement's `timeout`."
    - code: no-load-balancers
      severity: [warning]
      meaning: "`ServiceCreationLatency` found no load balancers."
      fix: "Check its selector."
    - code: node-excluded
      severity: [warning]
      meaning: "A node is excluded from all load balancers during the measurement."
      fix: "If the run is killed, run the command in the message."
    - code: left-behind
      severity: [error]
      meaning: "A node may still be excluded from load balancers."
      fix: "Run the command in the message."
    - code: clients-missing
      severity: [warning]
      meaning: "Some client pods of the network policy measurement did not start. The others still measure."
      fix: "Check the client pods."
    - code: resource-constraints
      severity: [error]
      meaning: "A system container exceeded its CPU or memory constraint."
    - code: container-restarts
      severity: [warning, error]
      meaning: "A system container restarted more often than allowed. It is a warning if the file does not enforce it."
      fix: "Check the container's log."
    - code: out-of-memory
      severity: [warning, error]
      meaning: "A process was OOM-killed on a node."
      fix: "Raise its memory limit."

- title: kube-burner
  by: [kube-burner]
  notes: "The plugin `kube_burner` reports these codes. See also the [differences from kube-burner](../migrating/kube-burner.md)."
  findings:
    - code: left-out
      severity: [info, warning]
      meaning: "A setting of the file is ignored or behaves differently."
    - code: unhealthy
      severity: [error]
      meaning: "The API server or a node failed the health check."
      fix: "Repair the cluster."
    - code: health-unknown
      severity: [error]
      meaning: "The health of the nodes could not be checked."
      fix: "Allow `list` and `watch` on nodes."
    - code: namespace-found
      severity: [warning]
      meaning: "A namespace already exists. It is reused, and not deleted."
      fix: "Use another namespace to start empty."
    - code: already-there
      severity: [warning]
      meaning: "Objects already exist."
      fix: "Delete them first, or make their names unique."
    - code: no-such-kind
      severity: [error]
      meaning: "The server does not know a kind."
      fix: "Install its CRD, or correct `kind` and `apiVersion`."
    - code: no-match
      severity: [warning]
      meaning: "No object matches the `labelSelector` of a delete job."
      fix: "Check the selector, unless the job only tidies up in advance."
    - code: operation-failed
      severity: [error]
      meaning: "Operations on existing objects failed or were skipped."
      fix: "Fix the error in the message."
    - code: deletion-failed
      severity: [error]
      meaning: "Objects could not be deleted."
      fix: "Fix the API error in the message."
    - code: wait-timeout
      severity: [error]
      meaning: "Objects were not ready before the timeout."
      fix: "Check the objects, or raise `maxWaitTimeout`."
    - code: verification-failed
      severity: [warning, error]
      meaning: "The number of objects differs from the number created. It is an error with `errorOnVerify`."
      fix: "Check for failed creations, and for controllers that delete the objects."
    - code: no-churn
      severity: [warning]
      meaning: "Churn was skipped, because the job created no namespaces."
      fix: "Let the job create namespaces, or churn objects."
    - code: images-pulled
      severity: [info, warning]
      meaning: "The images were pre-pulled. A warning means that the deletion of the preload namespace timed out."
    - code: images-not-pulled
      severity: [warning]
      meaning: "Not all images were pre-pulled, so pod latencies may include image pulls."
      fix: "Fix the cause in the message."
    - code: hook-not-run
      severity: [error]
      meaning: "A hook was denied."
      fix: "Add the flag that the message names, if you trust the file."
    - code: hook-failed
      severity: [error]
      meaning: "A hook could not start, or failed."
      fix: "See its output in the message."
    - code: watch-failed
      severity: [warning]
      meaning: "Requests of a job's `watchers` failed."
      fix: "Check the errors of that phase."
    - code: not-enforced
      severity: [warning]
      meaning: "Connections were open before their NetworkPolicy allowed them."
      fix: "Check that a deny-all policy exists, and that the network plugin enforces it."
    - code: alert
      severity: [info, warning, error]
      meaning: "An alert of an alert profile fired. It has the alert's severity; `critical` is an error."
    - code: query-failed
      severity: [warning]
      meaning: "The Prometheus query of a metric failed, or that of an alert that cannot fail the run."
      fix: "Fix the error in the message."
    - code: too-many-series
      severity: [warning]
      meaning: "Only the first series of a query are reported."
      fix: "Aggregate with `sum by` or `max by`."

- title: perfscale
  by: [perfscale]
  notes: "The plugin `kubevirt_density` reports this code."
  findings:
    - code: workload
      severity: [info, warning]
      meaning: "A setting of the workload is ignored, or [behaves differently](../migrating/perfscale.md#differences-in-workloads)."
