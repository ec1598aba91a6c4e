# Checks which objects churn replaces, and when.
jobs:
- name: churn
  namespace: churn-objects
  namespacedIterations: false
  jobIterations: 4
  qps: 50
  burst: 50
  churnConfig: {cycles: 2, percent: 50, delay: 3s, mode: objects}
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1}
  - {objectTemplate: objects/labelled.yml, replicas: 1, churn: false}
