version: 1
description: 2024
specs:
  - total: 1e3
    requests:
      - {shares: 1, staleGet: {version: v1, resource: pods, namespace: 007, name: 1_000}}
      - {shares: 1, staleGet: {version: v1, resource: pods, namespace: true, name: 0x1F, group: }}
