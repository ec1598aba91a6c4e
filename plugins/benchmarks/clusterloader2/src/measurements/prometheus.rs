//! Measurements that query Prometheus for the period between `start` and `gather`.

mod endpoint_groups;
mod latency;
mod queries;
mod restarts;
pub(super) mod scheduler;
mod windows;

use kperf_sdk::benchmark::{prelude::*, prometheus::Sample};

use self::{latency::Latency, queries::Queries, restarts::AllowedRestarts};
use crate::cl2::decode::Fields;
use crate::cl2::test::Test;
use crate::execute::{Execution, Trouble};
use crate::measurements::Call;

pub(super) use latency::{by_rule, perf_data, report_quantiles};

#[derive(Clone, Debug)]
pub enum Task {
    Start {
        question: Question,
        is_enforced: bool,
    },
    Gather {
        method: String,
        /// For methods that take their parameters at `gather`.
        question: Question,
        /// True if a failed threshold fails the test.
        is_enforced: bool,
    },
}

#[derive(Clone, Debug)]
pub enum Question {
    /// The queries are parameters of `start`, so this is `None` for `gather`.
    Queries(Option<Queries>),
    Restarts(AllowedRestarts),
    Scheduler,
    /// The scheduler's peak one-minute throughput must be at least `min_throughput` pods per second.
    Throughput {
        least: f64,
    },
    Latency(Latency),
    EndpointGroups(endpoint_groups::Limits),
    Windows,
}

pub(crate) struct Started {
    question: Question,
    is_enforced: bool,
    start_ns: u64,
}

impl Question {
    pub(super) const METHODS: [&str; 9] = [
        "ContainerRestarts",
        "GenericPrometheusQuery",
        "MetricsServerPrometheus",
        "NegLatency",
        "NetworkProgrammingLatency",
        "NodeLocalDNSLatencyPrometheus",
        "PrometheusSchedulingMetrics",
        "SchedulingThroughputPrometheus",
        "WindowsResourceUsagePrometheus",
    ];

    fn read(method: &str, verb: &str, fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let question = match method {
            "GenericPrometheusQuery" if verb == "gather" => Self::Queries(None),
            "GenericPrometheusQuery" => Self::Queries(Some(Queries::read(fields)?)),
            "ContainerRestarts" => Self::Restarts(AllowedRestarts::read(fields)?),
            "PrometheusSchedulingMetrics" => Self::Scheduler,
            "SchedulingThroughputPrometheus" => Self::Throughput {
                least: fields.positive_or_zero("threshold")?,
            },
            "NegLatency" => Self::EndpointGroups(endpoint_groups::Limits::read(fields)?),
            "WindowsResourceUsagePrometheus" => Self::Windows,
            _ => Self::Latency(Latency::read(method, fields)?),
        };
        // Fields that select a Prometheus server have no effect: the user configures the only server.
        fields.ignore_rest();
        Ok(question)
    }

    /// Runs the queries and reports the results. Returns a message for each failed threshold, or `None` if nothing was
    /// measured.
    fn ask(
        &self,
        method: &str,
        identifier: &str,
        window: &str,
        execution: &Execution<'_>,
    ) -> Result<Option<Vec<String>>, Trouble> {
        Ok(match self {
            Self::Queries(Some(queries)) => Some(queries.ask(window, execution)?),
            Self::Queries(None) => Some(Vec::new()),
            Self::Restarts(allowed) => Some(allowed.ask(window, execution)?),
            Self::Scheduler => {
                let is_measured = scheduler::ask_scheduler(method, identifier, window, execution)?;
                is_measured.then(Vec::new)
            }
            Self::Throughput { least } => Some(scheduler::ask_throughput(
                *least, identifier, window, execution,
            )?),
            Self::EndpointGroups(limits) => Some(limits.ask(window, execution)?),
            Self::Windows => Some(windows::report(execution).map(|()| Vec::new())?),
            Self::Latency(latency) => Some(latency.ask(method, identifier, window, execution)?),
        })
    }
}

impl Task {
    pub(super) fn read(
        method: &str,
        verb: &str,
        fields: &mut Fields<'_>,
    ) -> Result<Option<Self>, Failure> {
        let is_enforced = fields.boolean("enableViolations")?.unwrap_or(false)
            && (method != "ContainerRestarts" || fields.boolean("failureEnabled")?.unwrap_or(true))
            // ClusterLoader2 has no threshold for this method, so a failed threshold is only a warning.
            && method != "MetricsServerPrometheus";
        let question = Question::read(method, verb, fields)?;
        Ok(match verb {
            "start" | "reset" => Some(Self::Start {
                question,
                is_enforced,
            }),
            "gather" => Some(Self::Gather {
                method: method.to_owned(),
                question,
                is_enforced,
            }),
            _ => None,
        })
    }

    pub(super) fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), Trouble> {
        // The user was warned before the run.
        if !execution.has_prometheus()? {
            execution.is_left_out = true;
            return Ok(());
        }
        match self {
            Self::Start {
                question,
                is_enforced,
            } => {
                if matches!(question, Question::Latency(latency) if latency.lacks_threshold()) {
                    return Err(Trouble::Step(
                        "`start` requires a threshold parameter".to_owned(),
                    ));
                }
                let started = Started {
                    question: question.clone(),
                    is_enforced: *is_enforced,
                    start_ns: run::now_ns(),
                };
                execution.started.prometheus.keep(started);
                Ok(())
            }
            Self::Gather {
                method,
                question,
                is_enforced,
            } => {
                let started = execution.started.prometheus.get()?;
                let (question, is_enforced) = match question {
                    Question::Queries(None) => (&started.question, *is_enforced),
                    Question::Latency(latency) if latency.is_set_by_start() => {
                        (&started.question, *is_enforced && started.is_enforced)
                    }
                    question => (question, *is_enforced),
                };
                let window = window_since(started.start_ns);
                let violations = question.ask(method, identifier, &window, execution)?;
                execution.is_left_out = violations.is_none();
                for violation in violations.into_iter().flatten() {
                    execution.judged("threshold-exceeded", violation, is_enforced);
                }
                Ok(())
            }
        }
    }
}

impl Execution<'_> {
    /// True if the user configured a Prometheus server.
    pub(super) fn has_prometheus(&self) -> Result<bool, Failure> {
        match self.shared.has_prometheus.get() {
            Some(is_named) => Ok(*is_named),
            None => is_named().map(|named| *self.shared.has_prometheus.get_or_init(|| named)),
        }
    }
}

fn is_named() -> Result<bool, Failure> {
    match prometheus::query("vector(1)") {
        Err(failure) if failure.code == "not-found" => Ok(false),
        Err(failure) if failure.code == "interrupted" => Err(failure),
        // Other failures are reported when a measurement runs its query.
        _ => Ok(true),
    }
}

/// Warns before the test about measurements that are skipped or differ without Prometheus.
pub(crate) fn note_missing(test: &Test) -> Result<(), Failure> {
    let mut asked: Vec<String> = test
        .calls()
        .filter(|call| call.task.needs_prometheus() && matches!(&*call.verb, "start" | "reset"))
        .map(|call| format!("{} {}", call.method, call.identifier))
        .collect();
    asked.dedup();
    let mut otherwise: Vec<&str> = test.calls().filter_map(Call::otherwise).collect();
    otherwise.sort_unstable();
    otherwise.dedup();
    let needs_answers = !otherwise.is_empty() || !asked.is_empty();
    if needs_answers && !is_named()? {
        for one in otherwise {
            findings::warning("measured-otherwise", one);
        }
        for one in asked {
            let message = format!("{one} requires Prometheus; set --prometheus URL");
            findings::warning("not-measured", &message);
        }
    }
    Ok(())
}

/// ClusterLoader2 passes a measurement for which Prometheus has no data, so this is only a warning.
fn warn_without_data(summary: &str) {
    let message = format!("{summary} is not measured: Prometheus has no data for it");
    findings::warning("not-measured", &message);
}

/// Runs an instant query. A Prometheus error fails the step, but the run continues.
pub(super) fn ask(expression: &str) -> Result<Vec<Sample>, Trouble> {
    prometheus::query(expression).map_err(|failure| match &*failure.code {
        "interrupted" => Trouble::Run(failure),
        _ => Trouble::Step(failure.message),
    })
}

/// The time since `start_ns` as a PromQL duration.
pub(super) fn window_since(start_ns: u64) -> String {
    let seconds = run::now_ns().saturating_sub(start_ns) / super::SEC;
    // A range of 0 s is invalid in PromQL.
    format!("{}s", seconds.max(1))
}

/// Returns the value of a label, or an empty string if the sample has no such label.
pub(super) fn value_of(sample: &Sample, label: &str) -> String {
    let mut labels = sample.labels.iter();
    let found = labels.find(|known| known.key == label);
    found.map(|label| label.value.clone()).unwrap_or_default()
}
