apiVersion: v1
kind: Pod
metadata: {name: "{{.Name}}", labels: {app: claims}}
spec:
  resourceClaims: [{name: gpu, resourceClaimTemplateName: gpu-0}]
  tolerations: [{operator: Exists}]
  containers: [{name: c, image: i, resources: {claims: [{name: gpu}]}}]
