# Checks whether a job waits for an earlier job's pods in its own namespace.
jobs:
- {name: stuck, namespace: same, qps: 50, burst: 50, preLoadImages: false, waitWhenFinished: false, objects: [{objectTemplate: objects/stuck.yml}]}
- {name: next, namespace: same, qps: 50, burst: 50, preLoadImages: false, maxWaitTimeout: 4s, objects: [{objectTemplate: objects/pod.yml}]}
