name: claims
tuningSets: [{name: q, qpsLoad: {qps: 20}}]
steps:
- name: Start
  measurements:
  - {identifier: Claims, method: ResourceClaimAllocationLatency, params: {action: start}}
- name: Create a template
  phases:
  - {namespaceRange: {min: 1, max: 1}, replicasPerNamespace: 1, tuningSet: q, objectBundle: [{basename: gpu, objectTemplatePath: template.yaml}]}
- name: Create pods
  phases:
  - {namespaceRange: {min: 1, max: 1}, replicasPerNamespace: 3, tuningSet: q, objectBundle: [{basename: pod, objectTemplatePath: pod.yaml}]}
# Without the field selector, a pod that gets no device would fail this step.
- name: Wait
  measurements:
  - {identifier: Pods, method: WaitForRunningPods, params: {labelSelector: app = claims, fieldSelector: status.phase=Running, desiredPodCount: {{DefaultParam .CL2_RUNNING_PODS 3}}, timeout: 1m}}
# The measurements of one step run concurrently.
- name: Gather
  measurements:
  - {identifier: Claims, method: ResourceClaimAllocationLatency, params: {action: gather}}
