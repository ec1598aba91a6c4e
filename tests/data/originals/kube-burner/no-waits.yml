# Checks which waits `wait: false` and `waitWhenFinished: false` skip.
jobs:
- name: first
  namespace: no-waits
  qps: 50
  burst: 50
  preLoadImages: false
  waitWhenFinished: false
  objects:
  - {objectTemplate: objects/pod.yml, replicas: 2, wait: false}
- name: second
  namespace: second
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1}
