# Checks how the objects of a multi-document template are created and labelled.
jobs:
- name: several
  namespace: several
  jobIterations: 2
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/several.yml, replicas: 1}
  - {objectTemplate: objects/configmap.yml, replicas: 1}
