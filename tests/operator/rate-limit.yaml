# For a search. A Widget takes three tokens to become ready, so the operator sustains a third of `qps`.
operator: Widgets behind a rate limit
variables: {manager: ./widget-operator, qps: 15, burst: 30}
setup:
  - {file: config/crd/bases, literal: true}
  - start:
      - $manager
      - --workers=4
      - --kube-api-qps=$qps
      - --kube-api-burst=$burst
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
ready: {condition: Ready}
