//! `run.impact`, `run.diagnose` and `run.report-diagnosis`: selects a benchmark's data for [`kperf_monitoring::diagnosis`], and
//! converts the results to the records of the plugin interface.
//!
//! A *part* is a named section of a benchmark: the loads and bulk operations with that name, and the results whose
//! `part` label has that value.

use std::{
    collections::VecDeque,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};

use kperf_formats::latency_component::Component;
use kperf_monitoring::{
    diagnosis::{
        Breakdown, ClientTotals, Diagnosis, Impact, Load, Period, RequestStats, StageTimes, Window,
    },
    server_metrics::request_labels::SeriesClasses,
};
use kperf_report::{Phase, Severity};
use kperf_results::{
    estimate::GeneratorEffect,
    names::{code, metric},
    report_builder::{self, ExtraResults, MeasuredPhase},
};
use kperf_run::Run;
use kperf_runtime::{
    Failure,
    benchmark::{self as wit, ComponentTime, DiagnosisFinding, LoadImpact},
    failure,
};
use parking_lot::Mutex;

use super::{
    api_server_monitoring::Servers,
    checkpoints::{RequestLog, Span, overlap, sending_span},
    part_results::PartResults,
    result_recorder::Recorder,
    shared::Shared,
};

const MAX_STORED_DIAGNOSES: usize = 256;

pub(super) struct Diagnoser {
    recorder: Arc<Recorder>,
    request_log: Arc<RequestLog>,
    servers: Arc<Servers>,
    parts: Arc<PartResults>,
    classes: Arc<SeriesClasses>,
    targets_simulator: bool,
    /// Whether runners share each load.
    is_split: bool,
    /// The API server's stage times of the latest diagnoses. The record that a plugin passes back to `report-diagnosis`
    /// has no field for them, so they are looked up by the added seconds of all components.
    diagnosed_stages: Mutex<VecDeque<(Vec<f64>, StageTimes)>>,
}

impl Diagnoser {
    pub(super) fn new(run: &Run, shared: &Shared, servers: &Arc<Servers>) -> Self {
        Self {
            recorder: Arc::clone(&shared.recorder),
            request_log: Arc::clone(&shared.request_log),
            servers: Arc::clone(servers),
            parts: Arc::clone(&shared.thresholds.parts),
            classes: Arc::clone(&run.classes),
            targets_simulator: run.has_own_simulator(),
            is_split: shared.benchmark.split_between.is_some(),
            diagnosed_stages: Mutex::default(),
        }
    }

    pub(super) fn measure_impact(&self, part: &str, baseline: &str) -> Result<LoadImpact, Failure> {
        let (phases, baseline_phases) =
            (self.finished_phases(part)?, self.finished_phases(baseline)?);
        let impact = Impact::new(
            &self.period(part, &phases),
            &self.period(baseline, &baseline_phases),
        );
        if impact.is_valid && !impact.worsened.is_empty() {
            self.recorder.accept_measurements(part);
        }
        let stats = |stats: &RequestStats| wit::RequestStats {
            scheduled: stats.scheduled,
            failed: stats.failed,
            never_sent: stats.never_sent,
            p50_seconds: stats.quantile(0.5),
            p99_seconds: stats.quantile(0.99),
            longest_gap_seconds: stats.max_gap,
        };
        Ok(LoadImpact {
            baseline: stats(&impact.baseline),
            measured: stats(&impact.measured),
            worsened: impact.worsened.into_iter().map(str::to_owned).collect(),
            is_valid: impact.is_valid,
        })
    }

    pub(super) async fn diagnose_part(
        &self,
        part: &str,
        baseline: Option<&str>,
    ) -> Result<wit::Diagnosis, Failure> {
        let phases = self.finished_phases(part)?;
        let baseline_phases = baseline
            .map(|part| self.finished_phases(part))
            .transpose()?;
        let (load, window) = (self.load_of(&phases), self.window(&phases).await?);
        let baseline = match &baseline_phases {
            Some(phases) => Some((self.load_of(phases), self.window(phases).await?)),
            None => None,
        };
        let baseline = baseline
            .as_ref()
            .map(|(load, window)| Breakdown::new(load, window, None));
        let measured = Breakdown::new(&load, &window, baseline.as_ref());
        let diagnosis = Diagnosis::new(&measured);
        let times = diagnosis.added.iter().map(|(_, seconds)| seconds);
        let mut stages = self.diagnosed_stages.lock();
        stages.push_front((times.collect(), diagnosis.added_stages.clone()));
        stages.truncate(MAX_STORED_DIAGNOSES);
        let components = diagnosis
            .added
            .iter()
            .map(|(component, added_seconds)| ComponentTime {
                component: component.as_str().to_owned(),
                baseline_seconds: baseline
                    .as_ref()
                    .map(|baseline| baseline.times.get(component)),
                added_seconds,
            });
        let findings = diagnosis
            .findings()
            .into_iter()
            .map(|finding| DiagnosisFinding {
                severity: finding.severity,
                code: finding.code,
                message: finding.message,
            });
        let cause = diagnosis.cause();
        let mut diagnosis = wit::Diagnosis {
            components: components.collect(),
            cause: cause.map(|(component, _)| component.as_str().to_owned()),
            cause_share: cause.map_or(0.0, |(_, share)| share),
            is_generator_limited: diagnosis.is_generator_limited(),
            breakdown: diagnosis.describe_breakdown(),
            explanation: diagnosis.explain(),
            server_pressure: diagnosis.describe_pressure(),
            findings: findings.collect(),
        };
        // A mean hides the short pause that makes a percentile fail.
        if let Some(explanation) = self.parts.inconclusive(part) {
            diagnosis.is_generator_limited |= explanation.is_generator_limited;
            diagnosis.findings.push(DiagnosisFinding {
                severity: Severity::Warning.to_string(),
                code: code::BENCHMARK_THRESHOLD_INCONCLUSIVE.to_string(),
                message: explanation.message,
            });
        }
        Ok(diagnosis)
    }

    pub(super) fn record_diagnosis(&self, load: &str, diagnosis: wit::Diagnosis) {
        let recorder = &self.recorder;
        let labels = |component: &str| {
            [("load", load), ("component", component)]
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
        };
        for time in &diagnosis.components {
            let labels = labels(&time.component);
            recorder.add_metric(
                metric::ADDED_LATENCY.to_string(),
                time.added_seconds,
                "seconds".to_owned(),
                labels.clone(),
            );
            if time.component == Component::ApiServer.as_str() {
                let diagnosed = self.diagnosed_stages.lock();
                let times =
                    Vec::from_iter(diagnosis.components.iter().map(|time| time.added_seconds));
                let found = diagnosed.iter().find(|(other, _)| *other == times);
                for detail in found.iter().flat_map(|(_, stages)| stages.metrics(load)) {
                    recorder.add_metric(detail.name, detail.value, detail.unit, detail.labels);
                }
            }
            if let Some(seconds) = time.baseline_seconds {
                recorder.add_metric(
                    metric::BASELINE_LATENCY.to_string(),
                    seconds,
                    "seconds".to_owned(),
                    labels,
                );
            }
        }
        if let Some(cause) = &diagnosis.cause {
            recorder.add_metric(
                metric::LATENCY_CAUSE.to_string(),
                diagnosis.cause_share,
                "ratio".to_owned(),
                labels(cause),
            );
        }
        for finding in diagnosis.findings {
            let severity = Severity::parse(&finding.severity).unwrap_or(Severity::Info);
            recorder.add_finding(severity, &finding.code, finding.message);
        }
    }

    fn finished_phases(&self, part: &str) -> Result<Vec<MeasuredPhase>, Failure> {
        let (phases, _) = self.recorder.part(part);
        if phases.is_empty() && self.is_split && self.recorder.expects_phase(part) {
            let message =
                format!("`{part}` has ended, but its runners report only at the end of the load");
            return Err(failure("pending", message));
        }
        if phases.is_empty() {
            let message = format!("no load or bulk named `{part}` has finished");
            return Err(failure("not-found", message));
        }
        Ok(phases)
    }

    fn load_of<'a>(&self, phases: &'a [MeasuredPhase]) -> Load<'a> {
        let classes = &self.classes;
        Load::new(phases.iter().map(|phase| &phase.report), |series| {
            classes.key(series)
        })
        .with_error_messages(phases.iter().flat_map(|phase| &phase.error_messages))
    }

    fn period<'a>(&self, part: &str, phases: &'a [MeasuredPhase]) -> Period<'a> {
        let seconds = self.recorder.seconds(part).into_iter();
        let with_responses = seconds.filter(|second| second.response_p50_ns > 0);
        let (medians, p99s) = with_responses
            .map(|second| {
                (
                    second.response_p50_ns as f64 / 1e9,
                    second.response_p99_ns as f64 / 1e9,
                )
            })
            .unzip();
        let report = report_builder::build_part(phases, ExtraResults::default());
        Period {
            load: self.load_of(phases),
            medians,
            p99s,
            workflows: phases
                .iter()
                .flat_map(|phase| &phase.distributions)
                .filter(|distribution| distribution.name == metric::WORKFLOW)
                .collect(),
            is_generator_saturated: GeneratorEffect::of(&report)
                .is_some_and(Period::is_disturbed_by),
        }
    }

    async fn window(&self, phases: &[MeasuredPhase]) -> Result<Window, Failure> {
        let spans = phases.iter().map(|phase| span(&phase.report));
        let part = spans.reduce(|(start, end), (next_start, next_end)| {
            (start.min(next_start), end.max(next_end))
        });
        let (mut window, bounds) = self
            .servers
            .window(part.unwrap_or((UNIX_EPOCH, UNIX_EPOCH)))
            .await?;
        let mut add = |series: &str, totals: &ClientTotals, fraction: f64| {
            if let Some(key) = self.classes.key(series) {
                window
                    .sent
                    .entry(key)
                    .or_default()
                    .add_scaled(totals, fraction);
            }
        };
        for (series, totals) in self.request_log.totals(bounds) {
            add(&series, &totals, 1.0);
        }
        for phase in self.recorder.phases_without_intervals() {
            for series in &phase.series {
                add(
                    &series.name,
                    &ClientTotals::from_series(series),
                    overlap(span(&phase), bounds),
                );
            }
        }
        window.is_in_process = self.targets_simulator;
        Ok(window)
    }
}

/// Returns the time from the first request of a phase to its last response, at the latest.
fn span(phase: &Phase) -> Span {
    let (start, end) = sending_span(phase);
    let last_response = Duration::from_nanos(phase.overall.service_time.max_ns);
    (start, end + last_response)
}
