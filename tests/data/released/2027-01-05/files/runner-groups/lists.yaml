# yaml-language-server: $schema=../../docs/schemas/runner-group.schema.json
# Three runners start together and list and watch the same pods, each at 50 req/s for 10 seconds.
# This file uses only kperf's keys, so kperf can read it too.
#
#   kperf-host rg run --local 3 --sim --runnergroup examples/runner-groups/lists.yaml
#
# In a cluster, the namespace ns-0 must exist:
#
#   kperf-host rg run --runner-image registry.example/kperf-host:1 --runnergroup examples/runner-groups/lists.yaml
count: 3
loadProfile:
  version: 1
  description: cached and consistent lists
  specs:
    - rate: 50
      duration: 10
      conns: 4
      client: auto
      requests:
        - shares: 80
          staleList: {version: v1, resource: pods, namespace: ns-0}
        - shares: 15
          quorumList: {version: v1, resource: pods, namespace: ns-0, limit: 100}
        - shares: 5
          watchList: {version: v1, resource: configmaps, namespace: ns-0}
