# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# Reads and changes ConfigMaps at a fixed rate. The run creates them in a new namespace, and deletes them afterwards.
version: 1
description: reads and writes of ConfigMaps
setup:
  - count: 50
    manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}, data: {text: $padding(1000)}}
specs:
  - rate: 100 # requests per second
    duration: 10s
    conns: auto # enough connections to reach every API server
    requests:
      - shares: 7
        request: {name: get, verb: get, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$random(50)}}}
      - shares: 1
        request: {name: list, verb: list, manifest: {apiVersion: v1, kind: ConfigMap}}
      - shares: 2
        request:
          name: patch
          verb: patch
          manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$random(50)}, data: {revision: $unique}}
thresholds:
  - response p99 < 500ms
  - errors ratio < 1%
