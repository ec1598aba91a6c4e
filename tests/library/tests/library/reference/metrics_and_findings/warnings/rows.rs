//! The effect of each warning on the result.

use kperf_report::ConditionKind;

use super::{
    Effect::{self, Harmless, PreventsFailure, PreventsPass, StopsCommand},
    commands,
    reports::{
        abort, add_workflow, bound_metrics, drop_requests, fail_all_requests, fail_some_requests,
        leave_benchmark_inconclusive, miss_samples, miss_server, nothing_else, pause_benchmark,
        remove_metrics, restart_server, send_late, time_out, wait_for_credentials,
        wait_for_streams,
    },
};

const RESPONSE: &str = "response p99 < 1s";
const FAST: &str = "response p99 < 50ms";
const OBJECTS: &str = "pod_startup p99 < 1s";
const COMPONENT: &str = "component_memory max < 2000000";
const SERVER: &str = "server_requests < 2000";
/// A threshold that failed requests do not affect.
const UNRELATED: &str = "creation_rate > 1";

const AS_ORIGINAL: Effect =
    Harmless("the original tool has no criterion for this situation either");
const DIAGNOSIS: Effect = Harmless("a diagnosis explains a result, and decides none");
const DRY_RUN: Effect = Harmless("a dry run measures nothing, and never passes");
const NO_CRITERION: Effect = Harmless("the setting defines no criterion");
const RAW_DATA: Effect = Harmless("results depend on histograms, and not on raw data");
const WAIT: Effect = Harmless("explains the progress of a wait, whose own end decides the result");

#[rustfmt::skip]
pub(super) const ROWS: &[(&str, Effect)] = &[
    // The load generator
    ("self-check/shard-cpu", PreventsFailure(FAST, send_late)),
    ("self-check/send-lag", PreventsFailure(FAST, send_late)),
    ("self-check/stream-wait", PreventsFailure(FAST, wait_for_streams)),
    ("self-check/connection-wait", Harmless("the wait is a part of the response time, which a real client would also see")),
    ("self-check/credential-wait", PreventsFailure(FAST, wait_for_credentials)),
    ("self-check/dropped", PreventsPass(UNRELATED, drop_requests)),
    ("self-check/uncounted-drops", PreventsPass(RESPONSE, nothing_else)),
    ("self-check/socket-limit", PreventsPass(RESPONSE, |report| fail_some_requests(report, "connection/too many open files"))),
    ("self-check/feed-starved", Harmless("the delay is a part of the response time, and unsent requests count as dropped")),
    ("self-check/rate-missed", PreventsPass("errors count == 0", nothing_else)),
    ("self-check/bulk-late", Harmless("the actions were sent, and the report has their achieved rate")),
    ("self-check/bulk-rate", PreventsFailure("creation_rate >= 400", nothing_else)),
    ("self-check/tracker-cpu", PreventsFailure("pod_startup p99 < 50ms", pause_benchmark)),
    // Loads
    ("input/warning", Harmless("describes the input; the result applies to the load that the report's settings name")),
    ("target/unauthorized", PreventsPass("errors ratio <= 100%", |report| fail_all_requests(report, "http/403"))),
    ("target/forbidden", PreventsPass("errors ratio <= 100%", |report| fail_all_requests(report, "http/403"))),
    ("target/server-warning", Harmless("quotes the server; writes with a dropped field count as failures")),
    ("target/backlog", Harmless("the backlog is a part of the response time, and lowers the throughput")),
    ("target/content-type", PreventsPass(UNRELATED, |report| fail_some_requests(report, "content-type/text/html"))),
    ("workflow/unfinished", PreventsPass(RESPONSE, |report| add_workflow(report, false))),
    ("load/watches-not-held", Harmless("a benchmark has accepted the load's measurements; otherwise the finding is an error")),
    ("load/profile", Harmless("like `input/warning`")),
    ("load/late-start", Harmless("the whole load was sent, and the report has its start")),
    ("check/skipped", Harmless("the result line counts the operations that were not measured")),
    // Thresholds
    ("threshold/inconclusive", PreventsPass(OBJECTS, remove_metrics)),
    ("threshold-exceeded", Harmless("the file does not enforce the threshold; otherwise the finding is an error")),
    ("threshold-missed", Harmless("the file does not enforce the threshold; otherwise the finding is an error")),
    ("threshold/not-evaluated", PreventsPass(RESPONSE, leave_benchmark_inconclusive)),
    ("threshold/slo-coverage", Harmless("the SLOs define no limit for those request types")),
    ("benchmark/threshold-inconclusive", PreventsPass(RESPONSE, leave_benchmark_inconclusive)),
    // Components
    ("observe/no-data", PreventsPass(COMPONENT, remove_metrics)),
    ("observe/gap", PreventsPass(COMPONENT, bound_metrics)),
    ("observe/missing-metric", PreventsPass(COMPONENT, remove_metrics)),
    ("observe/too-short", PreventsPass(COMPONENT, remove_metrics)),
    ("observe/growth", Harmless("the growth may be a cache, so only a threshold or a tolerance that names it fails")),
    ("observe/missing-profile", Harmless("no result depends on a profile")),
    ("observe/restart", PreventsPass(COMPONENT, bound_metrics)),
    ("observe/machine-cpu", Harmless("the run's latencies are real, and a gate on its throughput reads the fact `machineCpuSaturated`")),
    // API servers
    ("server/metrics-forbidden", PreventsPass(SERVER, remove_metrics)),
    ("server/metrics-missing", PreventsPass(SERVER, bound_metrics)),
    ("server/metrics-cut", PreventsPass(SERVER, nothing_else)),
    ("server/instance-restarted", PreventsPass(SERVER, restart_server)),
    ("server/instance-changed", PreventsPass(SERVER, bound_metrics)),
    ("server/uneven-load", Harmless("the values are true for the load as the servers received it")),
    ("server/fewer-requests", PreventsPass(SERVER, miss_server)),
    ("server/client-sees-more", Harmless("both latencies are true; the finding explains their difference")),
    ("server/server-sees-more", Harmless("server metrics cover all clients by definition")),
    ("server/webhook-failed-open", PreventsPass(RESPONSE, |report| report.facts.record(ConditionKind::WebhookFailedOpen))),
    ("servers-incomplete", PreventsPass(SERVER, bound_metrics)),
    ("diagnosis/restart", DIAGNOSIS),
    ("diagnosis/rejections", DIAGNOSIS),
    ("diagnosis/instance", DIAGNOSIS),
    // Prometheus
    ("prometheus/warning", Harmless("describes the user's query, which ran as written; a partial response is a failed query")),
    ("prometheus/empty", PreventsPass("query_result < 2", remove_metrics)),
    ("prometheus/short-window", Harmless("a query without enough samples has an empty result")),
    ("prometheus/series-cut", Harmless("thresholds are evaluated on all series")),
    ("prometheus/limit", Harmless("the file declares that the threshold must not fail the run")),
    ("prometheus/ignored-key", Harmless("the key defines no query and no threshold")),
    // Benchmarks
    ("plugin-test", Harmless("describes a possible problem of a plugin, and no measurement")),
    ("benchmark/no-node", WAIT),
    ("benchmark/pods-not-starting", WAIT),
    ("not-running", WAIT),
    ("api/retries", Harmless("the retries are a part of the latencies")),
    ("report/left-out", PreventsPass(RESPONSE, |report| report.facts.record(ConditionKind::MeasurementsOmitted))),
    ("dry-run", DRY_RUN),
    ("preview-incomplete", DRY_RUN),
    ("inconclusive", PreventsPass(RESPONSE, leave_benchmark_inconclusive)),
    ("not-measured", PreventsPass(OBJECTS, remove_metrics)),
    ("capacity-uncertain", Harmless("the result holds for the length of the steps and the connections that the report names")),
    ("database-full", PreventsPass(RESPONSE, leave_benchmark_inconclusive)),
    ("late-end", PreventsPass("incident_recovery < 5s", bound_metrics)),
    ("command-ended", Harmless("the command ran throughout the incident")),
    ("objects-missing", PreventsPass(OBJECTS, miss_samples)),
    ("controller-metrics", PreventsPass(COMPONENT, bound_metrics)),
    // Comparisons and tables
    ("compare/left-out", StopsCommand(commands::compare_aborted_runs)),
    ("compare/outliers", StopsCommand(commands::compare_with_outlier)),
    ("compare/settings", StopsCommand(commands::compare_other_rates)),
    ("compare/unused-tolerance", StopsCommand(commands::compare_unmeasured_metric)),
    ("compare/inconclusive", StopsCommand(commands::compare_noisy_runs)),
    ("compare/failed-thresholds", Harmless("those runs had their own results; the criteria of a comparison are its tolerances")),
    ("compare/gone", Harmless("a history evaluates the metrics that its recent runs measure")),
    ("table/settings", StopsCommand(commands::tabulate_other_rates)),
    ("table/empty-column", Harmless("a column without a tolerance decides nothing; see `compare/unused-tolerance`")),
    ("table/unreadable", StopsCommand(commands::tabulate_truncated_file)),
    // Merged reports and runner groups
    ("merge/absent", Harmless("the user has allowed this with --skip-bad; a runner group without all reports is incomplete")),
    ("merge/ended", StopsCommand(commands::merge_interrupted_run)),
    ("merge/threshold", Harmless("the threshold has its worst result, or its result on the merged data")),
    ("merge/separate-thresholds", Harmless("each threshold has the worst result of its own runs")),
    ("merge/raw-data", RAW_DATA),
    ("runner-group/raw-data", RAW_DATA),
    ("runner-group/clocks", Harmless("each runner measures its latencies with its own monotonic clock")),
    ("runner-group/estimated-abort", PreventsPass(RESPONSE, abort)),
    ("runner-group/late-intervals", DIAGNOSIS),
    ("runner-group/lost-intervals", Harmless("windows are evaluated on the stored intervals, or not at all")),
    ("runner-group/start-skew", Harmless("the merged rate is the rate that the server received")),
    // Network benchmarks
    ("network/resumed", Harmless("the user has asked for the earlier samples, which are complete")),
    ("network/cancelled", PreventsPass(RESPONSE, time_out)),
    // ClusterLoader2
    ("test-config", NO_CRITERION),
    ("other-namespaces", Harmless("the measurement covers all objects of the test")),
    ("late-actions", AS_ORIGINAL),
    ("measured-otherwise", Harmless("names the data source of a measurement")),
    ("unused-threshold", AS_ORIGINAL),
    ("earlier-pods", Harmless("the measurement covers all pods of the test")),
    ("pods-without-times", PreventsPass(OBJECTS, miss_samples)),
    ("claims-without-times", PreventsPass(OBJECTS, miss_samples)),
    ("no-scheduler-events", PreventsPass(OBJECTS, remove_metrics)),
    ("jobs-incomplete", PreventsPass(OBJECTS, miss_samples)),
    ("no-load-balancers", PreventsPass(OBJECTS, remove_metrics)),
    ("node-excluded", Harmless("describes the disruption that the measurement makes on purpose")),
    ("clients-missing", AS_ORIGINAL),
    ("container-restarts", Harmless("the file does not enforce the limit; otherwise the finding is an error")),
    ("out-of-memory", AS_ORIGINAL),
    // kube-burner, perfscale and kperf
    ("left-out", NO_CRITERION),
    ("namespace-found", Harmless("describes the ownership of a namespace, and no measurement")),
    ("already-there", AS_ORIGINAL),
    ("no-match", Harmless("a delete job may match nothing")),
    ("verification-failed", Harmless("the file does not set `errorOnVerify`; otherwise the finding is an error")),
    ("no-churn", AS_ORIGINAL),
    ("images-pulled", Harmless("the preload precedes the measurement")),
    ("images-not-pulled", Harmless("an image pull can only raise a latency, and is a part of it")),
    ("watch-failed", Harmless("the limit on failed work counts these requests")),
    ("not-enforced", AS_ORIGINAL),
    ("alert", Harmless("the alert's severity does not fail the run; otherwise the finding is an error")),
    ("query-failed", Harmless("the query belongs to no criterion")),
    ("too-many-series", Harmless("the query belongs to no criterion")),
    ("workload", NO_CRITERION),
    ("input/ignored", Harmless("the user has accepted such input, with --lenient or one of kperf's commands")),
];
