# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# How does the latency of a LIST depend on its encoding and on the number of objects? Runs on any cluster.
version: 1
description: LIST latency by encoding and size
variables: {objects: 10}
experiment:
  vary:
    contentType: [json, protobuf]
    objects: [10, 100]
  repeat: 3
setup:
  - count: $objects
    manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}, data: {text: $padding(1000)}}
specs:
  - rate: 50
    duration: 2s
    conns: auto
    requests:
      - request: {name: list, verb: list, manifest: {apiVersion: v1, kind: ConfigMap}}
