benchmark: qperf-tcp
samples: 2
parameters: {durationSeconds: 1}
pairs: {paths: [loopback, loopback6]}
