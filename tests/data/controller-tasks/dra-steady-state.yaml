# As ClusterLoader2's DRA test: short pods on a cluster whose devices are 90% allocated.
operator: DRA churn
setup:
  - {file: manifests/claim-template.yaml}
  - {file: manifests/dra-pod.yaml, count: 2160, ready: true}
file: manifests/dra-pod.yaml
rate: 5
duration: 10m
milestones:
  - name: allocated
    child: {apiVersion: resource.k8s.io/v1, kind: ResourceClaim}
    field: /status/allocation
  - {name: scheduled, condition: PodScheduled}
ready: {condition: Ready}
lifetime: 30s
thresholds: [create_to_ready p99 < 5s, allocated_to_scheduled p99 < 1s]
