# yaml-language-server: $schema=../../../docs/schemas/operator.schema.json
# A regression gate between two builds of a controller. Every run starts its own API server and its own process.
# Replace the CRD and the manifest with your own. The flags are those of a Kubebuilder project.
operator: a flow of Widgets
variables: {manager: ./bin/manager}
setup:
  - {file: widget-crd.yaml, literal: true} # or a directory, such as config/crd/bases
  - start:
      - $manager
      - --metrics-bind-address=127.0.0.1:$port(metrics)
      - --metrics-secure=false
      - --health-probe-bind-address=0
    metrics: http://127.0.0.1:$port(metrics)/metrics
manifest:
  apiVersion: example.com/v1
  kind: Widget
  metadata: {name: widget-$index}
  spec: {size: 3}
rate: 5
warmUp: 2s
duration: 10s
lifetime: 1s
ready: {condition: Ready}
