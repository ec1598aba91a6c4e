//! Converts the engine's result of one phase to the report's format.

use kperf_engine::{
    measure::{self, SelfCheckResult, SelfCheckStatus},
    phase_result::{EndReason, PhaseResult, Samples, counter},
};
use kperf_report::{
    self as report, ConditionKind, Facts, LoadGeneratorStatus, SelfCheck, Severity,
};
use run_result::rates::measured;

use super::{
    PLUGIN_FAILURE_PREFIX, backlog, counters, end_state,
    failure_findings::{parse_server_message, server_message_findings},
    nanos,
    phase_metrics::{add_rates, phase_metrics},
    series, snake_case_labels, unix_us,
};
use crate::{
    facts::{record_plugin_error, record_self_check},
    histogram::histogram,
    names::{code, metric},
    series_aggregation::SeriesSum,
    workflow_results,
};

/// The conditions that explain why a phase ended early.
const EARLY_ENDS: [ConditionKind; 4] = [
    ConditionKind::ServerUnreachable,
    ConditionKind::PluginFailed,
    ConditionKind::PluginTimedOut,
    ConditionKind::PluginCrashed,
];

/// A phase in the report's format, with its facts and findings.
#[derive(Clone, Debug)]
pub struct MeasuredPhase {
    pub report: report::Phase,
    /// The load generator's status during the phase.
    pub generator_status: LoadGeneratorStatus,
    /// The self-checks and conditions of the phase. The report attributes them to the phase.
    pub facts: Facts,
    /// The reasons for the status, and the reason why the phase ended early.
    pub findings: Vec<report::Finding>,
    /// Samples of the server's messages, each after its error key, such as `http/500`.
    pub error_messages: Vec<(String, String)>,
    /// The sums of the requests by user, each named after its user.
    pub users: Vec<report::Series>,
    /// The latencies of watch events and of each workflow. The counts of a workflow's iterations are metrics of the phase.
    pub distributions: Vec<report::Distribution>,
}

impl MeasuredPhase {
    /// Converts the engine's result. `settings` are the names and values of the requested settings.
    pub fn new(
        result: &PhaseResult,
        settings: &[(String, String)],
        self_check: &SelfCheckResult,
    ) -> Self {
        // A failed source is reported below, with the code of its error.
        let checks = self_check
            .findings
            .iter()
            .filter(|finding| finding.code != kperf_engine::names::code::SELF_CHECK_SOURCE_FAILED);
        let mut facts = Facts::default();
        let mut findings: Vec<report::Finding> = checks
            .map(|finding| {
                let severity = match finding.severity {
                    measure::Severity::Note => Severity::Info,
                    measure::Severity::Warning => Severity::Warning,
                    measure::Severity::Error => Severity::Error,
                };
                record_self_check(&mut facts, finding.code, severity);
                report::Finding::with_severity(severity, finding.code, &*finding.message)
            })
            .collect();
        findings.extend(record_early_end(&mut facts, &result.end_reason));
        let report = phase(result, settings);
        if let Some(backlog) = backlog::finding(&report) {
            facts.record(ConditionKind::Backlog);
            findings.push(backlog);
        }
        findings.extend(ended_watches(result));
        findings.extend(server_message_findings(&result.server_messages));
        Self {
            report,
            generator_status: match self_check.status {
                SelfCheckStatus::Ok => LoadGeneratorStatus::Ok,
                SelfCheckStatus::Degraded => LoadGeneratorStatus::Degraded,
                SelfCheckStatus::Saturated => LoadGeneratorStatus::Saturated,
            },
            error_messages: Self::error_messages_from(&findings, ""),
            facts,
            findings,
            users: result.users.iter().map(series).collect(),
            distributions: watch_delivery(result)
                .into_iter()
                .chain(workflow_results::distributions(&result.workflows))
                .collect(),
        }
    }

    /// Extracts [`Self::error_messages`]. In a report with several phases, the findings of a phase have its name as a `prefix`.
    pub fn error_messages_from(
        findings: &[report::Finding],
        prefix: &str,
    ) -> Vec<(String, String)> {
        findings
            .iter()
            .filter(|finding| finding.code == code::TARGET_SERVER_MESSAGE)
            .filter_map(|finding| parse_server_message(finding.message.strip_prefix(prefix)?))
            .collect()
    }

    /// Discards the self-check status and findings, for a phase whose metrics do not affect any result. The reason for
    /// an early end and the server's messages remain.
    pub fn discard_self_check(&mut self) {
        self.generator_status = LoadGeneratorStatus::Ok;
        self.facts.self_checks.clear();
        self.facts
            .retain_conditions(|kind| EARLY_ENDS.contains(&kind));
        self.findings
            .retain(|finding| is_early_end(finding) || finding.code == code::TARGET_SERVER_MESSAGE);
    }

    /// Marks the phase as a part of the run's set-up, which affects no total and no result.
    #[must_use]
    pub fn into_setup(mut self) -> Self {
        self.discard_self_check();
        self.report
            .settings
            .insert(measured::SETUP.to_owned(), true.to_string());
        self
    }

    /// Turns the errors of the self-check into warnings, for a phase whose effect is much larger than their influence.
    pub fn downgrade_self_check(&mut self) {
        self.generator_status = self.generator_status.min(LoadGeneratorStatus::Degraded);
        let checks = std::mem::take(&mut self.facts.self_checks).into_iter();
        self.facts
            .self_checks
            .extend(checks.map(|result| SelfCheck {
                verdict: LoadGeneratorStatus::Degraded.to_string(),
                ..result
            }));
        self.facts.remove(ConditionKind::WatchesNotHeld);
        for finding in &mut self.findings {
            if finding.is_error() && !is_early_end(finding) {
                finding.severity = Severity::Warning.to_string();
            }
        }
    }

    /// True for a load, false for a benchmark's bulk operation.
    pub fn is_load(&self) -> bool {
        !self.report.is_bulk()
    }

    /// Why the phase ended early, if its source or the server was the cause.
    pub fn failure(&self) -> Option<&str> {
        let mut findings = self.findings.iter();
        Some(&findings.find(|finding| is_early_end(finding))?.message)
    }
}

/// Records why a phase ended early, if its source or the server was the cause, and returns the finding.
fn record_early_end(facts: &mut Facts, reason: &EndReason) -> Option<report::Finding> {
    match reason {
        EndReason::Completed | EndReason::Interrupted => None,
        EndReason::Unreachable(time) => {
            facts.record(ConditionKind::ServerUnreachable);
            let message = format!(
                "load stopped early: no connection to the server for {:.0} s (--max-outage)",
                time.as_secs_f64()
            );
            Some(report::Finding::error(code::TARGET_AWAY, message))
        }
        EndReason::Failed(error) => {
            record_plugin_error(facts, &error.code);
            let code = format!("{PLUGIN_FAILURE_PREFIX}{}", error.code);
            Some(report::Finding::error(&code, &error.message))
        }
    }
}

fn is_early_end(finding: &report::Finding) -> bool {
    finding.code.starts_with(PLUGIN_FAILURE_PREFIX) || finding.code == code::TARGET_AWAY
}

/// Returns a finding if the server or a proxy closed watches early.
fn ended_watches(result: &PhaseResult) -> Option<report::Finding> {
    let series = result.series.iter();
    let ended: u64 = series
        .filter_map(|series| series.counters.get(counter::WATCHES_ENDED))
        .sum();
    (ended > 0).then(|| {
        let message = format!(
            "the server or a proxy closed {} early, as at a restart, an idle timeout or the server's watch timeout (30 minutes or more)",
            kperf_text::count_as(ended, "watch", "watches")
        );
        report::Finding::info(code::TARGET_WATCHES_ENDED, message)
    })
}

/// The latency from a write to its watch events, for loads that both write and watch a resource.
fn watch_delivery(result: &PhaseResult) -> Option<report::Distribution> {
    let (times, missing) = (&result.watch_delivery, result.missing_watch_events);
    (!times.is_empty() || missing > 0).then(|| report::Distribution {
        name: metric::WATCH_DELIVERY.to_string(),
        labels: report::Labels::new(),
        times: histogram(times),
        missing,
    })
}

fn phase(result: &PhaseResult, settings: &[(String, String)]) -> report::Phase {
    let series: Vec<report::Series> = result.series.iter().map(series).collect();
    let mut phase = report::Phase {
        name: result.name.clone(),
        start_unix_us: unix_us(result.start),
        length_ns: nanos(result.active_period()),
        settings: snake_case_labels(settings),
        overall: SeriesSum::total("overall", &series),
        series,
        counters: counters(&result.counters),
        metrics: phase_metrics(result),
        raw: result.raw.as_ref().map(exchanges),
        ended: end_state(&result.end_reason).to_string(),
    };
    add_rates(
        &mut phase,
        nanos(result.length),
        nanos(result.completion_period()),
    );
    phase
}

fn exchanges(raw: &Samples) -> report::Exchanges {
    report::Exchanges {
        series: raw.series.clone(),
        intended_unix_us: raw.scheduled.iter().map(|time| unix_us(*time)).collect(),
        response_ns: raw.response_ns.clone(),
        service_ns: raw.service_ns.clone(),
        failure: raw.failure.clone(),
        failures: raw
            .failures
            .iter()
            .map(|failure| report::FailedExchange {
                class: failure.class.to_owned(),
                status: u32::from(failure.status),
                message: failure.message.clone(),
            })
            .collect(),
    }
}
