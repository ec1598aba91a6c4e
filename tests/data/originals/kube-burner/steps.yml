# Checks the iterations in each step of an incremental load, and the delays between steps.
jobs:
- name: steps
  namespace: steps
  qps: 50
  burst: 50
  incrementalLoad:
    startIterations: 2
    totalIterations: 6
    stepDelay: 1s
    pattern: {type: linear, linear: {minSteps: 3}}
  objects:
  - {objectTemplate: objects/configmap.yml, replicas: 1}
