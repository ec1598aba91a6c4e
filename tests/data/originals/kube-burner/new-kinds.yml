# Checks that a job can define a kind and create objects of it, and whether kinds may be lower case.
jobs:
- name: define
  namespace: define
  jobIterations: 2
  qps: 2
  burst: 1
  preLoadImages: false
  cleanup: false
  objects:
  - {objectTemplate: objects/definition.yml, runOnce: true}
  - {objectTemplate: objects/role.yml, runOnce: true, replicas: 2}
  - {objectTemplate: objects/gateway.yml}
  - {objectTemplate: objects/none.yml, replicas: 0}
- name: remove
  jobType: delete
  qps: 50
  burst: 50
  objects:
  - {kind: clusterrole, apiVersion: rbac.authorization.k8s.io/v1, labelSelector: {kube-burner.io/job: define}}
