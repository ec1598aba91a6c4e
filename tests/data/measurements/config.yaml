# A test of ClusterLoader2 with most of the measurements that need no helpers in the cluster.
name: all
namespace: {number: 1}
tuningSets: [{name: q, qpsLoad: {qps: 50}}]
steps:
- name: Start
  measurements:
  - {identifier: Throughput, method: SchedulingThroughput, params: {action: start}}
  - {identifier: Jobs, method: JobLifecycleLatency, params: {action: start}}
  - {identifier: Balancers, method: ServiceCreationLatency, params: {action: start, checkIngress: true, waitTimeout: 2m}}
  - {identifier: Ready, method: APIAvailability, params: {action: start, pollFrequency: 100ms, threshold: 50}}
  - {identifier: Calls, method: APIResponsivenessPrometheus, params: {action: start}}
  - {identifier: Tests, method: TestMetrics, params: {action: start, systemPodMetricsEnabled: true}}
  - {identifier: Time, method: Timer, params: {action: start, label: creation}}
  - {identifier: Restarts, method: ContainerRestarts, params: {action: start}}
  - {identifier: Scheduler, method: PrometheusSchedulingMetrics, params: {action: start}}
  - identifier: Latency
    method: GenericPrometheusQuery
    params:
      action: start
      metricName: API latency
      metricVersion: v1
      unit: s
      dimensions: [verb]
      queries:
      - name: Perc99
        query: histogram_quantile(0.99, sum by (verb, le) (increase(apiserver_request_duration_seconds_bucket[%v])))
        threshold: {{DefaultParam .LIMIT 60}}
      - name: Perc50
        query: histogram_quantile(0.5, sum by (verb, le) (increase(apiserver_request_duration_seconds_bucket[%v])))
- name: Create
  phases:
  - namespaceRange: {min: 1, max: 1}
    replicasPerNamespace: 3
    tuningSet: q
    objectBundle:
    - {basename: job, objectTemplatePath: job.yaml}
    - {basename: balancer, objectTemplatePath: service.yaml}
- name: Wait
  measurements:
  {{if DefaultParam .HAS_BALANCERS true}}
  - {identifier: Balancers, method: ServiceCreationLatency, params: {action: waitForReady}}
  {{end}}
  - identifier: Complete
    method: WaitForGenericK8sObjects
    params:
      objectGroup: batch
      objectVersion: v1
      objectResource: jobs
      namespaceRange: {min: 1, max: 1}
      successfulConditions: ["Complete=True"]
      minDesiredObjectCount: {{DefaultParam .JOBS 3}}
      timeout: 2m
  - {identifier: Time, method: Timer, params: {action: stop, label: creation}}
  - {identifier: Sleep, method: Sleep, params: {duration: 0s}}
- name: Delete
  phases:
  - namespaceRange: {min: 1, max: 1}
    replicasPerNamespace: 0
    tuningSet: q
    objectBundle:
    - {basename: balancer, objectTemplatePath: service.yaml}
- name: Gather
  measurements:
  - {identifier: Balancers, method: ServiceCreationLatency, params: {action: waitForDeletion}}
  - {identifier: Balancers, method: ServiceCreationLatency, params: {action: gather}}
  - {identifier: Throughput, method: SchedulingThroughput, params: {action: gather}}
  - {identifier: Jobs, method: JobLifecycleLatency, params: {action: gather}}
  - {identifier: Ready, method: APIAvailability, params: {action: gather}}
  - {identifier: Calls, method: APIResponsivenessPrometheus, params: {action: gather}}
  - {identifier: Tests, method: TestMetrics, params: {action: gather, systemPodMetricsEnabled: true}}
  - {identifier: Time, method: Timer, params: {action: gather}}
  - {identifier: Restarts, method: ContainerRestarts, params: {action: gather}}
  - {identifier: Scheduler, method: PrometheusSchedulingMetrics, params: {action: gather}}
  - {identifier: Latency, method: GenericPrometheusQuery, params: {action: gather, enableViolations: true}}
