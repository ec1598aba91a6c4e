# Checks the waits and measurements for Jobs and their pods.
name: jobs
tuningSets:
- name: even
  qpsLoad: {qps: 2}
steps:
- name: Start
  measurements:
  - {Method: PodStartupLatency, Identifier: Pods, Params: {action: start, labelSelector: group = jobs, threshold: 1m}}
  - {Method: JobLifecycleLatency, Identifier: Jobs, Params: {action: start, labelSelector: group = jobs}}
  - {Method: WaitForFinishedJobs, Identifier: Wait, Params: {action: start, labelSelector: group = jobs}}
- name: Create
  phases:
  - namespaceRange: {min: 1, max: 1}
    replicasPerNamespace: 4
    tuningSet: even
    objectBundle:
    - {basename: job, objectTemplatePath: objects/job.yaml}
- name: Wait
  measurements:
  - {Method: WaitForFinishedJobs, Identifier: Wait, Params: {action: gather, timeout: 1m}}
- name: Delete
  phases:
  - namespaceRange: {min: 1, max: 1}
    replicasPerNamespace: 2
    tuningSet: even
    objectBundle:
    - {basename: job, objectTemplatePath: objects/job.yaml}
- name: Gather
  measurements:
  - {Method: PodStartupLatency, Identifier: Pods, Params: {action: gather}}
  - {Method: JobLifecycleLatency, Identifier: Jobs, Params: {action: gather, timeout: 1m}}
