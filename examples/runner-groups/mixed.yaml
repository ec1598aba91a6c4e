# yaml-language-server: $schema=../../docs/schemas/runner-group.schema.json
# Five runners mix a kperf request type with a third-party generator. Build the generator first:
#
#   (cd examples/plugin-third-party && cargo build --release --target wasm32-wasip2)
#   kperf-host rg run --local 5 --sim --runnergroup examples/runner-groups/mixed.yaml
#
# In a cluster, the component is sent to the runners compressed and verified on arrival. Permissions for kperf's request types are
# derived automatically; a third-party component needs the explicit grants below.
count: 5
name: mixed
readyTimeout: 60
labels: {team: load}
grants: ['get:configmaps@ns-0']
resources:
  requests: {cpu: 100m, memory: 64Mi}
loadProfile:
  version: 1
  description: lists mixed with hot ConfigMap reads
  thresholds: ['response p99 <= 5s']
  specs:
    - rate: 40
      total: 200
      conns: 2
      client: 8
      requests:
        - shares: 30
          staleList: {version: v1, resource: configmaps, namespace: ns-0}
        - shares: 70
          plugin: ../plugin-third-party/target/wasm32-wasip2/release/hot_configmaps.wasm
          config: {namespace: ns-0, keySpaceSize: 20, hotKeys: 3, hotShare: 0.9}
