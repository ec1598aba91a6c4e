# yaml-language-server: $schema=../../../docs/schemas/operator.schema.json
# Runs 100 Jobs, ten at once. Up to two may fail.
operator: ten Jobs at once
file: job.yaml
count: 100
client: 10
ready: {condition: Complete}
failed: [{condition: Failed}]
lifetime: 0s
thresholds:
  - objects_failed <= 2
  - create_to_ready p90 < 30s
