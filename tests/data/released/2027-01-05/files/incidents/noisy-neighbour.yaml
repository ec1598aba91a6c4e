# yaml-language-server: $schema=../../docs/schemas/incident.schema.json
# Does API Priority and Fairness (APF) protect a small tenant from a noisy one? The noisy tenant's writes wait in a slow webhook
# while holding the seats of their priority level. A server with many seats needs many clients: --set clients=1000.
# Each tenant is a separate user, because administrators are exempt from APF. own-level.yaml adds a tenant with a dedicated
# priority level.
# https://github.com/kubernetes/kubernetes/issues/134196
incident: a neighbour keeps all seats
variables: {clients: 100, delay: 5s}
setup:
  - manifest:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: tenants, namespace: $namespace}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
      subjects:
        - {apiGroup: rbac.authorization.k8s.io, kind: User, name: quiet-tenant}
        - {apiGroup: rbac.authorization.k8s.io, kind: User, name: loud-tenant}
  - count: 100
    manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index, namespace: $namespace}}
loads:
  - name: reads of the quiet tenant
    as: quiet-tenant
    rate: 20
    client: 40
    conns: auto
    requests:
      - request: {path: /api/v1/namespaces/$namespace/configmaps/map-0}
disruptions:
  - name: slow webhook
    webhook: {delay: $delay, resources: [configmaps]}
  - name: writes of the loud tenant
    as: loud-tenant
    client: $clients
    conns: auto
    requests:
      - request: {verb: patch, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$random(100)}, data: {value: $unique}}}
