version: 1
specs:
  - total: 1
    requests:
      - shares: 1
      - {shares: 1, staleList: null}
      - {}
