version: 1
specs:
  - total: 5
    duration: 60
    requests: [{shares: 1, quorumList: {version: v1, resource: pods}}]
