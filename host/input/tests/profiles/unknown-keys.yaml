version: 1
descripton: misspelt
specs:
  - rat: 10
    Total: 5
    requests:
      - shares: 1
        staleLst: {version: v1, resource: pods}
      - shares: 1
        share: 1
        staleList: {version: v1, resorce: pods, zzzzzzz: 1}
      - shares: 1
        plugin: ./mine.wasm
        confg: {a: 1}
