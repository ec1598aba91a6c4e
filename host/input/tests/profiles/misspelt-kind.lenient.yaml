version: 1
specs:
  - requests:
      - {shares: 1, staleLst: {version: v1, resource: pods}}
