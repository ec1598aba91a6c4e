# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# Measures watch event latency (`watch_delivery`): patches ConfigMaps while 50 watches receive the changes.
version: 1
description: watch event latency
specs:
  - rate: 100
    duration: 10
    client: 60 # Each held watch occupies a client.
    requests:
      - shares: 10
        patch:
          version: v1
          resource: configmaps
          namespace: ns-1
          name: cm
          keySpaceSize: 100
          patchType: merge
          body: '{"data": {"k": "VALUE"}}'
          placeholder: VALUE
      - shares: 90 # The watches start first. The patches then get the whole rate.
        plugin: watch
        config: {version: v1, resource: configmaps, namespace: ns-1, watchers: 50}
