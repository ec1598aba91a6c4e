# ClusterLoader2's introductory test: measures the startup latency of a Deployment with ten pods.
# Runs with ClusterLoader2 itself and with
#
#     kperf-host run --plugin pod_startup_latency --set testConfig=examples/workloads/clusterloader2/config.yaml
#
# By default, pod startup phases follow ClusterLoader2's definition since March 2026, with six items per file. For the five items
# of older reports (create_to_schedule, schedule_to_run, run_to_watch, schedule_to_watch, pod_startup), add
# `--set definition=api-2024`.
#
# Variables: CL2_NAMESPACES, CL2_DEPLOYMENTS (in each namespace), CL2_REPLICAS, CL2_QPS, CL2_THRESHOLD, CL2_IMAGE;
# set them with, for example, --set overrides.CL2_REPLICAS=20.
{{$namespaces := DefaultParam .CL2_NAMESPACES 1}}
{{$deployments := DefaultParam .CL2_DEPLOYMENTS 1}}
{{$replicas := DefaultParam .CL2_REPLICAS 10}}
{{$qps := DefaultParam .CL2_QPS 1}}
{{$threshold := DefaultParam .CL2_THRESHOLD "20s"}}

name: test
namespace:
  number: {{$namespaces}}
tuningSets:
- name: steady
  qpsLoad:
    qps: {{$qps}}
steps:
- name: Start measurements
  measurements:
  - Identifier: PodStartupLatency
    Method: PodStartupLatency
    Params:
      action: start
      labelSelector: group = test-pod
      threshold: {{$threshold}}
  - Identifier: WaitForControlledPodsRunning
    Method: WaitForControlledPodsRunning
    Params:
      action: start
      apiVersion: apps/v1
      kind: Deployment
      labelSelector: group = test-deployment
      operationTimeout: 120s
- name: Create deployments
  phases:
  - namespaceRange:
      min: 1
      max: {{$namespaces}}
    replicasPerNamespace: {{$deployments}}
    tuningSet: steady
    objectBundle:
    - basename: test-deployment
      objectTemplatePath: deployment.yaml
      templateFillMap:
        Replicas: {{$replicas}}
- name: Wait for pods to be running
  measurements:
  - Identifier: WaitForControlledPodsRunning
    Method: WaitForControlledPodsRunning
    Params:
      action: gather
- name: Gather measurements
  measurements:
  - Identifier: PodStartupLatency
    Method: PodStartupLatency
    Params:
      action: gather
