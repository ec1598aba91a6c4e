# yaml-language-server: $schema=../../docs/schemas/operator.schema.json
# Deployments arrive at a steady rate, and each is deleted 2 s after it is available.
# They have no pods, so this runs on any cluster.
operator: a flow of Deployments
rate: 5
duration: 10s
lifetime: 2s
manifest:
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web-$index}
  spec:
    replicas: 0
    selector:
      matchLabels: {app: web-$index}
    template:
      metadata:
        labels: {app: web-$index}
      spec:
        containers: [{name: pause, image: registry.k8s.io/pause:3.10}]
milestones:
  - name: replicaset
    child: {apiVersion: apps/v1, kind: ReplicaSet}
    field: /metadata/uid
ready: {condition: Available}
thresholds:
  - create_to_ready p99 < 5s over 5s
