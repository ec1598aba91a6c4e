# As KubeVirt's steady-state test: keeps 100 instances, and replaces them continuously.
operator: VMI churn
file: manifests/vmi.yaml
client: 100
warmUp: 2m
duration: 10m
milestones: [{name: scheduled, field: /status/phase, equals: Scheduled}]
ready: {field: /status/phase, equals: Running}
failed: {field: /status/phase, equals: Failed}
lifetime: 100s
thresholds: [create_to_ready p95 < 45s]
