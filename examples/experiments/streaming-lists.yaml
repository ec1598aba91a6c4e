# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# KEP-5116: the API server's memory during ten concurrent LISTs of large Secrets. README.md has the command.
version: 1
description: streaming list encoding
variables: {streaming: true, secrets: 40}
experiment:
  vary:
    streaming: [false, true]
  repeat: 3
  columns: ['component_memory{component="kube-apiserver"} max as peak memory', 'server_memory{when="before"} as memory before']
controlPlane:
  apiserver:
    featureGates: {StreamingCollectionEncodingToJSON: $streaming, APIResponseCompression: false}
  controllerManager: false
  scheduler: false
setup:
  - count: $secrets
    payload: 1000000
    rate: 20 # Concurrent writes would raise the memory before the measurement.
    manifest: {apiVersion: v1, kind: Secret, metadata: {name: secret-$index}, stringData: {text: $payload}}
specs:
  - total: 30
    client: 10
    conns: 10
    requests:
      - {shares: 1, quorumList: {version: v1, resource: secrets, namespace: $namespace}}
