# A pod for a search of the highest pod creation rate, or with --grow of the highest number of pods.
apiVersion: v1
kind: Pod
metadata: {name: pause}
spec:
  containers:
    - name: pause
      image: registry.k8s.io/pause:3.10
      securityContext:
        runAsNonRoot: true
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
        seccompProfile: {type: RuntimeDefault}
