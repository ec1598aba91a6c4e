apiVersion: v1
kind: Pod
metadata: {name: pod-$unique}
spec:
  resourceClaims: [{name: device, resourceClaimTemplateName: device}]
  containers: [{name: pause, image: registry.k8s.io/pause:3.10}]
