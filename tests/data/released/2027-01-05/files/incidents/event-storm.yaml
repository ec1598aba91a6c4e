# yaml-language-server: $schema=../../docs/schemas/incident.schema.json
# During an outage, Events dominate the write load: every failing pod emits them repeatedly.
incident: a storm of events
variables: {rate: 200}
loads:
  - name: reads of one object
    rate: 20
    client: 20
    conns: auto
    requests:
      - request: {path: /api/v1/namespaces/$namespace}
    thresholds: ['response p99 < 1s', 'errors ratio < 0.1%']
disruptions:
  - name: events
    rate: $rate
    manifest:
      apiVersion: v1
      kind: Event
      metadata: {name: storm-$index, namespace: $namespace}
      involvedObject: {apiVersion: v1, kind: Pod, name: failing, namespace: $namespace}
      reason: BackOff
      message: Back-off restarting failed container
      type: Warning
