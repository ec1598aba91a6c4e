# Checks a job's creation rate, and the names and labels of its objects.
jobs:
- name: create
  namespace: create
  jobIterations: 3
  qps: 4
  burst: 1
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 3}
  - {objectTemplate: objects/labelled.yml, replicas: 1}
