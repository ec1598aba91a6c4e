# Checks which namespaces are created for cluster-scoped objects, objects with a fixed namespace, and objects created once.
jobs:
- name: none-needed
  namespace: none-needed
  jobIterations: 2
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/role.yml, replicas: 1}
  - {objectTemplate: objects/elsewhere.yml, replicas: 1}
- name: once
  namespace: once
  jobIterations: 3
  qps: 50
  burst: 50
  preCreateNamespaces: true
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1, runOnce: true}
