apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: run-as-non-root-$run
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}
  validations:
    - expression: >-
        object.spec.containers.all(container,
          has(container.securityContext) && has(container.securityContext.runAsNonRoot) &&
          container.securityContext.runAsNonRoot)
      message: every container must set securityContext.runAsNonRoot to true
      reason: Forbidden # HTTP 403; the default, Invalid, is HTTP 422.
