# A configuration of the generator `request` for `plugin test`: it updates one widget, and retries after a conflict.
name: read-modify-write
steps:
  - name: read
    path: /apis/example.com/v1/namespaces/$namespace/widgets/w-0
    capture: {name: /metadata/name, version: /metadata/resourceVersion}
  - name: update
    verb: update
    file: widget-update.yaml
    retry: {on: 409, from: read, max: 5}
