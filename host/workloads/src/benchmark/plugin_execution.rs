//! Runs the benchmark plugin and reports how it ended.

use std::{
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use anyhow::anyhow;
use kperf_cluster::access::grant::Grant;
use kperf_engine::{
    StopSignal,
    phase_result::EndReason,
    request::{SourceError, redaction::redact_output},
};
use kperf_formats::report_names::{KEEP_LABEL, LOCAL_CONTROL_PLANE_LABEL};
use kperf_input::profile::{Problem, ProfileError};
use kperf_process::exit_code::{Exit, ExitError};
use kperf_report::{ConditionKind, CriterionStatus, Severity};
use kperf_results::{facts::record_plugin_error, names::code};
use kperf_run::{Run, job::Mode};
use kperf_runtime::{
    PluginError,
    benchmark::{BenchmarkHost, RunContext, Verdict},
};

use super::{
    Benchmark,
    host::Host,
    outage::OutageMonitor,
    run_namespace::{NAMESPACE_LABEL, RUN_NAMESPACE_LABEL},
    shared::Shared,
    stalled_waits::{PODS_CANNOT_START, StallMonitor},
};
use crate::load::required_grants;

/// How long a plugin may take to return after the run is stopped.
const GRACE_PERIOD: Duration = Duration::from_secs(5);
/// After a second signal, nothing waits for the server, so the plugin only has to report its samples.
const ABORT_GRACE_PERIOD: Duration = Duration::from_secs(1);
/// The label of the run context that is present if input without an effect is only a warning.
const LENIENT_LABEL: &str = "kperf-host.io/lenient";
/// The label with a message for each flag that the plugin must reject if it will send no load.
const LOAD_FLAGS_LABEL: &str = "kperf-host.io/load-flags";

pub(super) enum PluginOutcome {
    Returned(Verdict),
    Failed(PluginError),
    /// The run was stopped; [`Run::stop_reason`] has the cause.
    Interrupted,
}

/// Runs the plugin until it returns or the run is stopped, then terminates the programs that it started.
pub(super) async fn run_plugin(host: &Arc<Host>, run: &Run) -> PluginOutcome {
    let _timer = run.timeout.start(&run.job.stop);
    let shared = &host.shared;
    let (outages, stalls) = (OutageMonitor::new(shared), StallMonitor::new(shared));
    let _pause_detector = shared.recorder.pauses.start();
    let benchmark = &shared.benchmark;
    let plugin = benchmark.plugin.run_benchmark(
        run_context(run, benchmark),
        &benchmark.config,
        Arc::clone(host) as Arc<dyn BenchmarkHost>,
    );
    let plugin = async {
        let result = plugin.await;
        // If an outage has failed the plugin and goes on to exceed its limit, the result names the outage.
        if !result.as_ref().is_ok_and(|verdict| verdict.passed) {
            outages.wait_for_server().await;
        }
        result
    };
    let outcome = tokio::select! {
        outcome = wait_for_plugin(plugin, &run.job.stop) => outcome,
        // The other branches run alongside the plugin.
        () = shared.progress.show() => PluginOutcome::Interrupted,
        () = host.tracking.warn_if_unschedulable() => PluginOutcome::Interrupted,
        () = outages.run() => PluginOutcome::Interrupted,
        () = stalls.run() => PluginOutcome::Interrupted,
    };
    // A failed threshold of the plugin overrides its passing verdict.
    let outcome = match outcome {
        PluginOutcome::Returned(verdict) if verdict.passed => {
            let failed = shared.recorder.failed_threshold();
            PluginOutcome::Returned(failed.map_or(verdict, |message| Verdict {
                passed: false,
                message,
            }))
        }
        outcome => outcome,
    };
    host.run.programs.terminate_all().await;
    outcome
}

pub(super) fn run_context(run: &Run, benchmark: &Benchmark) -> RunContext {
    let since_epoch = run.start.duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut labels = run.job.labels.clone();
    let namespace = run.job.setup.existing_namespace();
    labels.extend(namespace.map(|name| (NAMESPACE_LABEL.to_owned(), name.to_owned())));
    let namespace = run.job.setup.namespace();
    labels.extend(namespace.map(|name| (RUN_NAMESPACE_LABEL.to_owned(), name.to_owned())));
    if run.job.cleanup.keep {
        labels.push((KEEP_LABEL.to_owned(), true.to_string()));
    }
    if run.target.control_plane().is_some() {
        labels.push((LOCAL_CONTROL_PLANE_LABEL.to_owned(), true.to_string()));
    }
    if benchmark.is_lenient {
        labels.push((LENIENT_LABEL.to_owned(), true.to_string()));
    }
    if !benchmark.warnings_without_load.is_empty() {
        let messages = benchmark.warnings_without_load.join("\n");
        labels.push((LOAD_FLAGS_LABEL.to_owned(), messages));
    }
    RunContext {
        run_id: run.id.clone(),
        seed: run.seed,
        start_unix_us: u64::try_from(since_epoch.as_micros()).unwrap_or(0),
        dry_run: benchmark.is_dry_run(),
        labels: labels.into_iter().map(Into::into).collect(),
    }
}

async fn wait_for_plugin(
    plugin: impl Future<Output = Result<Verdict, PluginError>>,
    stop: &StopSignal,
) -> PluginOutcome {
    tokio::pin!(plugin);
    tokio::select! {
        result = &mut plugin => return match result {
            _ if stop.is_stopped() => PluginOutcome::Interrupted,
            Ok(verdict) => PluginOutcome::Returned(verdict),
            Err(error) => PluginOutcome::from_error(error),
        },
        () = stop.stopped() => {}
    }
    let aborted = async {
        stop.aborted().await;
        tokio::time::sleep(ABORT_GRACE_PERIOD).await;
    };
    tokio::select! {
        // Ignore the plugin's result, which would only report that the run was stopped.
        _ = &mut plugin => {}
        () = aborted => {}
        () = tokio::time::sleep(GRACE_PERIOD) => {}
    }
    PluginOutcome::Interrupted
}

/// Returns the line and the column of the configuration key that an error names.
fn config_position(error: &PluginError, benchmark: &Benchmark) -> Option<(usize, usize)> {
    let key = error
        .details()
        .config_key
        .as_deref()
        .filter(|key| !key.is_empty())?;
    let document = benchmark.document.as_ref()?;
    // A value that the file lacks comes from `--set` or is a default.
    let pointer = format!("/{}", key.replace('.', "/"));
    if benchmark.config.pointer(&pointer).is_some() && document.position(key).is_none() {
        return None;
    }
    document.problem(key, "").position
}

/// Returns the error as a problem of the user's file, if the error concerns that file.
fn to_file_problem(error: &PluginError, benchmark: &Benchmark) -> Option<Problem> {
    let details = error.details();
    let position = config_position(error, benchmark);
    let text = details
        .config_problem()
        .or_else(|| position.map(|_| error.to_string()))?;
    let key = details.config_key.as_deref().unwrap_or_default();
    let (path, message) = match text.strip_prefix(&format!("{key}: ")) {
        Some(message) => (key, message),
        None => ("", text.as_str()),
    };
    Some(Problem {
        file: Some(benchmark.input_file.clone()?),
        position,
        path: path.to_owned(),
        message: redact_output(message),
    })
}

/// Returns whether the plugin passed on the failure of a request that the server denied or did not authenticate.
fn is_access_denied(error: &PluginError) -> bool {
    let code = error.details().plugin_code.as_deref();
    matches!(code, Some("forbidden" | "unauthorized"))
}

pub(super) fn describe_error(error: &PluginError, benchmark: &Benchmark) -> String {
    let details = error.details();
    if let Some(message) = &details.plugin_message
        && (details.plugin_code.as_deref() == Some("unreachable") || is_access_denied(error))
    {
        // This error is not the fault of the plugin.
        return match &details.hint {
            Some(hint) => format!("{}: {message} ({hint})", details.plugin),
            None => format!("{}: {message}", details.plugin),
        };
    }
    match (to_file_problem(error, benchmark), details.config_problem()) {
        (Some(problem), _) => problem.to_string(),
        (None, Some(problem)) => format!("plugin {}: {problem}", details.plugin),
        (None, None) => error.to_string(),
    }
}

impl PluginOutcome {
    /// Pods that cannot start fail the benchmark, as the timeout of its wait would. They are not a plugin error.
    fn from_error(error: PluginError) -> Self {
        let details = error.details();
        match (details.plugin_code.as_deref(), &details.plugin_message) {
            (Some(PODS_CANNOT_START), Some(message)) => Self::Returned(Verdict {
                passed: false,
                message: message.clone(),
            }),
            _ => Self::Failed(error),
        }
    }

    pub(super) fn is_pass(&self) -> bool {
        matches!(self, Self::Returned(verdict) if verdict.passed)
    }

    /// Returns whether the plugin rejected its configuration, in which case nothing was run.
    pub(super) fn is_invalid_config(&self) -> bool {
        matches!(self, Self::Failed(error)
            if error.details().plugin_code.as_deref() == Some("invalid-config"))
    }

    /// Returns the error that replaces the summary of a dry run: a rejected configuration, or any failure of a validation.
    pub(super) fn to_dry_run_error(&self, benchmark: &Benchmark) -> Option<ExitError> {
        let is_validation = benchmark.mode == Mode::Validate;
        let with_message =
            |exit: Exit, message: &str| exit.with_error(anyhow!(redact_output(message)));
        match self {
            Self::Failed(error) if benchmark.is_dry_run() && self.is_invalid_config() => {
                Some(match to_file_problem(error, benchmark) {
                    Some(problem) => Exit::Usage.with_error(ProfileError::from(problem)),
                    None => with_message(Exit::Usage, &describe_error(error, benchmark)),
                })
            }
            Self::Failed(error) if is_validation => Some(with_message(
                Exit::Plugin,
                &describe_error(error, benchmark),
            )),
            Self::Returned(verdict) if is_validation && !verdict.passed => {
                let name = &benchmark.plugin.manifest().name;
                let message = format!("{name} failed: {}", kperf_text::line(&verdict.message));
                Some(with_message(Exit::NotPassed, &message))
            }
            _ => None,
        }
    }

    /// Adds the facts and findings of this outcome to the report.
    pub(super) fn report(&self, shared: &Shared) -> EndReason {
        let add_finding = |severity, code: &str, message| {
            shared.recorder.add_final_finding(severity, code, message)
        };
        if !shared.benchmark.is_dry_run() {
            shared.recorder.report_pending_thresholds();
        }
        let info = shared.benchmark.plugin.manifest();
        let name = &info.name;
        match self {
            Self::Returned(verdict) => {
                let result = report_verdict(verdict, shared);
                shared
                    .recorder
                    .update_facts(|facts| facts.benchmark_result = Some(result.to_string()));
                EndReason::Completed
            }
            Self::Failed(error) => {
                let message = describe_error(error, &shared.benchmark);
                let details = error.details();
                let code = format!("plugin/{}", details.code);
                add_finding(Severity::Error, &code, message.clone());
                shared
                    .recorder
                    .update_facts(|facts| record_plugin_error(facts, details.code));
                if is_access_denied(error) {
                    shared.recorder.record(ConditionKind::AccessDenied);
                }
                if self.is_invalid_config() {
                    shared.recorder.record(ConditionKind::InvalidConfig);
                    let message = format!("{name} rejected its configuration");
                    add_finding(Severity::Info, code::BENCHMARK_INVALID_CONFIG, message);
                }
                let requested_grants: Vec<Grant> = info
                    .wanted_grants
                    .iter()
                    .filter_map(|text| text.parse().ok())
                    .collect();
                if details.plugin_code.as_deref() == Some("denied") && !requested_grants.is_empty()
                {
                    let flags = required_grants::format_flags(&requested_grants);
                    let message =
                        format!("to give {name} all the access that it declares, use {flags}");
                    add_finding(Severity::Info, code::ACCESS_WANTED, message);
                }
                EndReason::Failed(SourceError {
                    code: details.code.to_owned(),
                    message,
                })
            }
            Self::Interrupted => EndReason::Interrupted,
        }
    }
}

/// Adds the findings that describe the plugin's verdict, and returns the result of the benchmark.
fn report_verdict(verdict: &Verdict, shared: &Shared) -> CriterionStatus {
    const ONLY_INCONCLUSIVE: &str = "no threshold failed, but one was inconclusive";
    let (recorder, name) = (&shared.recorder, &shared.benchmark.plugin.manifest().name);
    let conclude = |severity, code: &str, message: &str| {
        recorder.add_final_finding(severity, code, format!("{name}: {message}"));
    };
    let message_or = |default| match &*verdict.message {
        "" => default,
        message => message,
    };
    if verdict.passed {
        // A threshold that was not evaluated never passes.
        if let Some(message) = recorder.unevaluated_threshold() {
            conclude(Severity::Error, code::BENCHMARK_FAILED, &message);
            recorder.add_final_finding(
                Severity::Info,
                code::INCONCLUSIVE,
                ONLY_INCONCLUSIVE.to_owned(),
            );
            return CriterionStatus::Inconclusive;
        }
        let default = match shared.benchmark.mode {
            // `validate` prints its own result for each file.
            Mode::Validate => return CriterionStatus::Passed,
            Mode::Preview => "the configuration is valid",
            // Thresholds of the user may still fail the run.
            Mode::Execute => "the benchmark's own checks passed",
        };
        conclude(Severity::Info, code::BENCHMARK_PASSED, message_or(default));
        return CriterionStatus::Passed;
    }
    conclude(
        Severity::Error,
        code::BENCHMARK_FAILED,
        message_or("the benchmark failed"),
    );
    match shared.thresholds.parts.only_inconclusive() {
        Some(explanation) if recorder.failed_threshold().is_none() => {
            recorder.add_finding_once(Severity::Info, code::INCONCLUSIVE, ONLY_INCONCLUSIVE);
            let code = code::BENCHMARK_THRESHOLD_INCONCLUSIVE;
            recorder.add_finding_once(Severity::Warning, code, &explanation);
            CriterionStatus::Inconclusive
        }
        _ if recorder.is_inconclusive() => CriterionStatus::Inconclusive,
        _ => CriterionStatus::Failed,
    }
}
