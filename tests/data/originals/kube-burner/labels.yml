# Checks the labels and annotations of namespaces, objects and controllers' pods.
jobs:
- name: labels
  namespace: labels
  qps: 50
  burst: 50
  preLoadImages: false
  namespaceLabels: {team: one}
  namespaceAnnotations: {note: two}
  objects:
  - {objectTemplate: objects/deployment.yml, replicas: 1}
  - {objectTemplate: objects/labelled.yml, replicas: 1}
