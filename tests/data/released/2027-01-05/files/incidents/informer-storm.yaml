# yaml-language-server: $schema=../../docs/schemas/incident.schema.json
# Many clients with large caches start at once, as after an operator rollout, and each lists every pod.
# https://github.com/kubernetes/enhancements/issues/3157 describes the impact on API servers.
incident: many informers start at once
variables: {clients: 50, pods: 2000}
setup:
  - count: $pods
    manifest:
      apiVersion: v1
      kind: Pod
      metadata: {name: cached-$index, namespace: $namespace}
      # Matches no node, so the pods never start.
      spec:
        nodeSelector: {kperf-host.io/no-such-node: ""}
        containers:
          - name: app
            image: registry.k8s.io/pause:3.10
            securityContext:
              runAsNonRoot: true
              allowPrivilegeEscalation: false
              capabilities: {drop: [ALL]}
              seccompProfile: {type: RuntimeDefault}
loads:
  - name: reads of one object
    rate: 20
    client: 20
    conns: auto
    requests:
      - request: {path: /api/v1/namespaces/$namespace}
    thresholds: ['response p99 < 1s', 'errors ratio < 0.1%']
disruptions:
  - name: lists of all pods
    client: $clients
    conns: $clients
    requests:
      - request: {path: /api/v1/pods}
