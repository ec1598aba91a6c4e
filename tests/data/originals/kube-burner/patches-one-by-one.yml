# Checks the patch order and delays with `executionMode: sequential`.
jobs:
- name: make
  namespace: one-by-one
  namespacedIterations: false
  jobIterations: 2
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/labelled.yml, replicas: 1}

- name: patch
  jobType: patch
  jobIterations: 2
  qps: 20
  burst: 20
  executionMode: sequential
  jobIterationDelay: 1s
  objectDelay: 500ms
  objects:
  - kind: ConfigMap
    apiVersion: v1
    labelSelector: {of: make}
    objectTemplate: objects/json-patch.json
    patchType: application/json-patch+json
  - kind: ConfigMap
    apiVersion: v1
    labelSelector: {of: make}
    objectTemplate: objects/merge.json
    patchType: application/merge-patch+json
