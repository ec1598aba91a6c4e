# Checks which objects remain with `gc: true`, set globally or for one job.
global: {gc: false}
jobs:
- name: goes
  namespace: goes
  qps: 50
  burst: 50
  gc: true
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1}
  - {objectTemplate: objects/role.yml, replicas: 1}
- name: stays
  namespace: stays
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1}
