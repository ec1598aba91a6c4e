version: 1
specs:
  - requests:
      - {shares: 1, staleList: {version: v1, resource: pods, selector: a=b, seletor: a=c}}
