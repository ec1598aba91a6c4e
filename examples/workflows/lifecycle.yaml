# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# Creates a ConfigMap, reads it back by its generated name, and deletes it.
version: 1
description: lifecycle of a ConfigMap
specs:
  - rate: 20 # iterations per second
    duration: 5s
    conns: auto
    requests:
      - name: lifecycle
        steps:
          - name: create
            verb: create
            manifest: {apiVersion: v1, kind: ConfigMap, metadata: {generateName: demo-}, data: {owner: user-$index}}
            capture: {name: /metadata/name}
          - think: 50ms
          - name: read
            path: /api/v1/namespaces/$namespace/configmaps/$name
            capture: {owner: /data/owner}
            check: {owner: {equals: user-$index}}
          - name: delete
            verb: delete
            manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: $name}}
thresholds:
  - workflow_error_ratio < 1%
  - workflow p99 < 2s
