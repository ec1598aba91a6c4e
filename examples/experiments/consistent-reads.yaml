# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# KEP-2340: a consistent LIST that matches nothing, served from etcd or from the watch cache. README.md has the command.
version: 1
description: consistent reads from the cache
variables: {cache: true, objects: 30, size: 1000000}
experiment:
  vary:
    cache: [false, true]
    dataset:
      large: {objects: 30, size: 1000000}
      small: {objects: 5000, size: 1000}
  repeat: 3
  columns: [response p50, server_cores_used as API server CPU, 'component_cpu{component="etcd"} mean as etcd CPU']
controlPlane:
  apiserver:
    featureGates: {ConsistentListFromCache: $cache}
  controllerManager: false
  scheduler: false
setup:
  - count: $objects
    payload: $size
    manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: map-$index}, data: {text: $payload}}
specs:
  - rate: 1
    duration: 10s
    client: 10
    requests:
      - {shares: 1, quorumList: {version: v1, resource: configmaps, namespace: $namespace, selector: no=match}}
