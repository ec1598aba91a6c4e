# Checks a job's read rate and order.
jobs:
- name: make
  namespace: reads
  namespacedIterations: false
  jobIterations: 2
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/labelled.yml, replicas: 2}

- name: read
  jobType: read
  jobIterations: 4
  qps: 6
  burst: 2
  objects:
  - {kind: ConfigMap, apiVersion: v1, labelSelector: {of: make}}
