# As agent-sandbox's stress test: Poisson arrivals of claims on a warm pool.
operator: warm claims
setup: [{file: manifests/pool.yaml}, {wait: 1m}]
file: manifests/claim.yaml
rate: 300
arrivals: poisson
duration: 1m
ready: {condition: Ready}
lifetime: 5s
thresholds:
  - {expression: create_to_ready p99 < 1s, window: 10s}
