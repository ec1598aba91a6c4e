# As scheduler_perf's mixed churn: schedules pods while nodes and Services come and go.
operator: scheduling under churn
rate: 52
duration: 2m
lifetime: 1s
ready: {field: /metadata/uid}
classes:
  - {name: pods, shares: 50, file: manifests/pod.yaml, ready: {condition: PodScheduled}}
  - {name: nodes, file: manifests/node.yaml}
  - {name: services, file: manifests/service.yaml}
thresholds:
  - create_to_ready{class="pods"} p99 < 1s
