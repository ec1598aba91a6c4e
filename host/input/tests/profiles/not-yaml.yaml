version: 1
specs:
  - rate: [1
    total: 2
