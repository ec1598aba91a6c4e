version: 1
specs:
  - rate: -1
    total: -5
    duration: -3
    conns: -2
    client: -4
    maxRetries: -1
    requests: [{shares: 1, quorumList: {version: v1, resource: pods}}]
