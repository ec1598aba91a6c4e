# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# A minimal profile: 1000 pod LISTs from four clients, without a rate limit.
version: 1
description: quick start
specs:
  - total: 1000
    conns: 2
    client: 4
    requests:
      - shares: 1
        quorumList: {version: v1, resource: pods, limit: 500}
