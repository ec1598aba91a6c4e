apiVersion: v1
kind: Pod
metadata: {name: pod-$index}
spec: {containers: [{name: pause, image: registry.k8s.io/pause:3.10}]}
