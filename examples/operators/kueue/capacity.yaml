# yaml-language-server: $schema=../../../docs/schemas/operator.schema.json
# The quota has room for all Workloads, so only Kueue limits their admission. For `kperf-host search --from 5`.
operator: Kueue's capacity
variables: {quota: 100000, cpu: 1}
setup: [{file: queues.yaml}, {wait: 1s}]
file: workload.yaml
ready: {condition: Admitted}
thresholds:
  - create_to_ready p99 < 5s
