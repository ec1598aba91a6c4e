version: 1
specs:
  - {duration: 60, requests: [{shares: 1, quorumList: {version: v1, resource: pods}}]}
  - {total: 5, duration: 60, conns: 9, client: 2, contentType: protobuf, requests: [{shares: 1, quorumList: {version: v1, resource: pods}}]}
