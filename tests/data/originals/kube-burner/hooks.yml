# Checks when hooks run, and which hooks are awaited.
jobs:
- name: first
  namespace: hooks
  jobIterations: 2
  qps: 50
  burst: 50
  hooks:
  - {cmd: [sleep, "1"], when: onEachIteration}
  - {cmd: [sleep, "5"], when: beforeJobExecution, background: true}
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1}
- name: second
  namespace: second
  qps: 50
  burst: 50
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1}
