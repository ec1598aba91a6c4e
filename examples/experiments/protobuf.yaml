# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# The cost of listing pods as JSON and as protobuf, by the size of the list. README.md has the command.
version: 1
description: JSON against protobuf
variables: {pods: 100, lists: 50}
experiment:
  vary:
    contentType: [json, protobuf]
    pods: [100, 500, 1500]
  repeat: 3
  columns: [response p50, server_cpu, uncompressed_bytes]
controlPlane:
  apiserver:
    featureGates: {APIResponseCompression: false}
  controllerManager: false
  scheduler: false
setup:
  - count: $pods
    manifest:
      apiVersion: v1
      kind: Pod
      metadata:
        name: web-$index
        labels: {app: web, tier: frontend}
      spec:
        containers:
          - name: web
            image: registry.k8s.io/pause:3.10
            ports: [{name: http, containerPort: 8080}]
            env: [{name: LOG_LEVEL, value: info}]
            readinessProbe: {httpGet: {path: /healthz, port: http}}
            resources: {requests: {cpu: 100m, memory: 64Mi}, limits: {memory: 128Mi}}
specs:
  - total: $lists
    requests:
      - {shares: 1, quorumList: {version: v1, resource: pods, namespace: $namespace}}
