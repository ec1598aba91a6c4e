# The Job stores its report in this ConfigMap. To fetch the report:
#
#   kubectl -n kperf-host get configmap kperf-benchmark-report -o jsonpath='{.binaryData.report\.json\.gz}' | base64 -d | gunzip >report.json
apiVersion: v1
kind: ConfigMap
metadata:
  name: kperf-benchmark-report
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kperf-benchmark-report
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [kperf-benchmark-report]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kperf-benchmark-report
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kperf-benchmark-report
subjects:
  - kind: ServiceAccount
    name: kperf-benchmark
    namespace: kperf-host
