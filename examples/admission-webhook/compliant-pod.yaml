apiVersion: v1
kind: Pod
metadata:
  name: compliant-$index
  labels: {load-test: $run}
spec:
  containers:
    - name: app
      image: registry.k8s.io/pause:3.10
      securityContext:
        runAsNonRoot: true
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
        seccompProfile: {type: RuntimeDefault}
