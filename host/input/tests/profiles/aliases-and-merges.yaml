version: 1
specs:
  - &first
    rate: 5
    total: 10
    conns: 1
    client: 1
    contentType: json
    requests: &mix
      - shares: 1
        quorumList: &what {version: v1, resource: pods}
      - shares: 2
        staleList: {<<: *what, namespace: ns-1}
  - <<: *first
    rate: 50
    requests: *mix
