# yaml-language-server: $schema=../../docs/schemas/incident.schema.json
# Large objects fill etcd, which then rejects writes until it is compacted and defragmented and its alarm is disarmed. Run this
# only on a disposable cluster: --set disposable=true
# https://github.com/kubernetes/kubernetes/issues/94029
incident: the database is full
variables: {count: 2500, rate: 25}
disposable: false
periods: {before: 15s, during: 120s, after: 30s}
setup:
  - count: 100
    manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index, namespace: $namespace}}
loads:
  - name: writes
    rate: 20
    client: 40
    conns: auto
    requests:
      - request: {verb: patch, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$random(100)}, data: {value: $unique}}}
disruptions:
  - name: large objects
    count: $count
    rate: $rate
    payload: 900000
    manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: large-$index, namespace: $namespace}, data: {text: $payload}}
