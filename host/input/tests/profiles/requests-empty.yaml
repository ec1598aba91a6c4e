version: 1
specs:
  - total: 1
    requests: []
