# Two minutes of Widgets. `goroutines` and `bytes` plant a leak in each.
operator: leaks of the Widget operator
variables: {manager: ./widget-operator, goroutines: 0, bytes: 0}
setup:
  - {file: config/crd/bases, literal: true}
  - start:
      - $manager
      - --workers=4
      - --leak-goroutines=$goroutines
      - --leak-bytes=$bytes
      - --metrics-bind-address=127.0.0.1:$port(metrics)
      - --health-probe-bind-address=0
      - --pprof-bind-address=0
      - --webhook-port=0
    metrics: http://127.0.0.1:$port(metrics)/metrics
manifest:
  apiVersion: example.com/v1
  kind: Widget
  metadata: {name: widget-$index}
  spec: {size: 3}
rate: 20
duration: 2m
lifetime: 2s
ready: {condition: Ready}
