# yaml-language-server: $schema=../../docs/schemas/load-profile.schema.json
# Ramps up to 300 req/s, holds that rate, and ramps down. Clients and connections are added as the rate requires.
# The HTML report plots latency against the offered rate. This simulator queues requests above 250 req/s:
#
#   kperf-host run examples/profiles/ramp.yaml --sim --sim-faults capacity=250 --output ramp.html
version: 1
description: ramp up, hold, ramp down
specs:
  - stages:
      - {duration: 12s, rate: 300}
      - {duration: 3s, rate: 300}
      - {duration: 9s, rate: 0}
    arrivals: poisson
    conns: auto
    requests:
      - {shares: 1, staleList: {version: v1, resource: nodes}}
