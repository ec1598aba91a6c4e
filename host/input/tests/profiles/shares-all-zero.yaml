version: 1
specs:
  - total: 1
    requests:
      - {shares: 0, quorumList: {version: v1, resource: pods}}
      - {shares: 0, quorumList: {version: v1, resource: nodes}}
