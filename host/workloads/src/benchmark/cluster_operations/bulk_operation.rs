//! A benchmark's bulk operation: validates and forwards its operations, and reports its measurements as a phase.
//!
//! A bulk consists of *actions*, each a list of operations on objects. The rate and the in-flight limit count actions.

use std::{
    sync::Arc,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use kperf_cluster::{
    Operation as ApiOperation, OperationType, Session,
    api::Code,
    session::bulk::{self, Bulk, BulkRecording},
};
use kperf_engine::{
    measure::{Finding, SelfCheckResult, Severity, generator_self_check::check_credentials},
    phase_result::counter,
};
use kperf_monitoring::server_metrics::request_labels::SeriesClasses;
use kperf_report::Phase;
use kperf_results::{names::code, report_builder::MeasuredPhase};
use kperf_run::{
    LiveThresholds, Observation, Period, Run, count_work, output::run_exporters::IntervalSender,
};
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{
        Action, ActionEvent, BulkHandle, BulkOptions, BulkOutcome, Operation, WrittenObject,
    },
    failure,
};

use super::{bulk_intervals::BulkIntervals, dry_run_bulk::DryRunBulk, parse_patch_type};
use crate::benchmark::{
    call_failure::to_plugin_failure,
    change_guard::ChangeGuard,
    measured_work::{MeasuredWork, WorkTracker},
    progress::ProgressDisplay,
    result_recorder::Recorder,
    shared::Shared,
};

/// Maximum number of error messages that are returned to the plugin.
const MAX_ERROR_MESSAGES: usize = 20;
/// The ratio of late actions at which the load generator counts as degraded.
const DEGRADED_LATE_RATIO: f64 = 0.01;
/// A bulk operation has missed its rate if its lag exceeds both this time and this fraction of its length.
const MIN_LAG_SECONDS: f64 = 0.5;
const MIN_LAG_RATIO: f64 = 0.1;

/// Whether the requests of a bulk operation count towards the totals and the thresholds of the run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Accounting {
    Measured,
    Unmeasured,
}

/// Starts the bulk operations of a plugin.
pub(super) struct Bulks {
    session: Arc<Session>,
    recorder: Arc<Recorder>,
    progress: Arc<ProgressDisplay>,
    guard: Arc<ChangeGuard>,
    work: Arc<WorkTracker>,
    thresholds: LiveThresholds,
    exporters: IntervalSender,
    observation: Option<Arc<Observation>>,
    period: Period,
    classes: Arc<SeriesClasses>,
}

impl Bulks {
    pub(super) fn new(run: &Run, shared: &Shared) -> Self {
        Self {
            session: Arc::clone(&shared.session),
            recorder: Arc::clone(&shared.recorder),
            progress: Arc::clone(&shared.progress),
            guard: Arc::clone(&shared.guard),
            work: Arc::clone(&shared.work),
            thresholds: run.thresholds.clone(),
            exporters: run.exporters.interval_sender(),
            observation: shared.observation.clone(),
            period: run.period.clone(),
            classes: Arc::clone(&run.classes),
        }
    }

    pub(super) async fn start(
        &self,
        options: BulkOptions,
        accounting: Accounting,
    ) -> Result<Box<dyn BulkHandle>, Failure> {
        // The check fails only in a dry run.
        if self.guard.check_can_modify().is_err() {
            return Ok(Box::new(DryRunBulk(Arc::clone(&self.guard))));
        }
        let is_unmeasured = accounting == Accounting::Unmeasured;
        let work = if is_unmeasured {
            self.work.enter_setup().await;
            None
        } else {
            Some(self.work.start_work_without_warm_up().await)
        };
        let session_options = bulk::BulkOptions {
            name: options.name.clone(),
            rate_per_sec: options.rate_per_second,
            burst: options.burst,
            in_flight: options.in_flight,
            scheduled: options.scheduled,
            stop_on_failure: options.stop_on_failure,
        };
        let bulk = Bulk::start(&self.session, &session_options).map_err(to_plugin_failure)?;
        self.progress.add_bulk(&options.name, bulk.unfinished());
        let intervals = if is_unmeasured {
            None
        } else {
            BulkIntervals::start(&bulk, &options.name, &self.thresholds, &self.exporters)
        };
        let phase = PendingPhase {
            recording: Some(bulk.recording()),
            thresholds: self.thresholds.clone(),
            _intervals: intervals,
            work,
            observation: self.observation.clone(),
            period: self.period.clone(),
            classes: Arc::clone(&self.classes),
            earlier_pauses: self.recorder.pauses.total(),
            options: session_options,
            recorder: Arc::clone(&self.recorder),
        };
        Ok(Box::new(RunningBulk { bulk, phase }))
    }
}

struct RunningBulk {
    bulk: Bulk,
    phase: PendingPhase,
}

/// The phase of a running bulk. An interrupted run reports it even if the plugin is terminated before the bulk ends.
struct PendingPhase {
    /// `None` once the phase is in the report.
    recording: Option<BulkRecording>,
    options: bulk::BulkOptions,
    recorder: Arc<Recorder>,
    thresholds: LiveThresholds,
    _intervals: Option<Arc<BulkIntervals>>,
    /// `None` if the bulk is set-up or cleanup.
    work: Option<MeasuredWork>,
    observation: Option<Arc<Observation>>,
    period: Period,
    classes: Arc<SeriesClasses>,
    /// The sum of the process's pauses before the bulk.
    earlier_pauses: Duration,
}

impl PendingPhase {
    fn report(&mut self, outcome: &mut bulk::BulkOutcome) {
        self.recording = None;
        // Actions are queued before they are due. A stopped run cannot pass anyway, so they must not fail its thresholds.
        let is_stopped = matches!(&outcome.error, Some(error) if error.code == Code::Interrupted);
        if is_stopped || self.thresholds.has_aborted() {
            outcome.phase.counters.insert(counter::DROPPED, 0);
        }
        // Without a schedule to catch up with, every pause lowers the rate.
        let is_unpaced = !self.options.scheduled && self.options.rate_per_sec == 0.0;
        if is_unpaced && self.work.is_some() {
            let pauses = self.recorder.pauses.total();
            outcome.generator_lag = pauses.saturating_sub(self.earlier_pauses);
        }
        let mut phase = to_phase(&self.options, outcome);
        if self.work.is_none() {
            if let Some(observation) = &self.observation {
                // The warm-up of a flow starts before the measured period, and ends within it.
                let share = share_after(&phase.report, self.period.bounds().0);
                let work = count_work(&phase.report.series, &self.classes);
                observation.add_unmeasured(work.scaled(share));
            }
            phase = phase.into_setup();
        }
        self.recorder.add_phase(phase);
    }

    fn is_interrupted(&self) -> bool {
        (self.recording.as_ref()).is_some_and(BulkRecording::is_interrupted)
    }
}

impl Drop for PendingPhase {
    fn drop(&mut self) {
        if let Some(recording) = self.recording.take().filter(BulkRecording::is_interrupted) {
            self.report(&mut recording.take_outcome());
        }
    }
}

/// Returns the share of a phase's length that follows `start`.
fn share_after(phase: &Phase, start: SystemTime) -> f64 {
    let earlier = start.duration_since(UNIX_EPOCH + Duration::from_micros(phase.start_unix_us));
    let length = Duration::from_nanos(phase.length_ns.max(1));
    (1.0 - earlier.unwrap_or_default().div_duration_f64(length)).max(0.0)
}

pub(super) fn to_api_operation(operation: Operation) -> Result<ApiOperation, Failure> {
    let change = match operation.verb.as_str() {
        "create" => OperationType::Create,
        "apply" => OperationType::Apply,
        "update" => OperationType::Update,
        "delete" => OperationType::Delete,
        "get" => OperationType::Get,
        "patch" => OperationType::Patch(parse_patch_type(&operation.patch_type)?),
        other => {
            return Err(failure(
                "invalid",
                format!(
                    "unknown operation `{other}`; expected create, apply, update, patch, delete or get"
                ),
            ));
        }
    };
    Ok(ApiOperation {
        op_type: change,
        api_version: operation.of.api_version,
        kind: operation.of.kind,
        namespace: operation.namespace,
        name: operation.name,
        subresource: operation.subresource,
        body: operation.body,
    })
}

#[async_trait]
impl BulkHandle for RunningBulk {
    async fn push(&mut self, actions: Vec<Action>) -> Result<(), Failure> {
        let actions = actions
            .into_iter()
            .map(|action| {
                let operations = action.operations.into_iter().map(to_api_operation);
                Ok(bulk::Action {
                    at_ns: action.at_ns,
                    operations: operations.collect::<Result<_, Failure>>()?,
                })
            })
            .collect::<Result<_, Failure>>()?;
        self.bulk.push(actions).await.map_err(to_plugin_failure)
    }

    fn events(&mut self) -> Result<Vec<ActionEvent>, Failure> {
        let events = self.bulk.take_events().map_err(|end| match end {
            bulk::EarlyEnd::Halted => {
                failure("aborted", "a threshold aborted this part of the run")
            }
            bulk::EarlyEnd::Failed(error) => to_plugin_failure(error),
        })?;
        Ok(events.into_iter().map(to_plugin_event).collect())
    }

    async fn cancel(self: Box<Self>) {
        // An interrupted run waits for its requests in flight.
        if self.phase.is_interrupted() {
            self.finish().await.ok();
        }
    }

    async fn finish(self: Box<Self>) -> Result<BulkOutcome, Failure> {
        let Self { bulk, mut phase } = *self;
        let mut outcome = bulk.finish().await;
        phase.report(&mut outcome);
        match outcome.error {
            Some(error) => Err(to_plugin_failure(error)),
            None => Ok(to_plugin_outcome(&outcome)),
        }
    }
}

fn to_plugin_event(event: bulk::ActionEvent) -> ActionEvent {
    ActionEvent {
        index: event.index,
        sent_ns: event.sent_ns,
        outcome: event.outcome.map(|outcome| {
            let object = outcome.map_err(to_plugin_failure)?;
            Ok(WrittenObject {
                uid: object.uid,
                // The interface promises integers that a double represents exactly.
                generation: object.generation.min((1 << 53) - 1),
            })
        }),
    }
}

fn to_plugin_outcome(outcome: &bulk::BulkOutcome) -> BulkOutcome {
    let phase = &outcome.phase;
    let seconds = phase.length.as_secs_f64();
    let errors = phase.series.iter().flat_map(|series| &series.errors);
    // The class `http/409` covers both AlreadyExists and Conflict, so AlreadyExists is also counted separately.
    let existing = (Code::AlreadyExists.to_string(), outcome.already_existing);
    let errors = errors
        .map(|(class, count)| (class.clone(), *count))
        .chain((outcome.already_existing > 0).then_some(existing));
    // Plugins may tolerate AlreadyExists, so the messages of all other errors come first.
    let mut classes: Vec<_> = outcome.messages.iter().collect();
    classes.sort_by_key(|(class, _)| outcome.already_existing > 0 && *class == "http/409");
    let messages = classes.into_iter().flat_map(|(_, messages)| messages);
    BulkOutcome {
        actions: outcome.actions,
        succeeded: outcome.succeeded,
        failed: outcome.failed,
        errors: errors
            .map(|(class, count)| (class, count.to_string()).into())
            .collect(),
        messages: messages.take(MAX_ERROR_MESSAGES).cloned().collect(),
        length_ns: u64::try_from(phase.length.as_nanos()).unwrap_or(u64::MAX),
        achieved_rate: if seconds > 0.0 {
            (outcome.succeeded + outcome.failed) as f64 / seconds
        } else {
            0.0
        },
        late: outcome.late,
    }
}

pub(in crate::benchmark) fn to_phase(
    options: &bulk::BulkOptions,
    outcome: &bulk::BulkOutcome,
) -> MeasuredPhase {
    let settings = phase_settings(options, outcome);
    let mut phase = MeasuredPhase::new(&outcome.phase, &settings, &self_check(outcome));
    for (key, messages) in &outcome.messages {
        let messages = messages.iter().map(|text| (key.clone(), text.clone()));
        phase.error_messages.extend(messages);
    }
    phase
}

fn phase_settings(
    options: &bulk::BulkOptions,
    outcome: &bulk::BulkOutcome,
) -> Vec<(String, String)> {
    let rate = match options.scheduled {
        true => "scheduled".to_owned(),
        false => options.rate_per_sec.to_string(),
    };
    let mut settings = vec![
        ("kind", "bulk".to_owned()),
        ("rate", rate),
        ("burst", options.burst.max(1).to_string()),
        ("actions", outcome.actions.to_string()),
    ];
    if options.in_flight > 0 {
        settings.push(("in_flight", options.in_flight.to_string()));
    }
    settings
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

/// The load generator is degraded if too many actions had to wait for in-flight actions or for credentials, or if
/// the plugin did not keep up with the rate.
fn self_check(outcome: &bulk::BulkOutcome) -> SelfCheckResult {
    let mut findings = Vec::from_iter(check_credentials(&outcome.phase));
    let late_ratio = outcome.late as f64 / outcome.actions.max(1) as f64;
    if late_ratio >= DEGRADED_LATE_RATIO {
        findings.push(Finding {
            severity: Severity::Warning,
            code: code::SELF_CHECK_BULK_LATE,
            message: format!(
                "{:.1} % of the bulk operation's actions started late because the in-flight limit was reached; the server cannot keep up with the rate, \
                 kperf-host was paused, or the in-flight limit is too low",
                late_ratio * 100.0
            ),
        });
    }
    let lag = outcome.generator_lag.as_secs_f64();
    if lag > MIN_LAG_SECONDS.max(outcome.phase.length.as_secs_f64() * MIN_LAG_RATIO) {
        findings.push(Finding {
            severity: Severity::Warning,
            code: code::SELF_CHECK_BULK_RATE,
            message: format!(
                "the load generator delayed a bulk operation by {}, which lowered its rate; lower the rate, or use a faster or idle machine",
                kperf_text::seconds(lag)
            ),
        });
    }
    SelfCheckResult::new(findings)
}
