# The flags of `run`, `check`, `search`, `bench` and `rg run`. kinds.yaml explains the format.

# Exemptions
- exempt: acts only on a terminal
  inputs: {--plain: {}}
- exempt: every run of this relation needs it; run::safeguards::consent tests its effect
  inputs: {--yes: {}}
- exempt: needs the service account of a pod
  inputs: {--in-cluster: {}}
- exempt: needs real programs; `local_control_plane` in tests/cluster tests its effect
  inputs: {--control-plane: {}}
- exempt: changes only the CPU usage or the precision of the load generator
  kinds: [load]
  inputs: {--pile-up: {}, --no-kernel-timestamps: {}, --shards: {}}

- exempt: grants a permission that this run does not need
  kinds: [benchmark, search, Experiment]
  inputs: {--allow-url: {}}
- exempt: grants a permission that this run does not need
  kinds: [Replay, Bench, foreign]
  inputs: {--allow-token: {}, --grant: {}}
- exempt: grants a permission that this run does not need
  kinds: [Generator]
  inputs: {--allow-token: {}}
- exempt: grants a permission that this run does not need
  kinds: [Bench]
  inputs: {--files: {}}
- exempt: applies to objects that this run does not create
  kinds: [Replay]
  inputs: {--keep: {}, --cleanup: {}, --cleanup-timeout: {}, --pod-security-baseline: {}}
- exempt: applies to objects that this run does not create
  kinds: [Bench, ThirdPartyBenchmark]
  inputs: {--cleanup: {}}
- exempt: is the default, and this kind of run has no key that changes it
  kinds: [Generator, incident, operator, Perfscale]
  inputs: {--cleanup: {}}
- exempt: an experiment always deletes the objects of its loads
  kinds: [Experiment]
  inputs: {--cleanup: {}}
- exempt: is the default of a third-party benchmark
  kinds: [ThirdPartyBenchmark]
  inputs: {--pod-security-baseline: {}}
- exempt: decides random choices, of which this run makes none
  kinds: [Replay, Perfscale]
  inputs: {--seed: {}}
- exempt: needs an outage during the measurement; `run::time_limits` and `run::load_interruptions` plant one
  inputs: {--max-outage: {}}
- exempt: a step or a period drops its backlog when it ends, so the counts are the same with any limit
  kinds: [Search, incident]
  inputs: {--max-backlog: {}}

# The check has a fixed workload, so it cannot use the rows that change a file.
- kinds: [Check]
  inputs:
    --scale: {value: 3, effect: {more: request verb=patch}}
    --duration: {value: 8s, effect: {more: request verb=patch}}
    --namespace: {value: ns-0, effect: {more: request verb=patch /ns-0/}}
    --dry-run: {effect: {fewer: request verb=patch}}
    --cleanup: {exempt: the check always deletes its objects}
    --seed: {value: 2, effect: {differs: report/phases/series succeeded=}}
    --tick: {value: 3s, given: {--duration: 4s, --threshold: response p90 < 2s}, effect: {more: report/thresholds p90 passed=false}}
    --keep: {effect: {fewer: request verb=delete propagationPolicy}}
    --max-backlog: {exempt: "the check adds clients on demand, so a light load has no backlog"}
    --disable-compression: {exempt: the responses are too small for the server to compress}
    --allow-token:
      value: ns-0/default=https://localhost:HTTPS_PORT
      given:
        --observe: observe.yaml
        /files/observe.yaml: {observe: [{name: a, url: "https://localhost:HTTPS_PORT/metrics", serviceAccount: ns-0/default, tls: {caFile: endpoint-ca.pem}}]}
      effect: {more: request /token}

# Input
- kinds: [ClusterLoader2]
  inputs:
    --speed: {value: 2}
- kinds: [Perfscale]
  inputs:
    --set: {value: name=marker, named: name}
- kinds: [foreign]
  inputs:
    --namespace: {value: ns-0, named: namespace}
- kinds: [Generator]
  inputs:
    --plugin: {value: stale_get, change: {--config: null, --set: name=node-0}, effect: {more: request node-0?resourceVersion=0}}
    --config: {value: other.yaml, given: {/files/other.yaml: {path: /version?marker}}, effect: {more: request marker}}
    --set: {value: path=/version?marker, effect: {more: request marker}}
    --variables: {value: values.yaml, given: {generator: {path: /version?$a, variables: {a: plain}}, /files/values.yaml: {a: marker}}, effect: {more: request marker}}
- case: unused
  warns: a file of variables may serve other tests too
  kinds: [Generator]
  inputs:
    --variables:
      value: values.yaml
      given: {/files/values.yaml: {a: marker}}
      named: variables
- case: unused
  warns: a file of variables may serve other tests too
  kinds: [Profile, Loads, LocalRunners, RunnerGroup, Search, Operator, OperatorFlow]
  inputs:
    --variables: {value: values.yaml, given: {common/variables: {a: plain}, /files/values.yaml: {a: marker}}}
- kinds: [Replay]
  inputs:
    --set: {value: 'only_users=["alice"]', effect: {fewer: request load=}}
    --variables: {value: values.yaml, given: {/files/values.yaml: {only_users: [alice]}}, effect: {fewer: request load=}}
- kinds: [Bench]
  inputs:
    --config: {value: other.yaml, given: {/files/other.yaml: {configmapAmount: 8, size: 1, runners: 1, total: 1}}, effect: {more: request verb=create /configmaps}}
    --set: {value: configmapAmount=8, effect: {more: request verb=create /configmaps}}
    --variables: {value: values.yaml, given: {/files/values.yaml: {configmapAmount: 8}}, named: variables}
- kinds: [KubeBurner]
  given: {/files/test.yaml/jobs/0/namespace: "{{.name}}", --set: name=plain, /files/values.yaml: {name: marker}}
  inputs:
    --set: {value: name=marker, effect: {more: request marker}}
    --variables: {value: values.yaml, change: {--set: null}, effect: {more: request marker}}
- kinds: [ClusterLoader2]
  given:
    /files/object.yaml/data: {a: "{{DefaultParam .CL2_NAME `plain`}}"}
    /files/values.yaml: {CL2_NAME: marker}
  inputs:
    --set: {value: CL2_NAME=marker, effect: {more: request marker}}
    --variables: {value: values.yaml, effect: {more: request marker}}
- given:
    common/variables: {name: plain}
    common/setup: [{manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: $name}}}]
    /files/values.yaml: {name: marker}
  inputs:
    --set: {value: name=marker, effect: {more: request marker}}
    --variables: {value: values.yaml, effect: {more: request marker}}
- given:
    common/setup: [{file: object.json}]
    generator: {verb: create, file: object.json}
    /files/object.json: &plain {apiVersion: v1, kind: ConfigMap, metadata: {name: plain}}
    /files/other/empty: ""
  inputs:
    --files: {value: other}
- kinds: [Replay]
  inputs:
    --plugin: {value: stale_get, effect: {more: exit 2}}
- kinds: [RunnerGroup]
  inputs:
    --lenient: {given: {common/typo: 1}, effect: {more: request load}}
- kinds: [profile, benchmark]
  inputs:
    --plugin: {value: stale_get, named: plugin}
- inputs:
    --plugin: {value: stale_get}
    --config: {value: test.yaml}
    --profile: {value: test.yaml}
    --runnergroup: {value: other.yaml, given: {/files/other.yaml: {count: 1, loadProfile: {version: 1, spec: {total: 1, requests: [{request: {path: /version?marker}}]}}}}, effect: {more: request marker}}
    --lenient: {given: {--label: [a=1, a=2]}, effect: {more: request}}
    --expect: {value: 404, effect: {more: report/overall/errors 200}}
    --speed: {value: 0.05, named: speed, effect: {delay: [request load=0, request load=3]}}
    --only-user: {value: alice, effect: {fewer: request load=}}
    --exclude-user: {value: bob, effect: {fewer: request load=}}
    --scale-user: {value: bob=3, effect: {more: request load=}}
- case: alone
  kinds: [Profile]
  inputs:
    --profile: {value: other.yaml, given: {/files/other.yaml: {version: 1, spec: {total: 1, requests: [{request: {path: /version?marker}}]}}}, change: {/command: run}, effect: {more: request marker}}

# Load
- kinds: [Replay]
  inputs:
    --live: {given: {--speed: 0.075}, effect: {more: request /metrics}}
    --local: {named: --runners}
    --runner-image: {value: marker, named: --runners}
- kinds: [Generator, Replay]
  inputs:
    --max-backlog: {value: 1, given: {--client: 1, /faults: latency=600ms}, effect: &dropped {differs: report/phases/counters dropped=}}
- inputs:
    --rate: {value: 0.75, effect: {delay: [request load=0, request load=3]}}
    --total: {value: 2, effect: {fewer: request load=}}
    --duration: {value: 50ms, given: {length: null, spec/duration: 1}, effect: {fewer: request load=}}
    --conns: {value: 30, effect: {more: connection}}
    --client: {value: 40, given: {--disable-http2: true, --client: 2}, effect: {more: connection}}
    --disable-http2: {given: {--client: 40, --conns: 2}, effect: {more: connection}}
    --content-type: {value: protobuf, effect: {differs: report/overall received_bytes=}}
    --max-retries: {value: 1, given: {/faults: "respond=429:get:configmaps"}, effect: {differs: report/phases/counters retries=}}
    --user-agent: {value: marker, effect: {more: request agent=marker}}
    --live: {given: {length: 80}, effect: {more: request /metrics}}

# Engine
# Their first request is scheduled after the start, so all requests wait for the same tick.
- kinds: [LocalRunners, IncidentWithRunners, Replay]
  inputs:
    --tick: {value: 5s, given: {--threshold: response p90 < 2s}, effect: {more: exit 3}}
- kinds: [Search]
  inputs:
    --tick: {value: 3s, given: {--step: 4s, --timeout: 32s, --threshold: response p90 < 2s}, effect: {more: report/metrics lowest_rate_missed}}
# The last response must arrive after the end of its period.
- kinds: [incident]
  inputs:
    --drain: {value: 1ms, given: {/faults: latency=600ms}, effect: {more: report/overall/errors}}
- kinds: [KubeBurner]
  inputs:
    --seed: {value: 2, given: {/files/object.yaml/metadata/name: "seed-{{randInt 0 1000000}}"}, effect: &random {differs: request verb=create seed-}}
- kinds: [ClusterLoader2]
  inputs:
    --seed: {value: 2, given: {/files/object.yaml/data: {a: "seed-{{RandInt 1000000}}"}}, effect: *random}
- kinds: [Bench]
  inputs:
    --seed: {value: 2, given: {/files/test.yaml/size: 20}, effect: {differs: 'request verb=create /configmaps "data":'}}
- kinds: [Generator, Replay]
  given:
    --kubeconfig: null
    --sim: nodes=1,namespaces=1,pods=50,configmaps=0
    generator: {path: /api/v1/pods}
    /files/test.log: |
      {"kind":"Event","apiVersion":"audit.k8s.io/v1","level":"Request","auditID":"0","stage":"ResponseComplete","requestURI":"/api/v1/pods","verb":"list","user":{"username":"bob"},"responseStatus":{"code":200},"requestReceivedTimestamp":"2026-06-01T12:00:00.000000Z","stageTimestamp":"2026-06-01T12:00:00.000000Z"}
  inputs:
    --disable-compression: {effect: {differs: report/overall received_bytes=}}
- inputs:
    --seed:
      value: 2
      given: {common/setup: [{manifest: &seeded {apiVersion: v1, kind: ConfigMap, metadata: {name: seed-$random(1000000)}}}], generator: {verb: create, manifest: *seeded}}
      effect: *random
    --shards: {value: 2}
    --pile-up: {value: 0s}
    --no-kernel-timestamps: {}
    --tick: {value: 5s, effect: {delay: [request load=0, request load=3]}}
    --deadline: {value: 10ms, given: &slow {/faults: latency=100ms}, effect: {more: report/overall/errors}}
    --drain: {value: 1ms, given: *slow, effect: {more: report/overall/errors}}
    --max-backlog: {value: 1, given: {/faults: latency=600ms, spec/client: 2, length: 12}, effect: *dropped}
    --disable-compression:
      given:
        common/setup: [{payload: 200000, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: large}, data: {a: $payload}}}]
        request: {name: large, steps: [{path: /api/v1/namespaces/$namespace/configmaps, capture: {encoding: "header:Content-Encoding"}}, {path: "/version?encoding=$encoding"}]}
      effect: {fewer: request encoding=gzip}
    --interval: {value: 100ms, given: {length: 12}, effect: {more: report/intervals}}
    --plugin-memory: {value: 1, effect: {fewer: request load}}

# Target
- inputs:
    --kubeconfig: {value: kubeconfig, effect: {fewer: connection}}
    --context: {value: other, effect: {more: request as=other}}
    --sim: {value: "nodes=1,namespaces=1,pods=0,configmaps=1", change: {--kubeconfig: null}, effect: {fewer: connection}}
    --sim-faults:
      value: respond=500:get:configmaps,respond=500:create:configmaps
      given: {--kubeconfig: null, --sim: "nodes=1,namespaces=1,pods=0,configmaps=1"}
      effect: {more: report/ /errors 500}
    --allow-protected-context: {given: {/env/KPERF_PROTECTED_CONTEXTS: sim}, effect: {more: request}}
    --namespace: {value: ns-0, given: &createsObject {common/setup: [{manifest: *plain}], generator: {verb: apply, manifest: *plain}}, effect: {more: request /ns-0/ fieldManager}}
    --server: &server
      value: https://127.0.0.1:SERVER_PORT
      change: {--kubeconfig: null, --ca-file: ca.pem, /env/KPERF_TOKEN: SERVER_TOKEN}
      given: {/files/kubeconfig.yaml/current-context: other}
      effect: {fewer: request as=other}
- given: {--kubeconfig: null, --server: "https://127.0.0.1:SERVER_PORT", --ca-file: ca.pem, /files/token: SERVER_TOKEN}
  inputs:
    --token: {value: SERVER_TOKEN, effect: &authorised {more: request succeeded=true /api}}
    --token-file: {value: token, effect: *authorised}
    --client-certificate: {value: client.pem, change: {--client-key: client-key.pem}, effect: *authorised}
    --client-key: {value: client-key.pem, given: {--client-certificate: client.pem, --client-key: token}, effect: *authorised}
- given: {--kubeconfig: null, --server: "https://127.0.0.1:SERVER_PORT", --token-file: token, /files/token: SERVER_TOKEN}
  inputs:
    --ca-file: {value: ca.pem, given: {--ca-file: endpoint-ca.pem}, effect: *authorised}
    --insecure-skip-tls-verify: {effect: *authorised}

# Results
- kinds: [operator, Perfscale]
  inputs:
    --raw-data: {effect: &objectFile {more: file report.objects.jsonl}}
- kinds: [KubeBurner]
  given:
    /files/object.yaml: {apiVersion: v1, kind: Pod, metadata: {name: "load-{{.Iteration}}"}, spec: {containers: [{name: a, image: pause}]}}
    /files/test.yaml/global/measurements: [{name: podLatency}]
    /files/test.yaml/jobs/0/waitWhenFinished: true
  inputs:
    --raw-data: {effect: *objectFile}
- warns: only the end of the run shows that no measurement has objects
  kinds: [foreign]
  inputs: {--raw-data: {}}
- kinds: [Search]
  inputs:
    --threshold: {value: response p50 < 1ns, given: {--timeout: 1s}, effect: {more: report/metrics lowest_rate_missed}}
- kinds: [OperatorSearch]
  inputs:
    --threshold: {value: create_to_ready p50 < 1ns, given: {--timeout: 1s}, effect: {more: report/metrics lowest_rate_missed}}
- inputs:
    --threshold: {value: sent < 1, effect: {more: report/thresholds sent passed=false}}
    --output: {value: csv=marker.csv, effect: {more: file marker.csv}}
    --output-set: {value: json.compact=true, effect: {more: "file report.json [lines=1]"}}
    --raw-data: {given: {--output: kperf-json=kperf.json}, effect: {more: report/ latenciesByURL}}
    --label: {value: a=marker, effect: {more: report/labels a=marker}}
    --result: {value: marker.out, effect: {more: file marker.out}}
    --verbose: {effect: {more: stderr DEBUG}}

# Run
- kinds: [KubeBurner, ClusterLoader2]
  inputs:
    --cleanup: {given: {deletesObjects: false}, effect: {more: request verb=delete /namespaces/}}
- kinds: [Bench]
  inputs:
    --dry-run: {effect: {fewer: request verb=create /configmaps}}
    --timeout: {value: 300ms, given: {length: 60}, effect: {fewer: request verb=list /configmaps timeout}}
- kinds: [OperatorSearch]
  inputs:
    --keep: {given: *createsObject, effect: {more: stdout cleanup --run}}
- kinds: [search]
  inputs:
    --timeout: {value: 1s, given: {--to: 80, --timeout: 30s}, effect: {fewer: request load}}
- kinds: [Replay]
  inputs:
    --timeout: {value: 300ms, given: {--speed: 0.1}, effect: {fewer: request load}}
- inputs:
    --dry-run: {effect: {fewer: request load}}
    --timeout: {value: 300ms, given: {length: 60}, effect: {fewer: request load}}
    --keep: {given: *createsObject, effect: {fewer: request verb=delete /namespaces/}}
    --cleanup:
      given:
        request: {request: {verb: create, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: load-$unique, namespace: ns-0}}}}
        profile/cleanup: false
      effect: {more: request verb=delete /ns-0/}
    --cleanup-timeout: {value: 1ns, given: *createsObject, effect: {more: exit 7}}

# Server metrics and Prometheus
- inputs:
    --server-metrics: {value: "off", effect: {fewer: request /metrics}}
    --server-metrics-interval: {value: 100ms, given: {length: 80}, effect: {more: request /metrics}}
    --observe: {value: "marker=http://127.0.0.1:HTTP_PORT/metrics", effect: {more: http /metrics}}
    --allow-token:
      value: ns-0/default=https://localhost:HTTPS_PORT
      given:
        common/observe: [{name: a, url: "https://localhost:HTTPS_PORT/metrics", serviceAccount: ns-0/default, tls: {caFile: endpoint-ca.pem}}]
      effect: {more: request /token}
    --prometheus: {value: "http://127.0.0.1:HTTP_PORT", effect: {more: http query}}
- given:
    --prometheus: https://localhost:HTTPS_PORT
    --prometheus-ca-file: endpoint-ca.pem
    --queries: queries.yaml
    /files/queries.yaml: {scrapeInterval: 100ms, queries: [{name: plain, expr: up}]}
  inputs:
    --queries: {value: other.yaml, given: {/files/other.yaml: {scrapeInterval: 100ms, queries: [{name: marker, expr: up}]}}, effect: {more: report/metrics name=marker}}
    --prometheus-token-file: {value: token, given: {/files/token: marker}, effect: {more: https Bearer marker}}
    --prometheus-basic-auth-file: {value: user, given: {/files/user: "a:b"}, effect: {more: https Basic}}
    --prometheus-ca-file: {value: ca.pem, effect: {fewer: https}}
    --prometheus-insecure-skip-tls-verify: {given: {--prometheus-ca-file: null}, effect: {more: https}}

# Permissions
- kinds: [Generator]
  given: {/plugins: [scripted_generator], --plugin: ./scripted_generator.wasm, generator: {requests: [{path: /api/v1/nodes/node-0}]}}
  inputs:
    --grant: {value: "get:nodes", effect: {more: request verb=get /nodes/node-0}}
- kinds: [operator]
  given: {operator/ready/child: {apiVersion: v1, kind: Secret}, operator/timeout: 100ms}
  inputs:
    --grant: {value: "*:secrets", effect: {more: request /secrets}}
- kinds: [ThirdPartyBenchmark]
  inputs:
    --grant: {value: "get:configmaps", given: {--grant: null}, effect: {more: request load=}}
- given:
    /plugins: [scripted_generator]
    request: {shares: 1, plugin: ./scripted_generator.wasm, config: {requests: [{path: /api/v1/namespaces/ns-0/secrets/marker}]}}
  inputs:
    --grant: {value: "get:secrets", effect: {more: request marker}}
- kinds: [RunnerGroup]
  given: {common/setup: [{start: [sh, -c, touch marker; echo up; sleep 600], ready: {log: up}}]}
  inputs: {--allow: {value: sh, effect: {more: file marker}}}
- inputs:
    --allow: {value: touch, given: {--experiment: experiment.yaml, /files/experiment.yaml: {experiment: {before: [touch, marker]}}}, effect: {more: file marker}}
    --allow-url: {value: "http://127.0.0.1:HTTP_PORT/"}
    --pod-security-baseline: {given: *createsObject, effect: {more: request /namespaces baseline}}

# Runners
- case: pods
  kinds: [profile, incident, Search, Generator, ThirdPartyBenchmark, Bench]
  given: {--local: null, --runner-image: plain, /until: request verb=create /jobs}
  inputs:
    --runner-image: {value: marker, effect: &inJob {more: request /jobs marker}}
    --rg-affinity: {value: a=marker, effect: *inJob}
    --affinity: {value: a=marker, effect: *inJob}
    --runner-requests: {value: cpu=123m, effect: {more: request /jobs 123m}}
    --runner-limits: {value: cpu=123m, effect: {more: request /jobs 123m}}
- case: pods
  kinds: [profile, incident, Search]
  inputs:
    --runner-flowcontrol:
      value: marker:500
      given:
        --local: null
        --runner-image: plain
        --wait: true
        /until: request verb=create /jobs
        # The simulator has no FlowSchemas.
        common/setup:
          - manifest:
              apiVersion: apiextensions.k8s.io/v1
              kind: CustomResourceDefinition
              metadata: {name: flowschemas.flowcontrol.apiserver.k8s.io}
              spec:
                group: flowcontrol.apiserver.k8s.io
                scope: Cluster
                names: {plural: flowschemas, kind: FlowSchema}
                versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]
      effect: {more: request /flowschemas marker}
- case: pods
  kinds: [RunnerGroup]
  given: {--local: null, --runner-image: plain}
  inputs:
    --namespace: {value: marker, effect: {more: request /namespaces/marker/jobs}}
    --wait: {effect: {more: exit 1}}
    --runner-verbosity: {value: 5, effect: {more: request /jobs -v=5}}
    --ready-timeout: {value: 77s, effect: {more: request /configmaps 77000}}
- kinds: [RunnerGroup]
  inputs:
    --runners: {value: 3, effect: {more: request load=}}
    --local: {value: 3, effect: {more: request load=}}
- kinds: [foreign, operator]
  inputs:
    --runners: {value: 2, given: {--local: true}}
- inputs:
    --local: {given: {--local: null, --runners: null}, effect: {more: report/metrics name=runner}}
    --runners: {value: 2, given: {--local: true, --runners: 1}, effect: {more: report/metrics name=runner_sent}}
    --runner-image: {value: marker, given: {/until: request verb=create /jobs}, effect: *inJob}
    --rg-affinity: {value: a=marker}
    --affinity: {value: a=marker}
    --runner-requests: {value: cpu=123m}
    --runner-limits: {value: cpu=123m}
    --runner-flowcontrol: {value: "marker:500"}

# Search
- kinds: [OperatorSearch]
  inputs:
    --precision: {value: 50, given: {--precision: 100, --to: 40, --threshold: sent < 65, --timeout: 16s}, effect: {more: report/phases name=28.3/s}}
- inputs:
    --from: {value: 10, effect: {more: report/phases name=10/s}}
    --to: {value: 40, effect: {more: report/phases name=40/s}}
    --step: {value: 3s, given: {--timeout: 24s}, effect: {more: request load}}
    --precision:
      value: 50
      given: {--precision: 100, --to: 40, --threshold: achieved_rate < 35, --timeout: 24s}
      effect: {more: stderr 28.3}
    --grow: {value: object.yaml, given: {/files/object.yaml: {apiVersion: v1, kind: ConfigMap, metadata: {name: marker}}, --grant: "*:configmaps"}, effect: {more: request verb=create /configmaps}}
    --condition: {value: Ready, given: {--grow: object.yaml, /files/object.yaml: {apiVersion: v1, kind: ConfigMap, metadata: {name: marker}}, --grant: "*:configmaps"}, effect: {more: request verb=watch /configmaps}}

# Virtual nodes
- inputs:
    --vc-affinity: {value: a=marker}
    --kwok-image: {value: marker}
    --nodes-timeout: {value: 1ms}
    --eks: {}
- case: virtual nodes
  given: {/command: bench node10_job1_pod100, /files/test.yaml: {nodes: 1, pods: 1, runners: 1, total: 1}}
  inputs:
    --vc-affinity: {value: a=marker, effect: {more: request verb=create marker}}
    --kwok-image: {value: marker, effect: {more: request verb=create marker}}
    --nodes-timeout: {value: 1ms, effect: {fewer: request verb=create /jobs}}
    --eks: {} # The simulator has no EKS nodes, which the run reports.

# Experiment
- inputs:
    --vary: {value: "context=sim,other", given: {--repeat: 1}, effect: {more: request as=other}}
    --repeat: {value: 2, given: {--repeat: 1}, effect: {more: file /002.json}}
    --experiment: {value: experiment.yaml, given: {/files/experiment.yaml: {experiment: {vary: {context: [other]}}}}, effect: {more: request as=other}}
    --before: {value: touch marker, effect: {more: file marker}}
    --after: {value: touch marker, effect: {more: file marker}}
    --command-timeout: {value: 50ms, given: {--before: sleep 0.5}, effect: {fewer: request}}
    --results-dir: {value: marker, effect: {more: file marker/}}
    --resume: {given: {--repeat: 1, /runs: 2}, effect: {fewer: request}}
    --column: {value: sent as marker, effect: {more: report/documents marker}}
- given: {--vary: "context=sim,other"}
  inputs:
    --baseline: {value: context=other, effect: {more: report/experiment/baseline level=other}}
    --tolerance: {value: 5%, given: {--repeat: 1}, named: tolerance, effect: {differs: report/answer outcome=}, warns: a search that ends at its upper bound is inconclusive with any tolerance}
    --fail-on-inconclusive: {}
