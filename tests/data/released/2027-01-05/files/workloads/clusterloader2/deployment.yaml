apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{.Name}}
  labels:
    group: test-deployment
spec:
  replicas: {{.Replicas}}
  selector:
    matchLabels:
      group: test-pod
      name: {{.Name}}
  template:
    metadata:
      labels:
        group: test-pod
        name: {{.Name}}
    spec:
      # Tolerates the taint of KWOK nodes. This has no effect on other nodes.
      tolerations:
      - key: kwok.x-k8s.io/node
        operator: Exists
        effect: NoSchedule
      containers:
      - name: {{.Name}}
        image: {{DefaultParam .CL2_IMAGE "registry.k8s.io/pause:3.10"}}
        securityContext:
          runAsNonRoot: true
          allowPrivilegeEscalation: false
          capabilities: {drop: [ALL]}
          seccompProfile: {type: RuntimeDefault}
        resources:
          requests:
            cpu: 10m
            memory: 10M
