# Checks whether a job deletes a namespace created by another job's template, and where an object with an empty namespace is created.
jobs:
- name: first
  namespace: first
  qps: 2
  burst: 1
  preLoadImages: false
  cleanup: false
  objects:
  - {objectTemplate: objects/namespace.yml}
  - {objectTemplate: objects/placed.yml, inputVars: {place: shared}}
  - {objectTemplate: objects/placed.yml, inputVars: {place: ""}}
- name: second
  namespace: shared
  namespacedIterations: false
  qps: 50
  burst: 50
  preLoadImages: false
  cleanup: false
  gc: true
  objects:
  - {objectTemplate: objects/configmap.yml}
