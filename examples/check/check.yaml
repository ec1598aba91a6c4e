# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# The workload of `kperf-host check`. ConfigMaps of the size of a small pod stand in for pods, so that nothing starts.
# With its metadata, a revision fits into one 4 KiB page of etcd.
# Results are comparable only within one version, so a change of the workload needs a new version in `description`.
version: 1
description: control plane check v1
setup:
  - count: 30
    rate: 20 # Concurrent creations conflict on a ResourceQuota.
    manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: $run-$index}, data: {text: $padding(3000)}}
warmUp: 2s
specs:
  - rate: 25 # five of each entry per second, apart from the watches
    duration: 60s
    conns: auto
    requests:
      - name: get
        request: {path: /api/v1/namespaces/$namespace/configmaps/$run-$random(30)}
      - name: list
        request:
          path: /api/v1/namespaces/$namespace/configmaps
          query: {labelSelector: kperf-host.io/run=$run}
      - name: lifecycle
        steps:
          - name: create
            verb: create
            manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: $run-new-$unique}, data: {text: $padding(3000)}}
          - name: delete
            verb: delete
            manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: $run-new-$unique}}
      - name: patch
        request:
          verb: patch
          manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: $run-$random(30)}, data: {revision: $unique}}
      - name: pod admission
        request:
          verb: create
          dryRun: true
          manifest: # satisfies the Pod Security level `restricted`, and quotas on CPU and memory
            apiVersion: v1
            kind: Pod
            metadata: {name: $run-$unique}
            spec:
              containers:
                - name: pause
                  image: registry.k8s.io/pause:3.10
                  resources: {limits: {cpu: 100m, memory: 64Mi}}
                  securityContext:
                    runAsNonRoot: true
                    allowPrivilegeEscalation: false
                    capabilities: {drop: [ALL]}
                    seccompProfile: {type: RuntimeDefault}
      - name: watch
        shares: 100 # The watches start first, and their shares then stop counting.
        plugin: watch
        config: {version: v1, resource: configmaps, namespace: $namespace, selector: kperf-host.io/run=$run, watchers: 6}
thresholds:
  - kubernetes-api-slos
  - errors ratio <= 1%
