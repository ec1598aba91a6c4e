# A kube-burner configuration with the common features, small enough for the simulator:
#   kperf-host run examples/workloads/kube-burner/density.yml --sim
global:
  measurements:
    - name: podLatency
      thresholds:
        - {conditionType: Ready, metric: P99, threshold: 1m}

jobs:
  - name: density
    jobIterations: 4
    qps: 50
    burst: 50
    namespace: density
    objects:
      - objectTemplate: templates/deployment.yml
        replicas: 2
        inputVars: {podReplicas: 3}
      - objectTemplate: templates/configmap.yml
        replicas: 2
    # Replaces half of the iterations once.
    churnConfig: {cycles: 1, percent: 50, delay: 0s, mode: objects}

  - name: label
    jobType: patch
    jobIterations: 2
    qps: 50
    burst: 50
    objects:
      - kind: Deployment
        apiVersion: apps/v1
        objectTemplate: templates/label.yml
        patchType: application/strategic-merge-patch+json
        labelSelector: {kube-burner.io/job: density}

  - name: read
    jobType: read
    qps: 50
    burst: 50
    objects:
      - {kind: ConfigMap, labelSelector: {kube-burner.io/job: density}}

  - name: remove
    jobType: delete
    qps: 50
    burst: 50
    objects:
      - {kind: Deployment, apiVersion: apps/v1, labelSelector: {kube-burner.io/job: density}}
