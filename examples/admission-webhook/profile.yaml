# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# Measures the admission latency of pods that a policy allows, and of pods that it denies. Every request is a dry run, so
# no pod is stored. To test your own webhook, remove the policy and its binding, and expect the webhook's status.
version: 1
description: admission of compliant and violating pods
setup:
  - file: policy.yaml
  - file: binding.yaml
  - wait: 3s # The API server loads a new policy asynchronously.
specs:
  - rate: 100
    duration: 30s
    conns: auto
    requests:
      - shares: 9
        request: {name: compliant pod, verb: create, file: compliant-pod.yaml, dryRun: true, expect: 201}
      - shares: 1
        request: {name: violating pod, verb: create, file: violating-pod.yaml, dryRun: true, expect: 403}
thresholds:
  - response{name="compliant pod"} p99 < 200ms
  - response{name="violating pod"} p99 < 200ms
  - errors{name="compliant pod"} ratio < 1%
  - errors{name="violating pod"} count == 0 # A violating pod that is admitted is an error.
