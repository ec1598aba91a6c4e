# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# Mixes kperf's request types with a plugin. `plugin` is a built-in name or the path of a component relative to this file (plugin:
# ./mine.wasm). The plugin's settings go under `config`.
version: 1
description: cached lists mixed with a plugin
specs:
  - rate: 100
    duration: 30
    conns: 2
    client: auto
    requests:
      - shares: 80
        staleList: {version: v1, resource: pods, namespace: ns-1}
      - shares: 20
        plugin: quorum_get
        config: {version: v1, resource: pods, namespace: ns-1, name: pod-1}
