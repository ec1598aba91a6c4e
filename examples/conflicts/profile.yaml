# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# Concurrent read-modify-write loops on 100 custom resources, with retries on conflicts, as controllers do.
version: 1
description: read-modify-write with conflicts
setup:
  - file: widget-crd.yaml
  - {count: 100, file: widget.yaml}
specs:
  - rate: 100 # iterations per second
    duration: 30s
    client: 20 # like a controller's workers; without a limit, retries on a slow server cause ever more conflicts
    requests:
      - name: read-modify-write
        steps:
          - name: read
            method: GET
            path: /apis/example.com/v1/namespaces/$namespace/widgets/w-$random(100)
            capture: {name: /metadata/name, version: /metadata/resourceVersion}
          - think: 50ms # the time that a controller takes to compute its change
          - name: update
            verb: update
            file: widget-update.yaml
            expect: [200, 409]
            retry: {on: 409, from: read, max: 5}
thresholds:
  - workflow{name="read-modify-write"} p99 < 500ms
  - workflow_error_ratio < 0.1%
  - response{name="read-modify-write/update"} p99 < 200ms
