# A short load for trying the gate. For a real gate, use your own request mix, and runs of ten seconds or more.
version: 1
description: regression gate
specs:
  - rate: 100
    total: 50
    requests:
      - shares: 1
        quorumGet: {version: v1, resource: namespaces, name: default}
