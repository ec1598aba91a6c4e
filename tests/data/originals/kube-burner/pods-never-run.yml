# Checks the behaviour after a job whose pods never run.
jobs:
- name: stuck
  namespace: stuck
  qps: 50
  burst: 50
  preLoadImages: false
  maxWaitTimeout: 3s
  objects:
  - {objectTemplate: objects/stuck.yml, replicas: 1}
- name: next
  namespace: next
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1}
