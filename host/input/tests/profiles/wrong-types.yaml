version: one
description: [a]
specs:
  - rate: fast
    total: 1.5
    duration: "60"
    conns: true
    client: {}
    contentType: [json]
    disableHTTP2: maybe
    maxRetries: .inf
    requests: {shares: 1}
  - 7
  - rate: .nan
    requests:
      - 3
      - {shares: x, staleList: []}
      - {shares: 1, plugin: 7}
      - {shares: 1, plugin: ./a.wasm, config: [1]}
      - {shares: 1, plugin: ./a.wasm, config: {a: .inf}}
      - {shares: 1, plugin: ./a.wasm, config: {a: {1: b}}}
      - {shares: 1, plugin: ./a.wasm, config: !tag {a: 1}}
      - {shares: 1, staleGet: {version: v1, name: [a], resource: pods}}
