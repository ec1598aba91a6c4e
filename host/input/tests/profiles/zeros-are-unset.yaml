version: 1
specs:
  - {rate: 0, total: 0, duration: 0, conns: 0, client: 0, contentType: "", maxRetries: 0, requests: [{shares: 1, quorumList: {version: v1, resource: pods}}]}
