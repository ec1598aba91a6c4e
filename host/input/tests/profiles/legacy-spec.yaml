version: 1
description: as up to v0.3.4
spec:
  rate: 100
  total: 10
  conns: 2
  client: 4
  contentType: protobuf
  disableHTTP2: yes
  maxRetries: 2
  requests:
    - shares: 60
      staleList: {group: "", version: v1, resource: pods, seletor: app=a, fieldSelector: spec.nodeName=x}
    - shares: 40
      put: {version: v1, resource: configmaps, namespace: ns, name: cm, keySpaceSize: 10, valueSize: 100}
