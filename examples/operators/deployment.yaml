# yaml-language-server: $schema=../../docs/schemas/operator.schema.json
# Measures the Deployment controller of kube-controller-manager, so it runs on any cluster.
# With `--set replicas=1`, the time to readiness includes the startup of a pod.
operator: the Deployment controller
variables: {replicas: 0}
count: 50
rate: 10
manifest:
  apiVersion: apps/v1
  kind: Deployment
  metadata: {name: web-$index}
  spec:
    replicas: $replicas
    selector:
      matchLabels: {app: web-$index}
    template:
      metadata:
        labels: {app: web-$index}
      spec:
        containers:
          - name: pause
            image: registry.k8s.io/pause:3.10
            securityContext:
              runAsNonRoot: true
              allowPrivilegeEscalation: false
              capabilities: {drop: [ALL]}
              seccompProfile: {type: RuntimeDefault}
# The rollout is complete. Available alone stays True throughout a rolling update.
ready:
  - {condition: Available}
  - {field: "/status/conditions/[type=Progressing]/reason", equals: NewReplicaSetAvailable}
  - {field: /status/unavailableReplicas, absent: true}
# A change of the pod template starts a rollout.
update:
  spec:
    template:
      metadata:
        annotations: {revision: "2"}
thresholds:
  - create_to_ready p99 < 5s
  - update_to_reconciled p99 < 2s
