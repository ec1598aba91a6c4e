# Applies the policy only to this run's pods in this run's namespace, so that other workloads are unaffected.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: run-as-non-root-$run
spec:
  policyName: run-as-non-root-$run
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: $namespace}
    objectSelector:
      matchLabels: {load-test: $run}
