# yaml-language-server: $schema=../../../docs/schemas/operator.schema.json
# Three sizes of Workloads compete for 20 CPUs. Each holds its quota for its lifetime. Kueue must be running.
operator: Kueue admission
variables: {quota: 20}
setup: [{file: queues.yaml}, {wait: 1s}]
file: workload.yaml
rate: 3
count: 120
ready: {condition: Admitted}
classes:
  - {name: small, shares: 7, lifetime: 200ms, variables: {cpu: 1}}
  - {name: medium, shares: 2, lifetime: 500ms, variables: {cpu: 5}}
  - {name: large, shares: 1, lifetime: 1s, variables: {cpu: 20}}
thresholds:
  - create_to_ready{class="small"} p99 < 5s
  - create_to_ready{class="large"} mean < 1m
