# Checks whether a job waits for the previous job's pods.
jobs:
- name: first
  namespace: first
  qps: 50
  burst: 50
  preLoadImages: false
  objects:
  - {objectTemplate: objects/pod.yml, replicas: 2}
- name: second
  namespace: second
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1}
