apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: widget-operator
webhooks:
  - name: mutate.widgets.example.com
    admissionReviewVersions: [v1]
    clientConfig:
      service:
        name: webhook-service
        namespace: widget-system
        path: /mutate-example-com-v1-widget
    failurePolicy: Fail
    sideEffects: None
    rules:
      - apiGroups: [example.com]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [widgets]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: widget-operator
webhooks:
  - name: validate.widgets.example.com
    admissionReviewVersions: [v1]
    clientConfig:
      service:
        name: webhook-service
        namespace: widget-system
        path: /validate-example-com-v1-widget
    failurePolicy: Fail
    sideEffects: None
    rules:
      - apiGroups: [example.com]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [widgets]
