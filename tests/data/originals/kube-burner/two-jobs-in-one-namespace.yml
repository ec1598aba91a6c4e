# Checks how a job treats the previous job's namespace.
jobs:
- name: one
  namespace: shared
  namespacedIterations: false
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1}
- name: two
  namespace: shared
  namespacedIterations: false
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/labelled.yml, replicas: 1}
