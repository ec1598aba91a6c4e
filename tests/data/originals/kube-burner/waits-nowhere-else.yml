# Checks whether a job waits for pods in other namespaces, and for its own pods if their template names another job.
jobs:
- {name: stuck, namespace: stuck, qps: 50, burst: 50, preLoadImages: false, waitWhenFinished: false, objects: [{objectTemplate: objects/stuck.yml}]}
- name: next
  namespace: next
  qps: 50
  burst: 50
  preLoadImages: false
  maxWaitTimeout: 2m
  verifyObjects: false
  objects:
  - {objectTemplate: objects/pod.yml, waitOptions: {labelSelector: {kube-burner.io/replica: "1"}}}
  - {objectTemplate: objects/other-job.yml}
- {name: last, namespace: last, qps: 50, burst: 50, preLoadImages: false, objects: [{objectTemplate: objects/configmap.yml}]}
