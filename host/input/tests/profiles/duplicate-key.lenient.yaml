version: 1
specs:
  - total: 1
    total: 2
    requests: [{shares: 1, quorumList: {version: v1, resource: pods}}]
