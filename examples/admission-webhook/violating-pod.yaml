# Has no security context on purpose, so the policy denies it. Pod Security `restricted` denies it too.
apiVersion: v1
kind: Pod
metadata:
  name: violating-$index
  labels: {load-test: $run}
spec:
  containers:
    - name: app
      image: registry.k8s.io/pause:3.10
