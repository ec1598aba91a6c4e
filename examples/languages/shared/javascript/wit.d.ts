// Generated from the WIT. DO NOT EDIT! `wit/deps` documents each item.
//
// Each interface is a namespace with its types. `Api` is the interface itself, which a plugin imports or exports. A function
// whose WIT result is a `result` throws its error.

declare namespace kperf.vocabulary {
  type Label = { key: string; value: string };
  type Failure = { code: string; message: string; hints: Array<Label> };
  type PluginInfo = { name: string; version: string; summary: string; configSchema: string };
}

declare namespace kperf.logging {
  type Level = 'trace' | 'debug' | 'info' | 'warn' | 'error';
  interface Api {
    enabled(level: Level): boolean;
    emit(level: Level, message: string, fields: Array<vocabulary.Label>): void;
  }
}
declare module 'kperf:core/logging@0.1.0' { const api: kperf.logging.Api; export default api }

declare namespace kperf.identity {
  interface Api {
    describe(): vocabulary.PluginInfo;
  }
}
declare module 'kperf:core/identity@0.1.0' { const api: kperf.identity.Api; export default api }

declare namespace kperf.cluster {
  type Kind = { apiVersion: string; kind: string };
  type Scope = { namespace: string; labelSelector: string; fieldSelector: string };
  type DiscoveredResource = { plural: string; namespaced: boolean };
  type Operation = { verb: string; of: Kind; namespace: string; name: string; subresource: string; patchType: string; body: string };
  type Need = 'required' | 'optional';
  type Action = { atNs: bigint; operations: Array<Operation> };
  type BulkOptions = { name: string; ratePerSecond: number; burst: number; scheduled: boolean; inFlight: number; stopOnFailure: boolean };
  type BulkOutcome = { actions: bigint; succeeded: bigint; failed: bigint; errors: Array<vocabulary.Label>; messages: Array<string>; lengthNs: bigint; achievedRate: number; late: bigint };
  type WrittenObject = { uid: string; generation: bigint };
  type ActionEvent = { index: bigint; sentNs: bigint; outcome: WrittenObject | null };
  type Bulk = { push(actions: Array<Action>): void; events(): Array<ActionEvent>; finish(): BulkOutcome };
  type Webhook = { clientConfig(): string; delay(ms: bigint): void; calls(): bigint };
  type CallTimes = { afterMs: bigint; everyMs: bigint };
  type Reply = { beginNs: bigint; endNs: bigint; body: Uint8Array };
  type Call = { next(timeoutMs: bigint): Reply | null };
  interface Api {
    Bulk: { new(options: BulkOptions): Bulk; unmeasured(options: BulkOptions): Bulk };
    Webhook: { start(address: string): Webhook };
    Call: { fetch(path: string, times: CallTimes): Call; fetchUrl(url: string, times: CallTimes): Call; exec(namespace: string, pod: string, container: string, command: Array<string>, times: CallTimes): Call };
    discover(of: Kind): DiscoveredResource;
    createNamespace(name: string, labels: Array<vocabulary.Label>): void;
    deleteNamespace(name: string): void;
    waitNamespacesGone(names: Array<string>, timeoutMs: bigint): void;
    create(manifest: string): string;
    apply(manifest: string): string;
    get(of: Kind, namespace: string, name: string): string;
    list(of: Kind, within: Scope): Array<string>;
    patch(of: Kind, namespace: string, name: string, patchType: string, subresource: string, body: string): string;
    delete(of: Kind, namespace: string, name: string): void;
    deleteAll(of: Kind, within: Scope): void;
    declare(operations: Array<Operation>, need: Need): void;
    declareCreations(manifest: string, count: bigint): void;
  }
}
declare module 'kperf:benchmark/cluster@0.1.9' { const api: kperf.cluster.Api; export default api }

declare namespace kperf.load {
  type Outcome = { sent: bigint; succeeded: bigint; failed: bigint; lengthNs: bigint; achievedRate: number; responseP50Ns: bigint; responseP99Ns: bigint; ended: string; reason: string };
  type Phase = { endedWithin(timeoutMs: bigint): boolean; wait(): Outcome; stop(): Outcome };
  interface Api {
    Phase: { start(name: string, profile: string, runners: number): Phase };
    validate(name: string, profile: string, runners: number): void;
  }
}
declare module 'kperf:benchmark/load@0.1.9' { const api: kperf.load.Api; export default api }

declare namespace kperf.nodes {
  type Pool = { name: string; nodes: number; cpu: number; memoryGib: number; maxPods: number; labels: Array<vocabulary.Label> };
  interface Api {
    addPool(pool: Pool): void;
    deletePool(name: string): void;
  }
}
declare module 'kperf:benchmark/nodes@0.1.9' { const api: kperf.nodes.Api; export default api }

declare namespace kperf.servers {
  type Bucket = { atMostSeconds: number; count: bigint };
  type Answered = { verb: string; group: string; resource: string; subresource: string; scope: string; times: Array<Bucket> };
  type Measure = { name: string; labels: Array<vocabulary.Label>; value: number; unit: string };
  type Reading = { answered(): Array<Answered>; measures(): Array<Measure> };
  type Observation = { measures: Array<Measure>; warnings: Array<string> };
  type Observer = { start(part: string | null): void; stop(): void; finish(objects: bigint | null): Observation; warningCodes(): Array<string> };
  type Readiness = { ready: bigint; notReady: bigint; longestNotReadyNs: bigint };
  type Probe = { pause(paused: boolean): void; found(): Readiness };
  interface Api {
    Reading: { start(): Reading };
    Observer: { create(component: string | null): Observer };
    Probe: { start(everyMs: bigint): Probe };
    checkpoint(timeoutMs: bigint): void;
  }
}
declare module 'kperf:benchmark/servers@0.1.9' { const api: kperf.servers.Api; export default api }

declare namespace kperf.prometheus {
  type Sample = { labels: Array<vocabulary.Label>; value: number };
  interface Api {
    query(expression: string): Array<Sample>;
  }
}
declare module 'kperf:benchmark/prometheus@0.1.9' { const api: kperf.prometheus.Api; export default api }

declare namespace kperf.run {
  type SetupSummary = { totalBytes: bigint; crds: Array<string> };
  type Restart = { dueNs: bigint; killedNs: bigint | null };
  type ProgramEnd = { exitCode: number; output: string };
  type Program = { wait(timeoutMs: bigint): ProgramEnd };
  type Judged = { measured: number | null; unit: string; passed: boolean };
  type ThresholdStatus = 'passed' | 'failed' | 'inconclusive' | 'no-samples';
  type Evaluation = { status: ThresholdStatus; measured: number | null; unit: string; explanation: string | null };
  type RunThreshold = { expression: string; metric: string | null; canAbort: boolean };
  type Second = { beginNs: bigint; sent: bigint; succeeded: bigint; failed: bigint; responseP50Ns: bigint; responseP99Ns: bigint };
  type RequestStats = { scheduled: bigint; failed: bigint; neverSent: bigint; p50Seconds: number | null; p99Seconds: number | null; longestGapSeconds: number | null };
  type LoadImpact = { baseline: RequestStats; measured: RequestStats; worsened: Array<string>; isValid: boolean };
  type ComponentTime = { component: string; baselineSeconds: number | null; addedSeconds: number };
  type DiagnosisFinding = { severity: string; code: string; message: string };
  type Diagnosis = { components: Array<ComponentTime>; cause: string | null; causeShare: number; isGeneratorLimited: boolean; breakdown: string; explanation: string; serverPressure: string | null; findings: Array<DiagnosisFinding> };
  interface Api {
    Program: { start(command: Array<string>, expand: boolean): Program };
    readFile(path: string): string;
    describeSetup(): SetupSummary;
    applySetup(): void;
    startSetup(): void;
    startMeasurement(): void;
    startCleanup(): void;
    plannedRestart(): Restart | null;
    validateCommand(command: Array<string>, expand: boolean): void;
    nowNs(): bigint;
    sleep(ms: bigint): void;
    sleepUnlessStalled(ms: bigint): void;
    progress(what: string, done: bigint, total: bigint): void;
    describe(text: string): void;
    reportFact(name: string, value: string): void;
    reportMetric(name: string, value: number, unit: string, labels: Array<vocabulary.Label>): void;
    reportDistribution(name: string, labels: Array<vocabulary.Label>, valuesNs: bigint[] | BigUint64Array): void;
    judge(part: string, limits: Array<string>, since: servers.Reading | null): Array<Judged>;
    evaluate(part: string, thresholds: Array<string>, since: servers.Reading | null): Array<Evaluation>;
    thresholds(): Array<RunThreshold>;
    announceThreshold(subject: string): void;
    withdrawThreshold(subject: string): void;
    reportThreshold(subject: string, status: ThresholdStatus, message: string): void;
    monitor(part: string, thresholds: Array<string>): void;
    seconds(part: string): Array<Second>;
    impact(part: string, baseline: string): LoadImpact;
    diagnose(part: string, baseline: string | null): Diagnosis;
    reportDiagnosis(load: string, diagnosis: Diagnosis): void;
    concludeFrom(part: string): void;
    reportDocument(name: string, labels: Array<vocabulary.Label>, text: string): void;
    reportFinding(severity: string, code: string, message: string): void;
    reportFindingAbout(subject: string, severity: string, code: string, message: string): void;
  }
}
declare module 'kperf:benchmark/run@0.1.9' { const api: kperf.run.Api; export default api }

declare namespace kperf.tracking {
  type Check = { path: string; op: string; value: string };
  type Milestone = { name: string; checks: Array<Check>; onDeletion: boolean; apiTime: string };
  type TrackerOptions = { name: string; of: cluster.Kind; within: cluster.Scope; milestones: Array<Milestone>; capture: Array<string> };
  type MilestoneCount = { name: string; reached: bigint };
  type TrackerCounts = { seen: bigint; present: bigint; milestones: Array<MilestoneCount>; events: bigint; reconnects: bigint; relists: bigint };
  type Stamp = { receivedNs: bigint; apiUnixUs: bigint; exact: boolean };
  type Tracked = { namespace: string; name: string; uid: string; sentNs: bigint; answeredNs: bigint; stamps: Array<Stamp>; captures: Array<string> };
  type Timestamp = { receivedNs: bigint; burstNs: bigint; apiUnixUs: bigint; exact: boolean };
  type ObjectRecord = { namespace: string; name: string; uid: string; earliestStartNs: bigint; sentNs: bigint; responseNs: bigint; timestamps: Array<Timestamp>; captures: Array<string> };
  type BoundedLatency = { valueNs: bigint; lowerNs: bigint; upperNs: bigint };
  type LatencySample = { tag: 'exact'; val: bigint } | { tag: 'bounded'; val: BoundedLatency } | { tag: 'untimed'; val: bigint | null } | { tag: 'pending'; val: bigint } | { tag: 'unfinished' };
  type Creations = { plural: string; sinceNs: bigint; isFiltered: boolean };
  type LatencySamples = { objects: Array<LatencySample>; uncreated: bigint; failed: bigint; creations: Creations | null };
  type ObjectLatency = { arrivalNs: bigint; sample: LatencySample };
  type LatencyRecorder = { update(ended: Array<ObjectLatency>, pending: Array<ObjectLatency>, planned: bigint): void; finish(): Latency };
  type NamedLatency = { name: string; arrivalNs: bigint; sample: LatencySample };
  type ObjectResult = { namespace: string; name: string; labels: Array<vocabulary.Label>; startNs: bigint; latencies: Array<NamedLatency>; outcome: string };
  type Statistic = { tag: 'percentile'; val: number } | { tag: 'mean' };
  type LatencyThreshold = { name: string; statistic: Statistic; limitNs: bigint };
  type ThresholdResult = { status: run.ThresholdStatus; message: string };
  type WriteTiming = { sentNs: bigint; answeredNs: bigint; generation: bigint };
  type ObjectWrites = { updated: WriteTiming | null; deleted: WriteTiming | null };
  type ObjectEvent = { namespace: string; name: string; uid: string; receivedNs: bigint; exact: boolean; deleted: boolean; satisfied: Array<boolean>; captures: Array<string> };
  type Tracker = { counts(): TrackerCounts; wait(milestone: string, count: bigint, timeoutMs: bigint): void; objects(offset: bigint): Array<Tracked>; records(offset: bigint): Array<ObjectRecord>; writes(offset: bigint): Array<ObjectWrites>; monitorLatency(name: string, part: string | null, request: string, milestone: string, planned: bigint): void; reportLatency(name: string, labels: Array<vocabulary.Label>, from: string, to: string, clock: string): Latency; samples(from: string, to: string, clock: string): LatencySamples; arrivals(from: string, to: string, clock: string): bigint[] | BigUint64Array; events(): Array<ObjectEvent>; reportObjects(): void; reportResults(labels: Array<vocabulary.Label>, goal: string): void; stop(): void };
  type Latency = { count: bigint; missing: bigint; minNs: bigint; p50Ns: bigint; p90Ns: bigint; p95Ns: bigint; p99Ns: bigint; maxNs: bigint; meanNs: number };
  interface Api {
    LatencyRecorder: { start(name: string, labels: Array<vocabulary.Label>): LatencyRecorder };
    Tracker: { start(options: TrackerOptions): Tracker };
    reportLatencies(name: string, labels: Array<vocabulary.Label>, samples: LatencySamples): Latency;
    reportLatenciesByArrival(name: string, labels: Array<vocabulary.Label>, samples: LatencySamples, arrivalsNs: bigint[] | BigUint64Array): Latency;
    reportObjectResults(objects: Array<ObjectResult>): void;
    evaluateLatencies(samples: LatencySamples, thresholds: Array<LatencyThreshold>): Array<ThresholdResult>;
  }
}
declare module 'kperf:benchmark/tracking@0.1.9' { const api: kperf.tracking.Api; export default api }

declare namespace kperf.benchmark {
  type RunContext = { runId: string; seed: bigint; startUnixUs: bigint; dryRun: boolean; labels: Array<vocabulary.Label> };
  type Verdict = { passed: boolean; message: string };
  interface Api {
    wantedGrants(): Array<string>;
    run(context: RunContext, config: string): Verdict;
  }
}
declare module 'kperf:benchmark/benchmark@0.1.9' { const api: kperf.benchmark.Api; export default api }

declare namespace kperf.requests {
  type Template = { series: string; method: string; path: string; headers: Array<vocabulary.Label>; body: Uint8Array; kind: string; capture: Array<string>; hints: Array<vocabulary.Label> };
  type Column = { name: string; numbers: bigint[] | BigUint64Array; text: Uint8Array };
  type Batch = { count: number; template: number[] | Uint32Array; pathLen: number[] | Uint32Array; bodyLen: number[] | Uint32Array; tag: bigint[] | BigUint64Array; arena: Uint8Array; extra: Array<Column>; done: boolean };
  type OpenContext = { seed: bigint; shard: number; shards: number; deadlineMs: bigint; labels: Array<vocabulary.Label> };
  type Outcomes = { count: number; tag: bigint[] | BigUint64Array; template: number[] | Uint32Array; status: number[] | Uint32Array; serviceNs: bigint[] | BigUint64Array; size: bigint[] | BigUint64Array; captureLen: number[] | Uint32Array; arena: Uint8Array; extra: Array<Column> };
}

declare namespace kperf.generator {
  type Source = { next(limit: number): requests.Batch };
  type Opened = { templates: Array<requests.Template>; requests: Source };
  interface Api {
    Source: {};
    open(context: requests.OpenContext, config: string): Opened;
  }
}
declare module 'kperf:workload/generator@0.1.1' { const api: kperf.generator.Api; export default api }

declare namespace kperf.feedback {
  interface Api {
    observe(requests: generator.Source, results: requests.Outcomes): void;
  }
}
declare module 'kperf:workload/feedback@0.1.1' { const api: kperf.feedback.Api; export default api }

declare namespace kperf.arrivals {
  interface Api {
    schedule(requests: generator.Source, limit: number): bigint[] | BigUint64Array;
  }
}
declare module 'kperf:workload/arrivals@0.1.1' { const api: kperf.arrivals.Api; export default api }

declare namespace kperf.workflows {
  type StepOutcome = { tag: bigint; template: number; status: number; errorClass: string; serviceNs: bigint; size: bigint; captured: Uint8Array };
  type Step = { request: requests.Batch; delayUs: bigint };
  type Action = { tag: 'send'; val: Step } | { tag: 'succeed' } | { tag: 'fail'; val: string };
  interface Api {
    advance(requests: generator.Source, outcome: StepOutcome): Action;
  }
}
declare module 'kperf:workload/workflows@0.1.1' { const api: kperf.workflows.Api; export default api }

declare namespace kperf.counters {
  interface Api {
    add(name: string, value: bigint): void;
  }
}
declare module 'kperf:workload/counters@0.1.1' { const api: kperf.counters.Api; export default api }

declare namespace kperf.discovery {
  type ApiResource = { plural: string; namespaced: boolean };
  interface Api {
    resolve(apiVersion: string, kind: string): ApiResource;
  }
}
declare module 'kperf:workload/discovery@0.1.1' { const api: kperf.discovery.Api; export default api }

declare namespace kperf.data {
  interface Api {
    read(file: string, offset: bigint): Uint8Array;
  }
}
declare module 'kperf:workload/data@0.1.1' { const api: kperf.data.Api; export default api }

declare namespace kperf.samples {
  type Page = { series: number[] | Uint32Array; intendedUnixUs: bigint[] | BigUint64Array; responseNs: bigint[] | BigUint64Array; serviceNs: bigint[] | BigUint64Array; failure: number[] | Uint32Array };
  type FailedExchange = { class: string; status: number; message: string };
  interface Api {
    read(report: number, phase: number, first: bigint): Page | null;
    failures(report: number, phase: number): Array<FailedExchange>;
  }
}
declare module 'kperf:report/samples@0.1.0' { const api: kperf.samples.Api; export default api }

declare namespace kperf.sink {
  type Output = { write(chunk: Uint8Array): void; finish(): void };
  type Delivery = { method: string; path: string; headers: Array<vocabulary.Label>; body: Uint8Array; retry: boolean };
  type Receipt = { status: number; headers: Array<vocabulary.Label>; body: Uint8Array };
  interface Api {
    Output: {};
    open(name: string, file: string): Output;
    send(name: string, request: Delivery): Receipt;
  }
}
declare module 'kperf:report/sink@0.1.0' { const api: kperf.sink.Api; export default api }

declare namespace kperf.exporter {
  type BeginContext = { runId: string; sink: string; sinkKind: string; labels: Array<vocabulary.Label> };
  interface Api {
    begin(context: BeginContext, config: string): void;
    intervals(batch: string): void;
    finish(reports: Array<string>): void;
  }
}
declare module 'kperf:report/exporter@0.1.0' { const api: kperf.exporter.Api; export default api }

declare namespace kperf.tool {
  type Command = { program: string; arguments: Array<string>; environment: Array<vocabulary.Label> };
  type Port = { number: number; protocol: string; purpose: string };
  type PlanContext = { serverHost: string; labels: Array<vocabulary.Label> };
  type RunPlan = { server: Command; client: Command; ports: Array<Port>; ready: string; minTimeLimitMs: bigint; oneClientAtATime: boolean; meshRefused: string; mainMetric: string; hints: Array<vocabulary.Label> };
  type Output = { arguments: Array<string>; stdout: string; stderr: string; exitCode: number | null; signal: string; timedOut: boolean; clipped: boolean; labels: Array<vocabulary.Label> };
  type Reading = { name: string; value: number; unit: string; labels: Array<vocabulary.Label> };
  interface Api {
    plan(context: PlanContext, config: string): RunPlan;
    parse(finished: Output): Array<Reading>;
  }
}
declare module 'kperf:tool/tool@0.1.0' { const api: kperf.tool.Api; export default api }
