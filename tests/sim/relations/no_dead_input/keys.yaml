# The keys of load profiles, runner group files, incident files and operator files. kinds.yaml explains the format.

# Exemptions
- exempt: a search sets the rate, the length and the name of each step, as documented
  kinds: [search]
  inputs: {spec.rate: {at: spec}, spec.total: {at: spec}, spec.duration: {at: spec}, spec.name: {at: spec}, operator.count: {at: operator}, operator.rate: {at: operator}, operator.duration: {at: operator}}
- exempt: a search sets the rate, the length and the name of each step, as documented
  case: with total
  kinds: [search]
  inputs: {spec.duration: {at: spec}}
- exempt: it needs a started program; `monitoring::observe_programs` and `tests/cluster/local_figures.rs` cover it
  inputs: {operator.metrics.component: {at: operator/metrics}}
- exempt: the description of a search is its result
  kinds: [search]
  inputs: {profile.description: {at: profile}, operator.operator: {at: operator}}
- exempt: an experiment always deletes the objects of its loads
  kinds: [Experiment]
  inputs: {profile.cleanup: {at: profile}}
- exempt: needs real programs; `local_control_plane` in tests/cluster tests its effect
  at: common
  inputs:
    common.controlPlane.etcd: {}
    common.controlPlane.etcd.flags: {}
    common.controlPlane.nodes: {}
    common.controlPlane.apiserver: {}
    common.controlPlane.apiserver.flags: {}
    common.controlPlane.apiserver.featureGates: {}
    common.controlPlane.controllerManager: {}
    common.controlPlane.controllerManager.flags: {}
    common.controlPlane.controllerManager.featureGates: {}
    common.controlPlane.scheduler: {}
    common.controlPlane.scheduler.flags: {}
    common.controlPlane.scheduler.featureGates: {}

# Common keys
- at: common
  inputs:
    common.setup: {value: [{manifest: &marked {apiVersion: v1, kind: ConfigMap, metadata: {name: marker}}}], effect: &marker {more: request marker}}
    common.variables: {value: {name: marker}, given: {common/variables: {name: plain}, common/setup: [{manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: $name}}}]}, effect: *marker}
    common.observe: {value: [&component {name: a, url: "http://127.0.0.1:HTTP_PORT/metrics"}], effect: {more: http /metrics}}
    common.controlPlane: {value: {nodes: 1}}
    common.experiment: {value: {vary: {context: [other]}}, effect: &asOther {more: request as=other}}
- kinds: [ThirdPartyBenchmark]
  at: common
  inputs:
    common.grants: {value: ["get:configmaps"], given: {--grant: null}, effect: {more: request load=}}
- kinds: [operator]
  at: common
  given: {operator/ready/child: {apiVersion: v1, kind: Secret}, operator/timeout: 100ms}
  inputs:
    common.grants: {value: ["*:secrets"], effect: {more: request /secrets}}
- at: common
  given:
    /plugins: [scripted_generator]
    request: {shares: 1, plugin: ./scripted_generator.wasm, config: {requests: [{path: /api/v1/namespaces/ns-0/secrets/marker}]}}
  inputs:
    common.grants: {value: ["get:secrets"], effect: *marker}

- at: common/setup/0
  given:
    common/setup:
      - {manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: first-$index}, data: {a: a$payload}}, count: 2}
      - {manifest: &second {apiVersion: v1, kind: ConfigMap, metadata: {name: second}}}
    /files/object.yaml: *marked
  inputs:
    common.setup.manifest: {value: *marked, change: {common/setup/0/count: 1}, effect: *marker}
    common.setup.file: {value: object.yaml, change: {common/setup/0: {}}, effect: *marker}
    common.setup.count: {value: 3, effect: {more: request first-2}}
    common.setup.payload: {value: 5, effect: {more: request atempl}}
    common.setup.literal: {change: {common/setup/0/count: 1}, effect: {more: request a$payload}}
    common.setup.rate: {value: 0.25, effect: &setupDelay {delay: [request first-, request "second"]}}
    common.setup.wait: {at: common/setup/1, value: 4s, change: {common/setup/1: {}, common/setup/2: {manifest: *second}}, effect: *setupDelay}
    common.setup.ready: {value: {field: /missing}, change: {common/setup/0/timeout: 200ms}, effect: &notReady {fewer: request "second"}}
- at: common/setup/0/ready
  given:
    common/setup:
      - {manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: first}, data: {a: a}}, ready: {field: /data/a}, timeout: 2s}
      - {manifest: *second}
  inputs:
    common.setup.ready.field: {value: /missing, effect: *notReady}
    common.setup.ready.equals: {value: b, effect: *notReady}
    common.setup.ready.absent: {effect: *notReady}
    common.setup.ready.condition: {value: Ready, change: {common/setup/0/ready/field: null}, effect: *notReady}
    common.setup.timeout: {at: common/setup/0, value: 5s, given: {common/setup/0/ready/field: /missing, common/setup/0/timeout: 100ms}, effect: {delay: [request "first", request verb=delete]}}
# Only the end of the run shows that a third-party benchmark was too short.
- kinds: [ThirdPartyBenchmark]
  at: common/setup/0
  given: {--allow: sleep, common/setup: [{start: [sleep, "600"]}]}
  inputs:
    common.setup.restartAt: {value: 1h, effect: {more: stdout restartAt}}
- at: common/setup/0
  given:
    --allow: sh
    common/setup:
      - {start: [sh, -c, &script 'touch "$0$SUFFIX"; echo up; sleep 600', plain, $port(a)], ready: {log: up}, timeout: 5s}
      - {manifest: *second}
  inputs:
    common.setup.start: {value: [sh, -c, *script, marker], effect: {more: file marker}}
    common.setup.env: {value: {SUFFIX: marker}, effect: {more: file plainmarker}}
    common.setup.name: {value: marker, change: {common/setup/0/ready/log: never, common/setup/0/timeout: 200ms}, effect: {more: stderr program marker}}
    common.setup.metrics: {value: &closedPort "http://127.0.0.1:$port(a)/", effect: *notReady}
    common.setup.ready.url: {at: common/setup/0/ready, value: *closedPort, change: {common/setup/0/ready/log: null}, effect: *notReady}
    common.setup.ready.log: {at: common/setup/0/ready, value: never, effect: *notReady}
    common.setup.webhooks: {value: $port(a)}
    common.setup.serviceAccount: {value: ns-0/missing}
    # The module `restarted_programs` checks its effect in runs that are long enough.
    common.setup.restartAt: {value: 1h}
- exempt: needs a Go program; the cluster test `started_programs` checks its effect
  at: common/setup/0
  inputs: {common.setup.pprof: {}, common.setup.pprof.url: {}, common.setup.pprof.profiles: {}}
- case: no placeholder
  inputs:
    common.setup.payload: {at: common/setup/0, value: 5, given: {common/setup: [{manifest: *second}]}}
    single-request.payload: {at: request/request, value: 5}
    request.payload: {at: request, value: 5, given: {request: {name: a, steps: [{path: /version}]}}}

- at: common/observe/0
  given: {common/observe: [*component]}
  inputs:
    common.observe.name: {value: marker, effect: {more: report/metrics/labels component=marker}}
    common.observe.url: {value: "http://127.0.0.1:HTTP_PORT/marker", effect: {more: http marker}}
    common.observe.metrics: {value: [queue_depth], effect: {more: report/metrics/labels queue_depth}}
    common.observe.pprof: {value: [heap], effect: {more: http /debug/pprof/heap}}
    common.observe.interval: {value: 100ms, given: {length: 80}, effect: {more: http /metrics}}
    common.observe.pod: {value: ns-0/marker, change: {common/observe/0/url: null}, effect: *marker}
    common.observe.service: {value: ns-0/marker, change: {common/observe/0/url: null}, effect: *marker}
    common.observe.pods: {value: {namespace: marker}, change: {common/observe/0/url: null}, effect: *marker}
- case: url
  at: common/observe/0
  given: {common/observe: [*component]}
  inputs:
    common.observe.path: {value: /marker, effect: {more: http marker}}
    common.observe.scheme: {value: https}
    common.observe.port: {value: 77}
- at: common/observe/0
  given:
    common/setup: &pod [{ready: true, manifest: {apiVersion: v1, kind: Pod, metadata: {name: pod}, spec: {containers: [{name: a, image: a}]}}}]
    common/observe: [{name: a, pods: {namespace: $namespace}, port: 80}]
  inputs:
    common.observe.pods.namespace: {at: common/observe/0/pods, value: marker, effect: *marker}
    common.observe.pods.selector: {at: common/observe/0/pods, value: a=marker, effect: *marker}
    common.observe.port: {value: 77, effect: {more: request pod:77}}
    common.observe.path: {value: /marker, effect: *marker}
    common.observe.scheme: {value: https, effect: {more: request https:pod}}
    common.observe.serviceAccount: {value: ns-0/marker, effect: *marker}
- at: common/observe/0/tls
  given: {common/observe: [{name: a, url: "https://localhost:HTTPS_PORT/metrics"}]}
  inputs:
    common.observe.tls: {at: common/observe/0, value: {insecureSkipVerify: true}, effect: &verified {more: https /metrics}}
    common.observe.tls.insecureSkipVerify: {effect: *verified}
    common.observe.tls.caFile: {value: endpoint-ca.pem, effect: *verified}
    common.observe.tls.serverName:
      value: localhost
      given: {common/observe: [{name: a, url: "https://127.0.0.1:HTTPS_PORT/metrics", tls: {caFile: endpoint-ca.pem}}]}
      effect: *verified

- at: common/experiment
  given: {common/experiment: {repeat: 1}, --allow: [touch, sleep], --repeat: null}
  inputs:
    common.experiment.vary: {value: {context: [other]}, effect: *asOther}
    common.experiment.repeat: {value: 2, effect: {more: file /002.json}}
    common.experiment.before: {value: [touch, marker], effect: {more: file marker}}
    common.experiment.after: {value: [touch, marker], effect: {more: file marker}}
    common.experiment.commandTimeout: {value: 50ms, given: {common/experiment/before: [sleep, "0.5"]}, effect: {fewer: request}}
    common.experiment.columns: {value: [sent as marker], effect: {more: report/documents marker}}
- at: common/experiment
  given: {common/experiment: {vary: {context: [sim, other]}}}
  inputs:
    common.experiment.baseline: {value: context=other, effect: {more: report/experiment/baseline level=other}}
    common.experiment.tolerance: {value: 5%, given: {common/experiment/repeat: 1}, effect: {differs: report/answer outcome=}, warns: a search that ends at its upper bound is inconclusive with any tolerance}

- kinds: [search]
  at: common/thresholds/0
  given: {common/thresholds: [{expression: sent > 0}], --timeout: 1s}
  inputs:
    common.thresholds: {at: common, value: [sent < 1], effect: &stepFails {more: report/metrics lowest_rate_missed}}
    common.thresholds.expression: {value: sent < 1, effect: *stepFails}
    common.thresholds.preset: {value: kubernetes-api-slos, given: {/faults: "respond=500:get:configmaps,respond=500:create:configmaps"}, change: {common/thresholds/0: {}}, effect: {more: report/metrics/labels reason= kubernetes-api-slos}}
- kinds: [search]
  at: common/thresholds/0
  given: {common/thresholds: [{expression: sent < 30}], --step: 3s, --timeout: 3s}
  inputs:
    common.thresholds.window: {value: 1s, effect: {fewer: report/metrics lowest_rate_missed}}
- kinds: [search]
  at: common/thresholds/0
  given: {common/thresholds: [{expression: sent < 5}], --step: 6s, --timeout: 6s}
  inputs:
    common.thresholds.abortOnFail: {effect: {fewer: request load=}}
    common.thresholds.delayAbortEval: {value: 1h, given: {common/thresholds/0/abortOnFail: true}, effect: {more: request load=}}
- at: common/thresholds/0
  given: {common/thresholds: [{expression: sent > 0}]}
  inputs:
    common.thresholds: {at: common, value: [sent < 1], effect: {more: report/thresholds sent passed=false}}
    common.thresholds.expression: {value: sent < 1, effect: {more: report/thresholds sent passed=false}}
    common.thresholds.preset: {value: kubernetes-api-slos, change: {common/thresholds/0: {}}, effect: {more: report/thresholds p99}}
- kinds: [OperatorFlow]
  at: common/thresholds/0
  given: {common/thresholds: [{expression: sent < 60}], length: 60}
  inputs:
    common.thresholds.window: {value: 1s, effect: {fewer: report/thresholds sent passed=false}}
- at: common/thresholds/0
  given: {common/thresholds: [{expression: sent < 30}], length: 60, --step: 3s}
  inputs:
    common.thresholds.window: {value: 1s, effect: {fewer: report/thresholds sent passed=false}}
    common.thresholds.abortOnFail: {effect: {more: report/findings abort}}
    common.thresholds.delayAbortEval: {value: 1h, given: {common/thresholds/0/abortOnFail: true}, effect: {fewer: report/findings abort}}

# Load profile
- at: profile
  inputs:
    profile.version: {value: 2}
    profile.description: {value: marker, effect: {more: report description=marker}}
    profile.warmUp: {value: 3, effect: {more: request load=}}
    profile.cleanup:
      given: {profile/cleanup: false, request: {request: {verb: create, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: load-$unique, namespace: ns-0}}}}}
      effect: {more: request verb=delete /ns-0/}
    profile.spec: {value: &markedSpec {rate: 20, total: 4, requests: &markedRequests [{request: {path: /version?marker}}]}, change: {profile: {version: 1}}, effect: *marker}
    profile.specs: {value: [*markedSpec], change: {profile: {version: 1}}, effect: *marker}
    profile.loads: {value: [*markedSpec], change: {profile: {version: 1}}, effect: *marker}

# Spec
- kinds: [Search]
  inputs:
    spec.client: {at: spec, value: 2000, effect: {more: connection}}
- kinds: [Disruption]
  inputs:
    spec.thresholds: {at: spec, value: [sent < 1], effect: {more: report/thresholds sent passed=false}}
- kinds: [incident]
  inputs:
    spec.arrivals: {at: spec, value: poisson, effect: &poisson {differs: report/phases/counters intended=}}
    spec.thresholds: {at: spec, value: [sent < 1], effect: &exceeded {more: report/findings code=threshold-exceeded}}
- kinds: [incident]
  at: spec/thresholds/0
  given: {spec/thresholds: [{expression: sent < 15}]}
  inputs:
    spec.thresholds.window: {value: 1s, effect: {fewer: report/thresholds sent passed=false}}
    spec.thresholds.abortOnFail: {effect: {more: report/findings abort}}
    spec.thresholds.delayAbortEval: {value: 1h, given: {spec/thresholds/0/abortOnFail: true}, effect: {fewer: report/findings abort}}
- at: spec
  inputs:
    spec.name: {value: marker, effect: {more: report/phases marker}}
    spec.as: {value: marker, effect: {more: request as=marker}}
    spec.rate: {value: 0.75, effect: {delay: [request load=0, request load=3]}}
    spec.total: {value: 8, effect: {more: request load=}}
    spec.duration: {value: 1, change: {length: null}, effect: {more: request load=}}
    spec.arrivals: {value: poisson, given: {spec/arrivals: uniform, spec/rate: 200, spec/duration: 1, length: null}, effect: *poisson}
    spec.conns: {value: 100, effect: {more: connection}}
    spec.client: {value: 100, given: {firstSpec/disableHTTP2: true, spec/disableHTTP2: true, spec/client: 2}, effect: {more: connection}}
    spec.disableHTTP2: {given: {spec/client: 100, spec/conns: 2}, effect: {more: connection}}
    spec.contentType:
      value: protobuf
      given: {request: {name: type, steps: [{path: /api/v1/nodes/node-0, capture: {type: "header:Content-Type"}}, {path: /version, query: {type: $type}}]}}
      effect: {more: request protobuf}
    spec.maxRetries: {value: 1, given: {/faults: "respond=429:get:configmaps"}, effect: {differs: report/phases/counters retries=}}
    spec.requests: {value: *markedRequests, effect: *marker}
    spec.stages: {value: [{duration: 1, rate: 100}], change: {length: null}, effect: {more: request load=}}
- case: with total
  kinds: [LaterSpec]
  inputs:
    spec.duration: {at: spec, value: 100ms, given: {length: 20}, effect: {fewer: request load=}}
- case: with total
  inputs:
    spec.duration: {at: spec, value: 1, effect: {more: request load=}}
- at: spec/stages/0
  given: {spec/stages: [{duration: 1, rate: 20}], length: null}
  inputs:
    spec.stages.duration: {value: 3, effect: {more: request load=}}
    spec.stages.rate: {value: 100, effect: {more: request load=}}
    spec.maxDuration: {at: spec, value: 300ms, effect: {fewer: request load=}}
- kinds: [search]
  at: spec/thresholds/0
  given: {spec/thresholds: [{expression: sent > 0}], --timeout: 1s}
  inputs:
    spec.thresholds: {at: spec, value: [sent < 1], effect: *stepFails}
    spec.thresholds.expression: {value: sent < 1, effect: *stepFails}
    spec.thresholds.preset: {value: kubernetes-api-slos, given: {/faults: "respond=500:get:configmaps,respond=500:create:configmaps"}, change: {spec/thresholds/0: {}}, effect: {more: report/metrics/labels reason= kubernetes-api-slos}}
- kinds: [search]
  at: spec/thresholds/0
  given: {spec/thresholds: [{expression: sent < 30}], --step: 3s, --timeout: 3s}
  inputs:
    spec.thresholds.window: {value: 1s, effect: {fewer: report/metrics lowest_rate_missed}}
- kinds: [search]
  at: spec/thresholds/0
  given: {spec/thresholds: [{expression: sent < 5}], --step: 6s, --timeout: 6s}
  inputs:
    spec.thresholds.abortOnFail: {effect: {fewer: request load=}}
    spec.thresholds.delayAbortEval: {value: 1h, given: {spec/thresholds/0/abortOnFail: true}, effect: {more: request load=}}
- at: spec/thresholds/0
  given: {spec/thresholds: [{expression: sent > 0}]}
  inputs:
    spec.thresholds: {at: spec, value: [sent < 1], effect: {more: report/thresholds sent passed=false}}
    spec.thresholds.expression: {value: sent < 1, effect: {more: report/thresholds sent passed=false}}
    spec.thresholds.preset: {value: kubernetes-api-slos, change: {spec/thresholds/0: {}}, effect: {more: report/thresholds p99}}
- at: spec/thresholds/0
  given: {spec/thresholds: [{expression: sent < 30}], length: 60, --step: 3s}
  inputs:
    spec.thresholds.window: {value: 1s, effect: {fewer: report/thresholds sent passed=false}}
    spec.thresholds.abortOnFail: {effect: {more: report/findings abort}}
    spec.thresholds.delayAbortEval: {value: 1h, given: {spec/thresholds/0/abortOnFail: true}, effect: {fewer: report/findings abort}}

# Request
- at: request
  inputs:
    request.request: {value: {path: /version?marker}, effect: *marker}
    request.steps: {value: [{path: /version?marker}], change: {request: {name: a}}, effect: *marker}
    request.name: {value: marker, effect: &series {more: report/phases/series marker}}
    request.expect: {value: 404, effect: &unexpected {more: report/overall/errors 200}}
    request.shares: {value: 0, given: {spec/requests/1: {request: {path: /version}}, length: 20}, effect: {fewer: request load=}}
    single-request.variables: {at: request/request, value: {a: marker}, given: {request/request: {path: /version?$a, variables: {a: plain}}}, effect: *marker}
    single-request.payload: {at: request/request, value: 5, given: {request/request: {path: /version?a$payload}}, effect: {more: request atempl}}
- at: request
  given: {request: {name: a, variables: {a: plain}, steps: [{path: /version?$a&a$payload}]}}
  inputs:
    request.variables: {value: {a: marker}, effect: *marker}
    request.payload: {value: 5, effect: {more: request atempl}}
- at: request
  given: {request: {shares: 1, plugin: quorum_get, config: {version: v1, resource: nodes, name: node-0}}}
  inputs:
    request.plugin: {value: stale_get, effect: {more: request node-0?resourceVersion=0}}
    request.config: {value: {version: v1, resource: nodes, name: marker}, effect: *marker}
    request.sha256: {value: "0000000000000000000000000000000000000000000000000000000000000001", effect: {more: exit 5}}

# Single request and step
- at: request/request
  given: {request: {request: {path: /version?load=}}}
  inputs:
    single-request.path: &path {value: /version?marker, effect: *marker}
    single-request.query: &query {value: {a: marker}, effect: *marker}
    single-request.method: &method {value: POST, effect: {more: request verb=post}}
    single-request.headers: {value: {Accept: text/marker}, given: {request/request/path: /api/v1/nodes/node-0}, effect: {more: request node-0 succeeded=false}}
    single-request.name: &name {value: marker, effect: *series}
    single-request.expect: &expect {value: 404, effect: *unexpected}
- at: request/request
  given: {request: {request: {verb: patch, manifest: &existing {apiVersion: v1, kind: ConfigMap, metadata: {name: cm-0, namespace: ns-0}}}}}
  inputs:
    single-request.verb: &verb {value: apply, effect: {more: request fieldManager=kperf-host}}
    single-request.manifest: &manifest {value: &markedExisting {apiVersion: v1, kind: ConfigMap, metadata: {name: cm-0, namespace: ns-0}, data: {a: marker}}, effect: *marker}
    single-request.body: &body {value: {data: {a: marker}}, effect: *marker}
    single-request.dryRun: &dryRun {effect: {more: request dryRun=All /cm-0}}
    single-request.fieldManager: &fieldManager {value: marker, effect: *marker}
    single-request.subresource: &subresource {value: marker, effect: *marker}
    single-request.file: {value: object.yaml, given: {/files/object.yaml: *markedExisting}, change: {request/request/manifest: null}, effect: *marker}
    single-request.force: {given: {request/request/verb: apply}, effect: {more: request force=true}}
    single-request.patchType: {value: json, given: {request/request/body: []}, effect: {more: request verb=patch /cm-0 succeeded=true}}
- at: request/steps/0
  given: {request: {name: a, steps: [{path: /version?load=}]}}
  inputs:
    step.path: *path
    step.query: *query
    step.method: *method
    step.headers: {value: {Accept: text/marker}, given: {request/steps/0/path: /api/v1/nodes/node-0}, effect: {more: request node-0 succeeded=false}}
    step.name: *name
    step.expect: *expect
- at: request/steps/0
  given: {request: {name: a, steps: [{verb: patch, manifest: *existing}]}}
  inputs:
    step.verb: *verb
    step.manifest: *manifest
    step.body: *body
    step.dryRun: *dryRun
    step.fieldManager: *fieldManager
    step.subresource: *subresource
    step.file: {value: object.yaml, given: {/files/object.yaml: *markedExisting}, change: {request/steps/0/manifest: null}, effect: *marker}
    step.force: {given: {request/steps/0/verb: apply}, effect: {more: request force=true}}
    step.patchType: {value: json, given: {request/steps/0/body: []}, effect: {more: request verb=patch /cm-0 succeeded=true}}
- at: request/steps/1
  given:
    request:
      name: a
      steps:
        - {name: first, path: "/version?first"}
        - {name: read, path: /api/v1/namespaces/ns-0/configmaps/cm-0, capture: {name: /metadata/name}}
        - {name: last, path: "/version?last=$name"}
  inputs:
    step.capture: {value: {name: /kind}, effect: {more: request last=ConfigMap}}
    step.check: {value: {name: {equals: other}}, effect: &checkFails {fewer: request last=}}
    step.check.equals: {at: request/steps/1/check/name, value: other, effect: *checkFails}
    step.check.notEquals: {at: request/steps/1/check/name, value: cm-0, effect: *checkFails}
    step.check.contains: {at: request/steps/1/check/name, value: other, effect: *checkFails}
    step.check.exists: {at: request/steps/1/check/name, value: false, effect: *checkFails}
    step.think: {value: 4s, change: {request/steps/1: {}, request/steps/2/path: "/version?last="}, effect: {delay: [request first, request last=]}}
    step.set:
      at: request/steps/2
      value: {/data/a: marker}
      given: {request/steps/1: {verb: get, manifest: *existing, capture: {object: ""}}, request/steps/2: {verb: update, manifest: $object, dryRun: true}}
      effect: *marker
- at: request/steps/1/retry
  given:
    request:
      name: a
      steps:
        - {name: first, path: "/version?first"}
        - {name: read, path: /api/v1/nodes/missing, expect: [200, 404], retry: {"on": 404, max: 1}}
        - {name: last, path: "/version?last"}
  inputs:
    step.retry: {at: request/steps/1, value: {"on": 404, max: 4}, effect: {more: request missing}}
    step.retry.max: {value: 4, effect: {more: request missing}}
    step.retry.on: {value: 409, effect: {fewer: request missing}}
    step.retry.from: {value: first, effect: {more: request first}}
    step.retry.delay:
      value: 4s
      given:
        /faults: respond=409:get:configmaps:4
        request/steps: [{path: "/version?first=$index"}, {path: /api/v1/namespaces/ns-0/configmaps/cm-0, retry: {"on": 409, max: 4}}, {path: "/version?last=$index"}]
      effect: {delay: [request first=0, request last=0]}

# Request types
- at: request/staleList
  given: {request: {shares: 1, staleList: &staleList {version: v1, resource: configmaps}}}
  inputs:
    staleList.group: {value: marker, effect: *marker}
    staleList.namespace: {value: marker, effect: *marker}
    staleList.resource: {value: secrets, effect: {more: request /secrets timeout}}
    staleList.version: {value: v2, effect: {more: request /v2/}}
    staleList.selector: {value: a=marker, effect: *marker}
    staleList.seletor: {value: a=marker, effect: *marker}
    staleList.fieldSelector: {value: metadata.name=marker, effect: *marker}
    staleList.limit: {value: 77}
- at: request/quorumList
  given: {request: {shares: 1, quorumList: &quorumList {version: v1, resource: configmaps, limit: 1}}}
  inputs:
    quorumList.group: {value: marker, effect: *marker}
    quorumList.namespace: {value: marker, effect: *marker}
    quorumList.resource: {value: secrets, effect: {more: request /secrets timeout}}
    quorumList.version: {value: v2, effect: {more: request /v2/}}
    quorumList.selector: {value: a=marker, effect: *marker}
    quorumList.seletor: {value: a=marker, effect: *marker}
    quorumList.fieldSelector: {value: metadata.name=marker, effect: *marker}
    quorumList.limit: {value: 77, effect: {more: request limit=77}}
    quorumList.allPages: {effect: {more: request continue=}}
- kinds: [RunnerGroup]
  at: request/watchList
  given: {request: {shares: 1, watchList: {version: v1, resource: configmaps}}, length: 1, common/thresholds: [response max < 2s]}
  inputs:
    watchList.bytesPerSecond: {value: 100, effect: {more: exit 3}}
- at: request/watchList
  given: {request: {shares: 1, watchList: &watchList {version: v1, resource: configmaps}}}
  inputs:
    watchList.group: {value: marker, effect: *marker}
    watchList.namespace: {value: marker, effect: *marker}
    watchList.resource: {value: secrets, effect: {more: request /secrets timeout}}
    watchList.version: {value: v2, effect: {more: request /v2/}}
    watchList.selector: {value: a=marker, effect: *marker}
    watchList.seletor: {value: a=marker, effect: *marker}
    watchList.fieldSelector: {value: metadata.name=marker, effect: *marker}
    watchList.bytesPerSecond: {value: 100, given: {--deadline: 1s}, effect: {more: report/overall/errors}}
- at: request/staleGet
  given: {request: {shares: 1, staleGet: &staleGet {version: v1, resource: configmaps, namespace: ns-0, name: cm-0}}}
  inputs:
    staleGet.group: {value: marker, effect: *marker}
    staleGet.namespace: {value: marker, effect: *marker}
    staleGet.resource: {value: secrets, effect: {more: request /secrets timeout}}
    staleGet.version: {value: v2, effect: {more: request /v2/}}
    staleGet.name: {value: marker, effect: *marker}
- at: request/quorumGet
  given: {request: {shares: 1, quorumGet: &quorumGet {version: v1, resource: configmaps, namespace: ns-0, name: cm-0}}}
  inputs:
    quorumGet.group: {value: marker, effect: *marker}
    quorumGet.namespace: {value: marker, effect: *marker}
    quorumGet.resource: {value: secrets, effect: {more: request /secrets timeout}}
    quorumGet.version: {value: v2, effect: {more: request /v2/}}
    quorumGet.name: {value: marker, effect: *marker}
- at: request/put
  given: {request: {shares: 1, put: &put {version: v1, resource: configmaps, namespace: ns-0, name: cm, keySpaceSize: 1, payloadSize: 1}}}
  inputs:
    put.group: {value: marker}
    put.namespace: {value: marker, effect: *marker}
    put.resource: {value: secrets}
    put.version: {value: v2}
    put.name: {value: marker, effect: *marker}
    put.keySpaceSize: {value: 1000000, effect: {fewer: request /cm-0}}
    put.payloadSize: {value: 77, effect: {differs: 'request verb=update "payload":'}}
    put.valueSize: {value: 77, change: {request/put/payloadSize: null}, effect: {differs: 'request verb=update "payload":'}}
- at: request/patch
  given: {request: {shares: 1, patch: &patch {version: v1, resource: configmaps, namespace: ns-0, name: cm, keySpaceSize: 1, patchType: merge, body: '{"data": {"a": "NUMBER"}}'}}}
  inputs:
    patch.group: {value: marker, effect: *marker}
    patch.namespace: {value: marker, effect: *marker}
    patch.resource: {value: secrets, effect: {more: request /secrets timeout}}
    patch.version: {value: v2, effect: {more: request /v2/}}
    patch.name: {value: marker, effect: *marker}
    patch.keySpaceSize: {value: 1000000, effect: {fewer: request /cm-0}}
    patch.patchType: {value: json, given: {request/patch/body: "[]"}, effect: {more: request verb=patch succeeded=true}}
    patch.body: {value: '{"data": {"a": "marker"}}', effect: *marker}
    patch.placeholder: {value: NUMBER, effect: {fewer: request NUMBER}}
- at: request/getPodLog
  given: {request: {shares: 1, getPodLog: &getPodLog {namespace: ns-0, name: pod-0}}}
  inputs:
    getPodLog.namespace: {value: marker, effect: *marker}
    getPodLog.name: {value: marker, effect: *marker}
    getPodLog.container: {value: marker, effect: *marker}
    getPodLog.tailLines: {value: 77, effect: {more: request tailLines=77}}
    getPodLog.limitBytes: {value: 77, effect: {more: request limitBytes=77}}
- at: request/postDel
  given: {request: {shares: 1, postDel: &postDel {version: v1, resource: pods, namespace: ns-0}}}
  inputs:
    postDel.group: {value: marker, effect: *marker}
    postDel.namespace: {value: marker, effect: *marker}
    postDel.resource: {value: secrets}
    postDel.version: {value: v2, effect: {more: request /v2/}}
    postDel.deleteRatio: {value: 0.5, given: {length: 80}, effect: {more: request verb=delete /pods/ timeout=}}
    postDel.payloadSize: {value: 77, effect: {differs: 'request verb=create /pods "value":'}}
- at: request
  inputs:
    request.staleList: {value: *staleList, change: {request: {shares: 1}}, effect: {more: request verb=list resourceVersion=0 timeout}}
    request.quorumList: {value: *quorumList, change: {request: {shares: 1}}, effect: {more: request limit=1}}
    request.watchList: {value: *watchList, change: {request: {shares: 1}}, effect: {more: request sendInitialEvents timeout}}
    request.staleGet: {value: *staleGet, change: {request: {shares: 1}}, effect: {more: request cm-0?resourceVersion=0}}
    request.quorumGet: {value: *quorumGet, change: {request: {shares: 1}}, effect: {more: request cm-0?timeout}}
    request.put: {value: *put, change: {request: {shares: 1}}, effect: {more: request verb=update /cm-0}}
    request.patch: {value: *patch, change: {request: {shares: 1}}, effect: {more: request verb=patch /cm-0}}
    request.getPodLog: {value: *getPodLog, change: {request: {shares: 1}}, effect: {more: request /log}}
    request.postDel: {value: *postDel, change: {request: {shares: 1}}, effect: {more: request verb=create /pods}}

# Runner group file
- at: group
  inputs:
    group.count: {value: 3, effect: {more: request load=}}
    group.loadProfile: {value: {version: 1, spec: *markedSpec}, effect: *marker}
- at: group
  given: {--local: null, group/image: plain}
  inputs:
    group.name: {value: marker, effect: &inJob {more: request /jobs marker}}
    group.readyTimeout: {value: 77s, effect: {more: request /configmaps 77000}}
    group.image: {value: marker, effect: *inJob}
    group.imagePullPolicy: {value: Never, effect: {more: 'request /jobs "imagePullPolicy":"Never"'}}
    group.nodeAffinity: {value: {a: [marker]}, effect: *inJob}
    group.tolerations: {value: [{key: marker}], effect: *inJob}
    group.labels: {value: {a: marker}, effect: *inJob}
    group.resources: {value: {limits: {cpu: 123m}}, effect: {more: request /jobs 123m}}
    group.serviceAccount: {value: default, given: {--namespace: ns-0}, effect: {more: 'request /jobs "serviceAccountName":"default"'}}
    group.ownerReference: {value: "v1:ConfigMap:marker:1234", effect: *marker}
    group.reportParts: {value: 8, effect: {more: request verb=create /configmaps}}

# Incident file
- at: incident
  inputs:
    incident.incident: {value: marker, effect: {more: report description= marker}}
    incident.loads: {value: &markedLoads [{name: marked, rate: 4, requests: *markedRequests}], effect: *marker}
    incident.disruptions: {value: *markedLoads, effect: *marker}
    incident.periods: {value: {before: 12, during: 8, after: 8}, effect: &laterDisruption {delay: [request load=, request /version?disruption]}}
    incident.disposable: {given: {incident/disruptions: [{name: a, count: 100000, payload: 1000000, manifest: &object {apiVersion: v1, kind: ConfigMap, metadata: {name: object-$index}, data: {a: a$payload}}}]}, effect: {more: request load=}}
- at: incident/periods
  inputs:
    periods.before: {value: 12, effect: *laterDisruption}
    periods.during: {value: 16, effect: {more: request /version?disruption}}
    periods.after: {value: 28, effect: {more: request load=}}
- at: incident/disruptions/0
  given: {incident/disruptions: [{name: a, manifest: *object}], --allow: touch}
  inputs:
    disruption.manifest: {value: *marked, effect: *marker}
    disruption.count: {value: 3, effect: {more: request object-2}}
    disruption.payload: {value: 5, effect: {more: request atempl}}
    disruption.command: {value: [touch, marker], change: {incident/disruptions/0/manifest: null}, effect: {more: file marker}}
    disruption.webhook: {value: {delay: 10ms, resources: [configmaps]}, change: {incident/disruptions/0/manifest: null}}
- case: objects
  inputs:
    spec.rate: {at: incident/disruptions/0, value: 1, given: {incident/disruptions: [{name: a, manifest: *object}]}, effect: {more: request object-2}}
- case: no placeholder
  inputs:
    disruption.payload:
      at: incident/disruptions/0
      value: 5
      given: {incident/disruptions: [{name: a, manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: a}}}]}
- at: incident/disruptions/0/webhook
  exempt: the simulator has no webhooks
  inputs: {webhook.address: {}, webhook.converts: {}, webhook.delay: {}, webhook.resources: {}}

# Operator file
- at: operator
  given: {operator/timeout: 2s}
  inputs:
    operator.operator: {value: marker, effect: {more: report description= marker}}
    operator.count: {value: 8, effect: {more: request verb=create load-}}
    operator.rate: {value: 0.75, effect: {delay: [request load-0, request load-3]}}
    operator.manifest: {value: &measured {apiVersion: v1, kind: ConfigMap, metadata: {name: marker-$index}, data: {ready: "yes"}}, effect: *marker}
    operator.file: {value: object.yaml, given: {/files/object.yaml: *measured}, change: {operator/manifest: null}, effect: *marker}
    operator.ready: {value: {field: /missing}, effect: &neverReady {fewer: report/distributions name=create_to_ready missing=0}}
    operator.idle: {value: 100ms, effect: {more: report/metrics name=idle_changes}}
    operator.update: {value: {data: {a: marker}}, given: {operator/update: {data: {a: a}}, operator/updated: {field: /data/a}}, effect: *marker}
    operator.timeout: {value: 5s, given: {operator/ready/field: /missing, operator/timeout: 100ms}, effect: {delay: [request load-0, request verb=delete]}}
    operator.metrics: {value: &controller {url: "http://127.0.0.1:HTTP_PORT/metrics"}, effect: {more: http /metrics}}
- at: operator/ready
  given: {--grant: ["*:*.*", "*:secrets"], operator/timeout: 2s}
  inputs:
    operator.ready.field: {value: /missing, effect: *neverReady}
    operator.ready.equals: {value: "no", effect: *neverReady}
    operator.ready.absent: {effect: *neverReady}
    operator.ready.condition: {value: Ready, change: {operator/ready/field: null}, effect: *neverReady}
    operator.ready.child: {value: &child {apiVersion: v1, kind: Secret}, effect: {more: request /secrets}}
- at: operator/ready/child
  given: {--grant: ["*:*.*", "*:secrets"], operator/timeout: 100ms, operator/ready/child: *child}
  inputs:
    operator.ready.child.apiVersion: {value: marker/v1, effect: *marker}
    operator.ready.child.kind: {value: Service, effect: {more: request /services}}
    operator.ready.child.selector: {value: a=marker, effect: *marker}
- at: operator/updated
  given: {--grant: ["*:*.*", "*:secrets"], operator/timeout: 2s, operator/update: {data: {a: a}}, operator/updated: {field: /data/a}}
  inputs:
    operator.updated: {at: operator, value: {field: /missing}, effect: &neverUpdated {fewer: report/distributions name=update_to_reconciled missing=0}}
    operator.updated.field: {value: /missing, effect: *neverUpdated}
    operator.updated.equals: {value: b, effect: *neverUpdated}
    operator.updated.condition: {value: Ready, change: {operator/updated/field: null}, effect: *neverUpdated}
    operator.updated.child: {value: *child, effect: {more: request /secrets}}
- at: operator/updated/child
  given: {--grant: ["*:*.*", "*:secrets"], operator/timeout: 100ms, operator/update: {data: {a: a}}, operator/updated: {field: /data/a, child: *child}}
  inputs:
    operator.updated.child.apiVersion: {value: marker/v1, effect: *marker}
    operator.updated.child.kind: {value: Service, effect: {more: request /services}}
    operator.updated.child.selector: {value: a=marker, effect: *marker}
- at: operator
  given:
    operator/timeout: 2s
    operator/manifest: {apiVersion: apps/v1, kind: Deployment, metadata: {name: load-$index}, spec: {replicas: 0, selector: {matchLabels: {a: a}}, template: {metadata: {labels: {a: a}}, spec: {containers: [{name: a, image: a}]}}}}
    operator/ready: {field: /spec}
    operator/update: {spec: {minReadySeconds: 1}}
  inputs:
    operator.observedGeneration: {value: /spec/replicas, effect: *neverUpdated}
    operator.readyAfterUpdate: {value: false, given: {operator/ready: [{field: /metadata/uid}, {field: /spec/minReadySeconds, absent: true}]}, effect: {more: report/distributions name=update_to_reconciled missing=0}}
- at: operator
  given: {--grant: ["*:*.*", "*:secrets"]}
  inputs:
    operator.gone: {value: [{child: *child}], effect: {more: request /secrets}}
- at: operator/gone/0
  given: {--grant: ["*:*.*", "*:secrets"], operator/gone: [{child: *child}]}
  inputs:
    operator.gone.child: {value: {apiVersion: v1, kind: Service}, effect: {more: request /services}}
    operator.gone.child.apiVersion: {at: operator/gone/0/child, value: marker/v1, effect: *marker}
    operator.gone.child.kind: {at: operator/gone/0/child, value: Service, effect: {more: request /services}}
    operator.gone.child.selector: {at: operator/gone/0/child, value: a=marker, effect: *marker}
- exempt: a step has a fixed number of objects, so only the gaps between them change
  kinds: [OperatorSearch]
  inputs: {operator.arrivals: {at: operator}}
- at: operator
  given: {operator/timeout: 2s}
  inputs:
    operator.duration: {value: 400ms, change: {operator/count: null}, effect: {more: request verb=create load-}}
    operator.arrivals: {value: poisson, given: {operator/count: null, operator/duration: 1s, operator/rate: 200}, effect: {differs: report/overall sent=}}
    operator.client: {value: 1, given: {/faults: latency=1s, operator/client: 50, operator/timeout: 10s}, effect: {delay: [request verb=create load-0, request verb=create load-3]}}
    operator.warmUp: {value: 1s, effect: {more: request verb=create load-}}
    operator.lifetime: {value: 4s, effect: {delay: [request load-0, request verb=delete]}}
    operator.milestones: {value: [{name: marker, field: /data}], effect: {more: report/distributions name=create_to_marker}}
    operator.failed: {value: [{field: /data}], effect: *neverReady}
    operator.classes: {value: [{name: marker}], effect: {more: report/distributions/labels class=marker}}
- kinds: [OperatorSearch]
  at: operator
  inputs:
    operator.stages: {value: &stages [{duration: 0, rate: 20}, {duration: 400ms, rate: 20}], change: {operator/count: null}}
- exempt: a search rejects `stages`
  kinds: [OperatorSearch]
  inputs: {operator.stages.duration: {at: operator/stages/0}, operator.stages.rate: {at: operator/stages/0}}
- at: operator/stages/0
  given: {operator/count: null, operator/stages: [{duration: 200ms, rate: 20}]}
  inputs:
    operator.stages: {at: operator, value: *stages, effect: {more: request verb=create load-}}
    operator.stages.duration: {value: 400ms, effect: {more: request verb=create load-}}
    operator.stages.rate: {value: 60, effect: {more: request verb=create load-}}
- at: operator/milestones/0
  given: {operator/milestones: [{name: first, field: /data/ready}]}
  inputs:
    operator.milestones.name: {value: marker, effect: {more: report/distributions name=create_to_marker}}
- at: operator/milestones/0
  given: {--grant: ["*:*.*", "*:secrets"], operator/timeout: 2s, operator/milestones: [{name: first, field: /data/ready}]}
  inputs:
    operator.milestones.field: {value: /missing, effect: {fewer: report/distributions name=create_to_first missing=0}}
    operator.milestones.equals: {value: b, effect: {fewer: report/distributions name=create_to_first missing=0}}
    operator.milestones.condition: {value: Ready, change: {operator/milestones/0/field: null}, effect: {fewer: report/distributions name=create_to_first missing=0}}
    operator.milestones.child: {value: *child, effect: {more: request /secrets}}
- at: operator/milestones/0/child
  given: {--grant: ["*:*.*", "*:secrets"], operator/timeout: 100ms, operator/milestones: [{name: first, field: /data/ready}], operator/milestones/0/child: *child}
  inputs:
    operator.milestones.child.apiVersion: {value: marker/v1, effect: *marker}
    operator.milestones.child.kind: {value: Service, effect: {more: request /services}}
    operator.milestones.child.selector: {value: a=marker, effect: *marker}
- at: operator/failed/0
  given: {--grant: ["*:*.*", "*:secrets"], operator/timeout: 2s, operator/failed: [{field: /data/ready}]}
  inputs:
    operator.failed.field: {value: /missing, effect: {more: report/distributions name=create_to_ready missing=0}}
    operator.failed.equals: {value: b, effect: {more: report/distributions name=create_to_ready missing=0}}
    operator.failed.condition: {value: Ready, change: {operator/failed/0/field: null}, effect: {more: report/distributions name=create_to_ready missing=0}}
    operator.failed.child: {value: *child, effect: {more: request /secrets}}
- at: operator/failed/0/child
  given: {--grant: ["*:*.*", "*:secrets"], operator/timeout: 100ms, operator/failed: [{field: /data/ready}], operator/failed/0/child: *child}
  inputs:
    operator.failed.child.apiVersion: {value: marker/v1, effect: *marker}
    operator.failed.child.kind: {value: Service, effect: {more: request /services}}
    operator.failed.child.selector: {value: a=marker, effect: *marker}
- at: operator/classes/0
  given: {operator/timeout: 2s, operator/classes: [{name: first}]}
  inputs:
    operator.classes.name: {value: marker, effect: {more: report/distributions/labels class=marker}}
    operator.classes.shares: {value: 3, given: {operator/classes/1: {name: second, manifest: *measured}}, effect: {fewer: request verb=create marker}}
    operator.classes.variables: {value: {name: marker}, given: {common/variables: {name: load}, operator/manifest/metadata/name: $name-$index}, effect: *marker}
    operator.classes.manifest: {value: *measured, effect: *marker}
    operator.classes.file: {value: object.yaml, given: {/files/object.yaml: *measured}, effect: *marker}
    operator.classes.lifetime: {value: 4s, effect: {delay: [request load-0, request verb=delete]}}
    operator.classes.milestones: {value: [{name: marker, field: /data}], effect: {more: report/distributions name=create_to_marker}}
    operator.classes.ready: {value: {field: /missing}, effect: *neverReady}
    operator.classes.failed: {value: [{field: /data}], effect: *neverReady}
    operator.classes.update: {value: {data: {a: marker}}, given: {operator/update: {data: {a: a}}, operator/updated: {field: /data/a}}, effect: *marker}
    operator.classes.updated: {value: {field: /missing}, given: {operator/update: {data: {a: a}}, operator/updated: {field: /data/a}}, effect: *neverUpdated}
    operator.classes.observedGeneration: {value: /spec/replicas}
- exempt: all states are read by the same code; `operator_states` and `load_setup::readiness` test each form
  inputs:
    common.setup.ready.allOf: {at: common/setup/0/ready}
    common.setup.ready.anyOf: {at: common/setup/0/ready}
    operator.ready.allOf: {at: operator/ready}
    operator.ready.anyOf: {at: operator/ready}
    operator.updated.absent: {at: operator/updated}
    operator.updated.allOf: {at: operator/updated}
    operator.updated.anyOf: {at: operator/updated}
    operator.failed.absent: {at: operator/failed/0}
    operator.failed.allOf: {at: operator/failed/0}
    operator.failed.anyOf: {at: operator/failed/0}
    operator.milestones.absent: {at: operator/milestones/0}
    operator.milestones.allOf: {at: operator/milestones/0}
    operator.milestones.anyOf: {at: operator/milestones/0}
- exempt: the keys of a class are read by the same code as those of the top level
  inputs:
    operator.classes.readyAfterUpdate: {at: operator/classes/0}
    operator.classes.gone: {at: operator/classes/0}
    operator.classes.gone.child: {at: operator/classes/0}
    operator.classes.gone.child.apiVersion: {at: operator/classes/0}
    operator.classes.gone.child.kind: {at: operator/classes/0}
    operator.classes.gone.child.selector: {at: operator/classes/0}
    operator.classes.ready.absent: {at: operator/classes/0}
    operator.classes.ready.allOf: {at: operator/classes/0}
    operator.classes.ready.anyOf: {at: operator/classes/0}
    operator.classes.updated.absent: {at: operator/classes/0}
    operator.classes.updated.allOf: {at: operator/classes/0}
    operator.classes.updated.anyOf: {at: operator/classes/0}
    operator.classes.failed.absent: {at: operator/classes/0}
    operator.classes.failed.allOf: {at: operator/classes/0}
    operator.classes.failed.anyOf: {at: operator/classes/0}
    operator.classes.milestones.absent: {at: operator/classes/0}
    operator.classes.milestones.allOf: {at: operator/classes/0}
    operator.classes.milestones.anyOf: {at: operator/classes/0}
    operator.classes.ready.field: {at: operator/classes/0}
    operator.classes.ready.equals: {at: operator/classes/0}
    operator.classes.ready.condition: {at: operator/classes/0}
    operator.classes.ready.child: {at: operator/classes/0}
    operator.classes.ready.child.apiVersion: {at: operator/classes/0}
    operator.classes.ready.child.kind: {at: operator/classes/0}
    operator.classes.ready.child.selector: {at: operator/classes/0}
    operator.classes.updated.field: {at: operator/classes/0}
    operator.classes.updated.equals: {at: operator/classes/0}
    operator.classes.updated.condition: {at: operator/classes/0}
    operator.classes.updated.child: {at: operator/classes/0}
    operator.classes.updated.child.apiVersion: {at: operator/classes/0}
    operator.classes.updated.child.kind: {at: operator/classes/0}
    operator.classes.updated.child.selector: {at: operator/classes/0}
    operator.classes.failed.field: {at: operator/classes/0}
    operator.classes.failed.equals: {at: operator/classes/0}
    operator.classes.failed.condition: {at: operator/classes/0}
    operator.classes.failed.child: {at: operator/classes/0}
    operator.classes.failed.child.apiVersion: {at: operator/classes/0}
    operator.classes.failed.child.kind: {at: operator/classes/0}
    operator.classes.failed.child.selector: {at: operator/classes/0}
    operator.classes.milestones.field: {at: operator/classes/0}
    operator.classes.milestones.equals: {at: operator/classes/0}
    operator.classes.milestones.condition: {at: operator/classes/0}
    operator.classes.milestones.child: {at: operator/classes/0}
    operator.classes.milestones.child.apiVersion: {at: operator/classes/0}
    operator.classes.milestones.child.kind: {at: operator/classes/0}
    operator.classes.milestones.child.selector: {at: operator/classes/0}
    operator.classes.milestones.name: {at: operator/classes/0}
- at: operator/metrics
  given: {operator/metrics: *controller}
  inputs:
    operator.metrics.url: {value: "http://127.0.0.1:HTTP_PORT/marker", effect: {more: http marker}}
    operator.metrics.metrics: {value: [queue_depth], effect: {more: report/metrics/labels queue_depth}}
    operator.metrics.controller: {value: idle, effect: {more: report/metrics name=controller_reconciles value=0}}
    operator.metrics.interval: {value: 100ms, given: {length: 80}, effect: {more: http /metrics}}
    operator.metrics.pod: {value: "ns-0/marker:80", change: {operator/metrics/url: null}, effect: *marker}
    operator.metrics.service: {value: "ns-0/marker:80", change: {operator/metrics/url: null}, effect: *marker}
    operator.metrics.pods: {value: {namespace: marker}, change: {operator/metrics/url: null}, effect: *marker}
    operator.metrics.tls: {value: {insecureSkipVerify: true}, given: {operator/metrics/url: "https://localhost:HTTPS_PORT/metrics"}, effect: *verified}
- at: operator/metrics
  given: {common/setup: *pod, operator/metrics: {pods: {namespace: $namespace}, port: 80}}
  inputs:
    operator.metrics.port: {value: 77, effect: {more: request pod:77}}
    operator.metrics.path: {value: /marker, effect: *marker}
    operator.metrics.scheme: {value: https, effect: {more: request https:pod}}
    operator.metrics.serviceAccount: {value: ns-0/marker, effect: *marker}
