specs: [{requests: [{shares: 1, quorumList: {version: v1, resource: pods}}]}]
