# Checks the iteration number passed to objects that are created in every second iteration.
jobs:
- name: repeat
  namespace: repeat
  jobIterations: 5
  iterationsPerNamespace: 2
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/role.yml, replicas: 1, repeatEveryNIterations: 2}
  - {objectTemplate: objects/configmap.yml, replicas: 1}
