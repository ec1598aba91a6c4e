# Checks whether a job waits for the configured status.
jobs:
- name: first
  namespace: wait-options
  qps: 50
  burst: 50
  preLoadImages: false
  objects:
  - objectTemplate: objects/deployment.yml
    replicas: 2
    waitOptions:
      customStatusPaths: [{key: '(.conditions.[] | select(.type == "Available")).status', value: "True"}]
- name: second
  namespace: second
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1}
