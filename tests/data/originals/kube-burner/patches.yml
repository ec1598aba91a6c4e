# Checks a job's patch rate, patch types, and the order of objects and iterations.
jobs:
- name: make
  namespace: patches
  namespacedIterations: false
  jobIterations: 3
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/labelled.yml, replicas: 1}

- name: patch
  jobType: patch
  jobIterations: 3
  qps: 5
  burst: 1
  objects:
  - kind: ConfigMap
    apiVersion: v1
    labelSelector: {of: make}
    objectTemplate: objects/merge.json
    patchType: application/merge-patch+json
