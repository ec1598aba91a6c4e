# Checks which objects are created across namespaces, in which order, and when they are deleted.
name: bundles
namespace:
  number: 2
tuningSets:
- name: even
  qpsLoad: {qps: 2}
- name: stepped
  steppedLoad: {burstSize: 4, stepDelay: 2s}
steps:
- name: Create
  phases:
  - namespaceRange: {min: 1, max: 2}
    replicasPerNamespace: 3
    tuningSet: even
    objectBundle:
    - {basename: first, objectTemplatePath: objects/configmap.yaml, templateFillMap: {Value: one}}
    - {basename: second, objectTemplatePath: objects/secret.yaml}
- name: Pause
  measurements:
  - {Method: Sleep, Identifier: pause, Params: {duration: 2s}}
- name: Delete
  phases:
  - namespaceRange: {min: 1, max: 2}
    replicasPerNamespace: 0
    tuningSet: stepped
    objectBundle:
    - {basename: first, objectTemplatePath: objects/configmap.yaml}
    - {basename: second, objectTemplatePath: objects/secret.yaml}
