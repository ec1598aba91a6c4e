# Checks the delays between iterations and after a job.
jobs:
- name: first
  namespace: pauses
  jobIterations: 3
  jobIterationDelay: 1s
  jobPause: 2s
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1}
- name: second
  namespace: second
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1}
