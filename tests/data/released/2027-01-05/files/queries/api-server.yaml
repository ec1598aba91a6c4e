# yaml-language-server: $schema=../../docs/schemas/queries.schema.json
# Thresholds on an API server's Prometheus metrics. Evaluate them over a run:
#   kperf-host run --profile examples/profiles/nine-kinds.yaml --kubeconfig ~/.kube/config \
#       --prometheus http://127.0.0.1:9090 --queries examples/queries/api-server.yaml
# or over any other time range:
#   kperf-host audit --prometheus http://127.0.0.1:9090 --queries examples/queries/api-server.yaml --last 1h
#
# $window is the length of the time range, and $rate is four scrape intervals. A threshold on a query without results fails,
# unless `empty` overrides that. The first two are the SLOs that Kubernetes itself is tested against.
scrapeInterval: 30s
queries:
  - name: api_latency_p99
    description: Single-object reads and writes; excludes watches and lists.
    expr: >-
      histogram_quantile(0.99, sum by (le, verb) (
      increase(apiserver_request_duration_seconds_bucket{verb=~"GET|POST|PUT|PATCH|APPLY|DELETE",subresource!="log"}[$window])))
    unit: seconds
    thresholds: ["<= 1s"]
  - name: api_list_latency_p99
    expr: >-
      histogram_quantile(0.99, sum by (le) (
      increase(apiserver_request_duration_seconds_bucket{verb="LIST"}[$window])))
    unit: seconds
    empty: pass
    thresholds: ["<= 30s"]
  - name: api_errors
    description: Fraction of requests with a 5xx response.
    expr: >-
      (sum(increase(apiserver_request_total{code=~"5.."}[$window])) or vector(0))
      / sum(increase(apiserver_request_total[$window]))
    unit: ratio
    thresholds: ["<= 0.1%"]
  - name: api_rejected
    expr: sum by (priority_level, reason) (increase(apiserver_flowcontrol_rejected_requests_total[$window]))
    unit: requests
    empty: zero
    severity: warning
    thresholds: ["<= 0"]
  - name: api_cores_used
    expr: sum by (instance) (rate(process_cpu_seconds_total{job=~".*apiserver.*"}[$rate]))
    aggregate: max
    unit: cores
  - name: api_memory
    expr: max by (instance) (process_resident_memory_bytes{job=~".*apiserver.*"})
    aggregate: max
    unit: bytes
  - name: etcd_latency_p99
    expr: >-
      histogram_quantile(0.99, sum by (le, operation) (
      increase(etcd_request_duration_seconds_bucket[$window])))
    unit: seconds
    empty: pass
    severity: warning
    thresholds: ["<= 1s"]
