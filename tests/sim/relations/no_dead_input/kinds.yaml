# The kinds of run of the relation "no dead input". flags.yaml and keys.yaml have its rows.
#
# A test is a document with these fields:
#   /flags    the flags; `true` is a switch, and a list repeats the flag
#   /files    the files of the working directory, as text or as values
#   /plugins  fixture plugins to copy there
#   /env      environment variables
#   /faults   the faults of the simulator
#   /runs     how often the command runs
#   /until    a pattern; the run is interrupted at its first match
# SERVER_PORT and SERVER_TOKEN stand for the simulator's. HTTP_PORT and HTTPS_PORT are endpoints with metrics and queries.
#
# A patch changes a test. Its keys are flags, pointers, or paths that start with a place, and null removes a value. A patch
# skips the flags and places that the kind lacks. The baseline consists of `defaults`, the kind's `given` and the row's `given`.
#
# A kind has:
#   places    the location of each part of its file
#   only      the places whose inputs it tries, if not all; `flags` is a place too
#   warns     the reason why a warning that names an input is enough
#
# A group of rows has `inputs`, and optionally:
#   kinds     names or tags of kinds. For each input and kind, the first row of each `case` applies.
#   case      the name of a further check of the same input
#   at, given, exempt, warns    defaults of its rows
#
# A row has:
#   at        for a key, the path of its parent
#   value     the changed value; `true` by default
#   change    a patch, if the change needs more than the value
#   effect    see `Effect` in evidence.rs. Without it, an error must name the input.
#   named     the input's name in messages, if it differs
#   exempt    the reason why the pair is not checked
#   warns     the reason why a warning that names the input is enough
#
# Effects match these facts:
#   request verb=VERB URI succeeded=BOOL agent=AGENT as=USER BODY
#   connection
#   http PATH AUTHORIZATION, https PATH AUTHORIZATION
#   report/PATH KEY=VALUE…, for each object in a JSON file, without the echoes of the settings
#   file NAME [lines=N], stdout LINE, stderr LINE, exit CODE
defaults:
  --kubeconfig: kubeconfig.yaml
  --output: json=report.json
  --seed: 1
  --yes: true
  /files/kubeconfig.yaml:
    apiVersion: v1
    kind: Config
    current-context: sim
    contexts:
      - {name: sim, context: {cluster: sim, user: sim}}
      - {name: other, context: {cluster: sim, user: other}}
    clusters: [{name: sim, cluster: {server: "https://127.0.0.1:SERVER_PORT", certificate-authority: ca.pem}}]
    users:
      - {name: sim, user: {token: SERVER_TOKEN}}
      - {name: other, user: {token: SERVER_TOKEN, as: other}}
kinds:
  - name: Profile
    command: run test.yaml
    tags: [profile, load]
    places: &profilePlaces
      profile: /files/test.yaml
      common: /files/test.yaml
      spec: /files/test.yaml/specs/0
      request: /files/test.yaml/specs/0/requests/0
      # The number of requests or objects, of which there are 20 per second.
      length: /files/test.yaml/specs/0/total
    given:
      /files/test.yaml: &profile
        version: 1
        specs:
          - &spec
            rate: 20
            total: 4
            requests: &requests [{request: &read {path: "/api/v1/namespaces/ns-0/configmaps/cm-0?load=$index"}}]
  - name: LaterSpec
    command: run test.yaml
    tags: [profile, load]
    only: [spec]
    places:
      common: /files/test.yaml
      firstSpec: /files/test.yaml/specs/0
      spec: /files/test.yaml/specs/1
      request: /files/test.yaml/specs/1/requests/0
      length: /files/test.yaml/specs/1/total
    given:
      /files/test.yaml: {version: 1, specs: [&otherSpec {rate: 20, total: 1, requests: [{request: {path: /version}}]}, *spec]}
  - name: Loads
    command: run test.yaml
    tags: [profile, load]
    places:
      profile: /files/test.yaml
      common: /files/test.yaml
      spec: /files/test.yaml/loads/1
      request: /files/test.yaml/loads/1/requests/0
      length: /files/test.yaml/loads/1/total
    given:
      /files/test.yaml: {version: 1, loads: [*otherSpec, *spec]}
  - name: LocalRunners
    command: run test.yaml
    tags: [profile, load, runners]
    places: *profilePlaces
    given: {/files/test.yaml: *profile, --local: true, --runners: 2}
  - name: RunnerGroup
    command: rg run
    warns: &kperf kperf's commands accept input without an effect, as kperf does
    tags: [profile, load, runners]
    places:
      group: /files/test.yaml
      common: /files/test.yaml
      profile: /files/test.yaml/loadProfile
      spec: /files/test.yaml/loadProfile/specs/0
      request: /files/test.yaml/loadProfile/specs/0/requests/0
      length: /files/test.yaml/loadProfile/specs/0/total
    given: &group {/files/test.yaml: {count: 1, loadProfile: *profile}, --runnergroup: test.yaml, --local: true}
  - name: ProfileOfGroup
    command: rg run
    warns: *kperf
    tags: [profile, load, runners]
    only: [common]
    places:
      common: /files/test.yaml/loadProfile
      spec: /files/test.yaml/loadProfile/specs/0
      request: /files/test.yaml/loadProfile/specs/0/requests/0
      length: /files/test.yaml/loadProfile/specs/0/total
    given: *group
  - name: Experiment
    command: run test.yaml
    tags: [profile, load]
    places: *profilePlaces
    given: {/files/test.yaml: *profile, --repeat: 1}
  # The timeout limits each step to 1 s.
  - name: Search
    command: search test.yaml
    tags: [load, search]
    places: *profilePlaces
    given: {/files/test.yaml: *profile, --from: 20, --to: 20, --step: 1s, --timeout: 8s, --threshold: response p50 > 1ns}
  - name: Generator
    command: run
    tags: [load]
    places: {generator: /files/test.yaml, length: /flags/--total}
    given: {/files/test.yaml: *read, --plugin: request, --config: test.yaml, --rate: 20, --total: 4}
  - name: Replay
    command: run test.log
    tags: [load]
    given:
      /files/test.log: |
        {"kind":"Event","apiVersion":"audit.k8s.io/v1","level":"Request","auditID":"0","stage":"ResponseComplete","requestURI":"/api/v1/namespaces/ns-0/configmaps/cm-0?load=0","verb":"get","user":{"username":"alice"},"responseStatus":{"code":200},"requestReceivedTimestamp":"2026-06-01T12:00:00.000000Z","stageTimestamp":"2026-06-01T12:00:00.000000Z"}
        {"kind":"Event","apiVersion":"audit.k8s.io/v1","level":"Request","auditID":"1","stage":"ResponseComplete","requestURI":"/api/v1/namespaces/ns-0/configmaps/cm-0?load=1","verb":"get","user":{"username":"bob"},"responseStatus":{"code":200},"requestReceivedTimestamp":"2026-06-01T12:00:00.100000Z","stageTimestamp":"2026-06-01T12:00:00.100000Z"}
        {"kind":"Event","apiVersion":"audit.k8s.io/v1","level":"Request","auditID":"2","stage":"ResponseComplete","requestURI":"/api/v1/namespaces/ns-0/configmaps/cm-0?load=2","verb":"get","user":{"username":"bob"},"responseStatus":{"code":200},"requestReceivedTimestamp":"2026-06-01T12:00:00.200000Z","stageTimestamp":"2026-06-01T12:00:00.200000Z"}
        {"kind":"Event","apiVersion":"audit.k8s.io/v1","level":"Request","auditID":"3","stage":"ResponseComplete","requestURI":"/api/v1/namespaces/ns-0/configmaps/cm-0?load=3","verb":"get","user":{"username":"bob"},"responseStatus":{"code":200},"requestReceivedTimestamp":"2026-06-01T12:00:00.300000Z","stageTimestamp":"2026-06-01T12:00:00.300000Z"}
  - name: ThirdPartyBenchmark
    command: run test.yaml
    tags: [load, benchmark]
    # Its loads may not change existing objects, which the rows of requests do.
    only: [flags, common, spec]
    places:
      common: /files/test.yaml
      spec: /files/test.yaml/steadyLoad
      request: /files/test.yaml/steadyLoad/requests/0
      length: /files/test.yaml/steadyLoad/total
    given:
      /files/test.yaml: {steadyLoad: *spec}
      /plugins: [steady_load]
      --plugin: ./steady_load.wasm
      --grant: ["*:*.*", "impersonate:users"]
  - name: Bench
    command: bench list_configmaps
    warns: *kperf
    tags: [load, benchmark]
    places: {length: /files/test.yaml/total}
    given:
      /files/test.yaml: {configmapAmount: 1, size: 1, runners: 1, rate: 20, total: 4}
      --config: test.yaml
  - name: Operator
    command: run test.yaml
    tags: [operator, benchmark]
    places: &operatorPlaces {operator: /files/test.yaml, common: /files/test.yaml, length: /files/test.yaml/count}
    given:
      /files/test.yaml: &operator
        operator: test
        count: 4
        rate: 20
        manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: load-$index}, data: {ready: "yes", id: load=$index}}
        ready: {field: /data/ready}
  - name: OperatorFlow
    command: run test.yaml
    tags: [operator, benchmark]
    places: *operatorPlaces
    given: {/files/test.yaml: *operator, operator/lifetime: 100ms}
  - name: OperatorSearch
    command: search test.yaml
    tags: [operator, search]
    places: *operatorPlaces
    given: {/files/test.yaml: *operator, --from: 20, --to: 20, --step: 1s, --timeout: 8s, --threshold: create_to_ready p50 > 1ns}
  - name: KubeBurner
    command: run test.yaml
    tags: [foreign, benchmark]
    places: {length: /files/test.yaml/jobs/0/jobIterations, deletesObjects: /files/test.yaml/global/gc}
    given:
      /files/object.yaml: {apiVersion: v1, kind: ConfigMap, metadata: {name: "load-{{.Iteration}}"}}
      /files/test.yaml:
        jobs:
          - name: create
            namespace: burner
            namespacedIterations: false
            jobIterations: 4
            qps: 20
            burst: 1
            preLoadImages: false
            waitWhenFinished: false
            objects: [{objectTemplate: object.yaml, replicas: 1}]
  - name: ClusterLoader2
    command: run test.yaml
    tags: [foreign, benchmark]
    places: {length: /files/test.yaml/steps/0/phases/0/replicasPerNamespace, deletesObjects: /files/test.yaml/namespace/deleteAutomanagedNamespaces}
    given:
      /files/object.yaml: {apiVersion: v1, kind: ConfigMap, metadata: {name: "{{.Name}}"}}
      /files/test.yaml:
        name: test
        namespace: {number: 1}
        tuningSets: [{name: steady, qpsLoad: {qps: 20}}]
        steps:
          - name: create
            phases:
              - namespaceRange: {min: 1, max: 1}
                replicasPerNamespace: 4
                tuningSet: steady
                objectBundle: [{basename: load, objectTemplatePath: object.yaml}]
  - name: Perfscale
    command: run test.yaml
    tags: [foreign, benchmark]
    places: {length: /files/test.yaml/workloads/0/objects/0/replicas}
    given:
      /files/object.yaml: {apiVersion: v1, kind: ConfigMap, metadata: {name: "load-{{.replica}}", namespace: "{{.namespace}}"}}
      /files/test.yaml:
        workloads:
          - name: create
            iterationCount: 1
            qps: 20
            burst: 1
            objects: [{templateFile: object.yaml, replicas: 4, inputVars: {namespace: perfscale}}]
  - name: Check
    command: check
    tags: [load]
    given: {--duration: 2s}
  - name: Incident
    command: run test.yaml
    tags: [incident, load, benchmark]
    isSlow: true
    places: &incidentPlaces
      incident: /files/test.yaml
      common: /files/test.yaml
      spec: /files/test.yaml/loads/0
      request: /files/test.yaml/loads/0/requests/0
    given:
      /files/test.yaml: &incident
        incident: test
        periods: &periods {before: 8, during: 8, after: 8}
        loads: [{name: load, rate: 4, requests: *requests}]
        disruptions: [&otherLoad {name: other, rate: 2, requests: [{request: {path: /version?disruption}}]}]
  - name: IncidentWithRunners
    command: run test.yaml
    tags: [incident, load, benchmark, runners]
    isSlow: true
    # LocalRunners shows that runners get the keys of a request.
    only: [flags, common, incident, spec]
    places: *incidentPlaces
    given: {/files/test.yaml: *incident, --local: true, --runners: 1}
  - name: Disruption
    command: run test.yaml
    tags: [incident, load, benchmark]
    isSlow: true
    only: [spec]
    places:
      common: /files/test.yaml
      spec: /files/test.yaml/disruptions/0
      request: /files/test.yaml/disruptions/0/requests/0
    given:
      /files/test.yaml:
        incident: test
        periods: *periods
        loads: [*otherLoad]
        disruptions: [{name: load, rate: 4, requests: *requests}]
