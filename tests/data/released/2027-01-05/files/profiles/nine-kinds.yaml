# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# Every kperf request type, against the simulator's default objects (or a cluster that has them).
version: 1
description: nine kinds
specs:
  - rate: 200
    total: 2000
    conns: 4
    client: 16
    contentType: json
    disableHTTP2: false
    maxRetries: 0
    requests:
      - {shares: 40, staleList: {version: v1, resource: pods, namespace: ns-1, selector: "app=sim", fieldSelector: "spec.nodeName=node-1"}}
      - {shares: 10, quorumList: {version: v1, resource: pods, limit: 500}}
      - {shares: 5, watchList: {version: v1, resource: configmaps}}
      - {shares: 10, staleGet: {version: v1, resource: nodes, name: node-1}}
      - {shares: 10, quorumGet: {version: v1, resource: pods, namespace: ns-1, name: pod-1}}
      - {shares: 2, getPodLog: {namespace: ns-1, name: pod-1, container: app, tailLines: 100, limitBytes: 4096}}
      - {shares: 10, patch: {version: v1, resource: configmaps, namespace: ns-1, name: cm, keySpaceSize: 100, patchType: merge, body: '{"data":{"k":"v"}}'}}
      - {shares: 10, put: {version: v1, resource: configmaps, namespace: ns-1, name: cm, keySpaceSize: 100, payloadSize: 1024}}
      - {shares: 10, postDel: {version: v1, resource: pods, namespace: ns-1, deleteRatio: 0.4, payloadSize: 256}}
