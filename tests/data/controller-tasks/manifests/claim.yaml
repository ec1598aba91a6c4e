apiVersion: extensions.agents.x-k8s.io/v1alpha1
kind: SandboxClaim
metadata: {name: claim-$index}
spec: {sandboxTemplateRef: {name: template}}
