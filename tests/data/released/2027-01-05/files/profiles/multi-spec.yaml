# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# Three sequential loads over the same connections: conns, contentType and disableHTTP2 come from the first spec. kperf's defaults
# apply only to the first spec, so the other specs set every value.
version: 1
description: warm up, spike, cool down
specs:
  - rate: 50
    duration: 10
    conns: 10
    client: 10
    contentType: json
    requests:
      - {shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}
  - rate: 500
    duration: 10
    conns: 10
    client: 32
    contentType: json
    requests:
      - {shares: 3, staleList: {version: v1, resource: pods, namespace: ns-1, limit: 0}}
      - {shares: 1, quorumGet: {version: v1, resource: pods, namespace: ns-1, name: pod-1}}
  - rate: 50
    total: 500
    conns: 10
    client: 10
    contentType: json
    maxRetries: 3
    requests:
      - {shares: 1, staleGet: {version: v1, resource: nodes, name: node-1}}
