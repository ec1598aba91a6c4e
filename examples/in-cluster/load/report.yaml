# The Job stores its report in this ConfigMap. To fetch the report:
#
#   kubectl -n kperf-host get configmap kperf-load-report -o jsonpath='{.binaryData.report\.json\.gz}' | base64 -d | gunzip >report.json
apiVersion: v1
kind: ConfigMap
metadata:
  name: kperf-load-report
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: kperf-load-report
rules:
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [kperf-load-report]
    verbs: [patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: kperf-load-report
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: kperf-load-report
subjects:
  - kind: ServiceAccount
    name: kperf-load
    namespace: kperf-host
