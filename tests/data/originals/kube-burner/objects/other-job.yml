apiVersion: v1
kind: Pod
metadata:
  name: other-{{.Iteration}}
  labels: {kube-burner.io/job: other, app: x}
spec:
  containers: [{name: one, image: "registry.k8s.io/pause:3.10"}]
