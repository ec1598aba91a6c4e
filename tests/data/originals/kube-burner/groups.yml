# Checks the creation order of groups, and which groups are deleted.
jobs:
- name: groups
  namespace: groups
  namespacedIterations: false
  jobIterations: 2
  qps: 50
  burst: 50
  waitForDeletion: true
  objects:
  - {objectTemplate: objects/labelled.yml, replicas: 2, group: {id: 2}}
  - {objectTemplate: objects/configmap.yml, replicas: 2, group: {id: 1, gc: true, pauseBeforeGC: 1s, pauseAfterGC: 1s}}
