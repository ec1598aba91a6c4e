version: 1
specs:
  - conns: 4294967296
    client: 99999999999
    requests: [{shares: 4294967296, quorumList: {version: v1, resource: pods}}]
  - conns: 1
    total: 99999999999999999999
    requests: [{shares: 1, quorumList: {version: v1, resource: pods}}]
