apiVersion: argoproj.io/v1alpha1
kind: Workflow
metadata: {name: workflow-$index}
spec: {workflowTemplateRef: {name: hello}}
