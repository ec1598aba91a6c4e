# yaml-language-server: $schema=../../docs/schemas/operator.schema.json
# A starting point for your own operator: replace Widget with its kind. The operator must be running.
operator: the Widget operator
setup:
  - manifest:
      apiVersion: apiextensions.k8s.io/v1
      kind: CustomResourceDefinition
      metadata: {name: widgets.example.com}
      spec:
        group: example.com
        scope: Namespaced
        names: {kind: Widget, listKind: WidgetList, plural: widgets, singular: widget}
        versions:
          - name: v1
            served: true
            storage: true
            subresources: {status: {}}
            schema:
              openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}
count: 200
rate: 20
manifest:
  apiVersion: example.com/v1
  kind: Widget
  metadata: {name: widget-$index}
  spec: {size: 1}
ready: {condition: Ready}
update:
  spec: {size: 2}
timeout: 1m
# For an operator in the cluster: {service: widget-system/widget-metrics:8080}
metrics: {url: "http://127.0.0.1:8080/metrics", controller: widget}
thresholds:
  - create_to_ready p99 < 5s
  - update_to_reconciled p99 < 5s
  - delete_to_gone p99 < 5s
  - controller_peak_memory < 512MiB
  - controller_requests_per_object <= 10
