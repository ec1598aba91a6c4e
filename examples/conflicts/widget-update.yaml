apiVersion: example.com/v1
kind: Widget
metadata:
  name: $name
  labels: {kperf-host.io/run: $run} # An update replaces the labels, and `cleanup` finds the widget by this one.
  resourceVersion: $version # The update fails with HTTP 409 if the widget has changed since it was read.
spec:
  writer: $unique # The API server does not store an update that changes nothing.
