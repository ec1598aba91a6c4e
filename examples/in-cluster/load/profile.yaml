version: 1
description: typical LIST requests from controllers and users
specs:
  - rate: 50
    duration: 60
    conns: auto
    requests:
      - {shares: 80, staleList: {version: v1, resource: pods}}
      - {shares: 10, quorumList: {version: v1, resource: pods, limit: 500}}
      - {shares: 10, quorumList: {version: v1, resource: configmaps, limit: 500}}
