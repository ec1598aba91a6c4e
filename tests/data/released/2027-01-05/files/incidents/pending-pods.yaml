# yaml-language-server: $schema=../../docs/schemas/incident.schema.json
# Thousands of unschedulable pods, which the scheduler retries whenever the cluster changes.
# In https://github.com/kubernetes/kubernetes/issues/98423, the API server ran out of memory.
incident: many pods find no node
variables: {pods: 1000, rate: 100}
loads:
  - name: reads of one object
    rate: 20
    client: 20
    conns: auto
    requests:
      - request: {path: /api/v1/namespaces/$namespace}
    thresholds: ['response p99 < 1s', 'errors ratio < 0.1%']
disruptions:
  - name: pods
    count: $pods
    rate: $rate
    manifest:
      apiVersion: v1
      kind: Pod
      metadata: {name: pending-$index, namespace: $namespace}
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
