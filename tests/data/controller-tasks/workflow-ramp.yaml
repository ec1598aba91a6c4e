# As a scalability test of Argo Workflows: a rising rate, in two clusters.
operator: Argo ramp
file: manifests/workflow.yaml
stages: [{duration: 10m, rate: 2100/m}]
milestones: [{name: started, field: /status/startedAt}]
ready: {field: /status/phase, equals: Succeeded}
failed: [{field: /status/phase, equals: Failed}, {field: /status/phase, equals: Error}]
lifetime: 0s
experiment: {vary: {context: [old, new]}, repeat: 3}
