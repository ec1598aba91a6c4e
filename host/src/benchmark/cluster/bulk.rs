//! A benchmark's bulk operation: validates and forwards its operations, and reports its measurements as a phase.

use std::sync::Arc;

use kperf_cluster::{
    Change, Operation as ApiOperation,
    api::Code,
    session::bulk::{self, Bulk},
};
use kperf_load::measure::{Finding, Level, Severity, Verdict};
use kperf_results::measured::MeasuredPhase;
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{Action, BulkHandle, BulkOptions, BulkOutcome, Operation},
    failure,
};

use super::patch_type;
use crate::benchmark::{
    host::{Host, of_api},
    reported::Reported,
};

/// Maximum number of error messages that are returned to the plugin.
const MOST_MESSAGES: usize = 20;
/// The ratio of late actions at which the load generator counts as degraded.
const LATE_SHARE: f64 = 0.01;

pub(super) struct Changing {
    bulk: Bulk,
    options: BulkOptions,
    reported: Arc<Reported>,
}

impl Changing {
    pub(super) fn start(host: &Host, options: BulkOptions) -> Result<Self, Failure> {
        let of_session = bulk::BulkOptions {
            name: options.name.clone(),
            rate_per_sec: options.rate_per_second,
            burst: options.burst,
            in_flight: options.in_flight,
            scheduled: options.scheduled,
            stop_on_failure: options.stop_on_failure,
        };
        let bulk = Bulk::start(&host.session, &of_session).map_err(of_api)?;
        host.board.changes(&options.name, bulk.unfinished());
        Ok(Self {
            bulk,
            options,
            reported: Arc::clone(&host.reported),
        })
    }
}

pub(super) fn operation(given: Operation) -> Result<ApiOperation, Failure> {
    let change = match given.verb.as_str() {
        "create" => Change::Create,
        "apply" => Change::Apply,
        "update" => Change::Update,
        "delete" => Change::Delete,
        "get" => Change::Get,
        "patch" => Change::Patch(patch_type(&given.patch_type)?),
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
        change,
        api_version: given.of.api_version,
        kind: given.of.kind,
        namespace: given.namespace,
        name: given.name,
        subresource: given.subresource,
        body: given.body,
    })
}

#[async_trait]
impl BulkHandle for Changing {
    async fn push(&mut self, actions: Vec<Action>) -> Result<(), Failure> {
        let actions = actions.into_iter().map(|action| {
            let operations = action.operations.into_iter().map(operation);
            Ok(bulk::Action {
                at_ns: action.at_ns,
                operations: operations.collect::<Result<_, Failure>>()?,
            })
        });
        let actions = actions.collect::<Result<_, Failure>>()?;
        self.bulk.push(actions).await.map_err(of_api)
    }

    async fn finish(self: Box<Self>) -> Result<BulkOutcome, Failure> {
        let outcome = self.bulk.finish().await;
        let settings = settings(&self.options, &outcome);
        let phase = MeasuredPhase::new(&outcome.phase, &settings, &verdict(&outcome));
        self.reported.phase(phase);
        match outcome.error {
            Some(error) => Err(of_api(error)),
            None => Ok(for_plugin(&outcome)),
        }
    }
}

fn for_plugin(outcome: &bulk::BulkOutcome) -> BulkOutcome {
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
        messages: messages.take(MOST_MESSAGES).cloned().collect(),
        length_ns: u64::try_from(phase.length.as_nanos()).unwrap_or(u64::MAX),
        achieved_rate: if seconds > 0.0 {
            (outcome.succeeded + outcome.failed) as f64 / seconds
        } else {
            0.0
        },
        late: outcome.late,
    }
}

fn settings(options: &BulkOptions, outcome: &bulk::BulkOutcome) -> Vec<(String, String)> {
    let rate = match options.scheduled {
        true => "scheduled".to_owned(),
        false => options.rate_per_second.to_string(),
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
    let settings = settings.into_iter();
    settings
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

/// The load generator is degraded if too many actions had to wait for in-flight actions.
fn verdict(outcome: &bulk::BulkOutcome) -> Verdict {
    let share = outcome.late as f64 / outcome.actions.max(1) as f64;
    if share < LATE_SHARE {
        return Verdict {
            level: Level::Certified,
            findings: Vec::new(),
        };
    }
    Verdict {
        level: Level::Suspect,
        findings: vec![Finding {
            severity: Severity::Warning,
            code: "bulk-late",
            message: format!(
                "{:.1} % of the actions started late because the in-flight limit was reached; the server cannot keep up with the rate, \
                 or the bulk operation needs a higher limit",
                share * 100.0
            ),
        }],
    }
}
