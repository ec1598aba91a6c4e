apiVersion: apps/v1
kind: Deployment
metadata:
  name: web-{{.Iteration}}-{{.Replica}}
spec:
  replicas: {{.podReplicas}}
  selector:
    matchLabels: {app: web-{{.Replica}}}
  template:
    metadata:
      labels: {app: web-{{.Replica}}}
    spec:
      containers:
        - name: pause
          image: registry.k8s.io/pause:3.10
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
