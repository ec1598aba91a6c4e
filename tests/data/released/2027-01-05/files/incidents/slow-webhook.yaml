# yaml-language-server: $schema=../../docs/schemas/incident.schema.json
# Every write waits for its admission webhooks, and each added policy can slow them down. What does a millisecond cost?
# https://github.com/kyverno/kyverno/issues/15832
incident: a webhook gets slow
variables: {delay: 50ms}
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
  - name: reads
    rate: 20
    client: 40
    conns: auto
    requests:
      - request: {path: /api/v1/namespaces/$namespace/configmaps/map-0}
disruptions:
  - name: slow webhook
    webhook: {delay: $delay, resources: [configmaps]}
