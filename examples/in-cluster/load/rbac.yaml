apiVersion: v1
kind: ServiceAccount
metadata:
  name: kperf-load
---
# Only the permissions that the profile needs. They are cluster-wide because it lists across namespaces.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: kperf-load
rules:
  - apiGroups: [""]
    resources: [pods, configmaps]
    verbs: [list]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: kperf-load
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: kperf-load
subjects:
  - kind: ServiceAccount
    name: kperf-load
    namespace: kperf-host
