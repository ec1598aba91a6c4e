apiVersion: extensions.agents.x-k8s.io/v1alpha1
kind: SandboxWarmPool
metadata: {name: pool}
spec: {replicas: 2000, sandboxTemplateRef: {name: template}}
