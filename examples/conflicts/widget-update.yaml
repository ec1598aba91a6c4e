apiVersion: example.com/v1
kind: Widget
metadata:
  name: $name
  resourceVersion: $version # The update fails with HTTP 409 if the widget has changed since it was read.
spec:
  writer: $unique # The API server does not store an update that changes nothing.
