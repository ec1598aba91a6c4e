version: 1
specs:
  - requests:
      - shares: 1
        quorumList: &what {version: v1, resorce: pods}
      - shares: 2
        staleList: {<<: *what, namespace: ns-1}
