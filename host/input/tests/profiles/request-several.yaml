version: 1
specs:
  - total: 1
    requests:
      - {shares: 1, quorumList: {version: v1, resource: pods}, staleList: {version: v1, resource: pods}}
      - {shares: 1, put: {version: v1}, plugin: ./mine.wasm}
