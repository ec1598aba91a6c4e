# yaml-language-server: $schema=../../docs/schemas/operator.schema.json
# The time and memory that a controller needs for a burst of objects, as in Flux's benchmark. README.md has the command.
operator: the Deployment controller by object count
experiment:
  vary:
    count: [100, 500, 1000]
  repeat: 3
  columns: [create_to_ready max, controller_peak_memory, controller_cpu]
controlPlane:
  controllerManager:
    flags: {controllers: "deployment,replicaset,serviceaccount", kube-api-qps: 500, kube-api-burst: 1000}
  scheduler: false
rate: 0
manifest:
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web-$index}
  spec:
    replicas: 0 # The control plane has no nodes.
    selector:
      matchLabels: {app: web-$index}
    template:
      metadata:
        labels: {app: web-$index}
      spec:
        containers: [{name: pause, image: "registry.k8s.io/pause:3.10"}]
ready: {condition: Available}
metrics: {component: kube-controller-manager, controller: deployment}
