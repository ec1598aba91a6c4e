# `kperf-host run` recognises this file by its first key, once the plugin is installed.
watchPropagation: watch events while other clients list
objects: 50
ratePerSecond: 100
listRate: 20
thresholds: ['propagation p99 <= 30s']
