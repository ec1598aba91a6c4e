version: 1
descripton: misspelt
specs:
  - rat: 10
    requests:
      - shares: 1
        staleList: {version: v1, resource: pods, resorce: pods}
