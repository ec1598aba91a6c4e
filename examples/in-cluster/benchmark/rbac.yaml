apiVersion: v1
kind: ServiceAccount
metadata:
  name: kperf-benchmark
---
# These permissions are cluster-wide because a benchmark creates namespaces whose names are not known in advance. The host
# restricts the plugin to the run's own namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kperf-benchmark
rules:
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [create, get, list, delete]
  - apiGroups: [""]
    resources: [pods]
    verbs: [create, get, list, watch, delete, deletecollection]
  - apiGroups: [apps]
    resources: [deployments]
    verbs: [create, get, list, watch, delete, deletecollection]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kperf-benchmark
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kperf-benchmark
subjects:
  - kind: ServiceAccount
    name: kperf-benchmark
    namespace: kperf-host
