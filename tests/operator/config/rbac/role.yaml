apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: widget-operator
rules:
  - apiGroups: [example.com]
    resources: [widgets]
    verbs: [list, watch, update]
  # With OwnerReferencesPermissionEnforcement, the child's blockOwnerDeletion requires widgets/finalizers.
  - apiGroups: [example.com]
    resources: [widgets/status, widgets/finalizers]
    verbs: [update]
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [list, watch, create, update]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
