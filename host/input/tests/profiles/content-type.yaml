version: 1
specs:
  - contentType: xml
    requests: [{shares: 1, quorumList: {version: v1, resource: pods}}]
