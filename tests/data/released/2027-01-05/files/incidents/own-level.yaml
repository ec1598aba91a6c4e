# yaml-language-server: $schema=../../docs/schemas/incident.schema.json
# Like noisy-neighbour.yaml, plus a second quiet tenant that has a dedicated APF priority level.
incident: a neighbour keeps all seats of the priority level that tenants share
variables: {clients: 100, delay: 5s}
setup:
  - manifest:
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: tenants, namespace: $namespace}
      roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: edit}
      subjects:
        - {apiGroup: rbac.authorization.k8s.io, kind: User, name: quiet-tenant}
        - {apiGroup: rbac.authorization.k8s.io, kind: User, name: protected-tenant}
        - {apiGroup: rbac.authorization.k8s.io, kind: User, name: loud-tenant}
  - manifest:
      apiVersion: flowcontrol.apiserver.k8s.io/v1
      kind: PriorityLevelConfiguration
      metadata: {name: $namespace}
      spec:
        type: Limited
        limited:
          nominalConcurrencyShares: 30
          limitResponse: {type: Queue, queuing: {queues: 16, handSize: 4, queueLengthLimit: 50}}
  - manifest:
      apiVersion: flowcontrol.apiserver.k8s.io/v1
      kind: FlowSchema
      metadata: {name: $namespace}
      spec:
        priorityLevelConfiguration: {name: $namespace}
        matchingPrecedence: 500
        distinguisherMethod: {type: ByUser}
        rules:
          - subjects: [{kind: User, user: {name: protected-tenant}}]
            resourceRules:
              - {verbs: ['*'], apiGroups: ['*'], resources: ['*'], clusterScope: true, namespaces: ['*']}
  - count: 100
    manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index, namespace: $namespace}}
loads:
  - name: reads in the shared level
    as: quiet-tenant
    rate: 20
    client: 40
    conns: auto
    requests:
      - request: {path: /api/v1/namespaces/$namespace/configmaps/map-0}
  - name: reads in a level of their own
    as: protected-tenant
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
