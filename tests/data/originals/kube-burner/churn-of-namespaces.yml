# Checks how churn replaces namespaces, and its delays.
jobs:
- name: churn
  namespace: churn
  jobIterations: 2
  qps: 50
  burst: 50
  churnConfig: {cycles: 2, percent: 100, delay: 2s, mode: namespaces}
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 2}
