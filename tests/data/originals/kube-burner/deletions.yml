# Checks a job's deletion rate, and which objects remain.
jobs:
- name: make
  namespace: deletions
  namespacedIterations: false
  jobIterations: 6
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/labelled.yml, replicas: 2}

- name: delete
  jobType: delete
  qps: 4
  burst: 1
  waitForDeletion: true
  objects:
  - {kind: ConfigMap, apiVersion: v1, labelSelector: {kube-burner.io/job: make}}
