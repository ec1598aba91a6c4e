# yaml-language-server: $schema=../../../docs/schemas/operator.schema.json
# Breaks the time until a Job is complete down by the states of its pod.
operator: start-up of Jobs
file: job.yaml
rate: 2
duration: 30s
milestones:
  - {name: pod, child: {apiVersion: v1, kind: Pod}, field: /metadata/uid}
  - {name: scheduled, child: {apiVersion: v1, kind: Pod}, condition: PodScheduled}
  - {name: succeeded, child: {apiVersion: v1, kind: Pod}, field: /status/phase, equals: Succeeded}
ready: {condition: Complete}
failed: [{condition: Failed}]
lifetime: 0s
thresholds:
  - pod_to_scheduled p99 < 5s
  - create_to_ready p99 < 30s
