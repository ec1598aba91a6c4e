//! Measurements that query Prometheus for the period between `start` and `gather`.

mod container_restarts;
mod generic_query;
mod latency_percentiles;
mod neg_latency;
pub(super) mod scheduler_latency;
mod windows_nodes;

use kperf_sdk::benchmark::{prelude::*, prometheus::Sample};

use self::{
    container_restarts::AllowedRestarts, generic_query::GenericQueries,
    latency_percentiles::LatencyQuery,
};
use crate::measurements::Call;
use crate::test_config::decode::Fields;
use crate::test_config::resolved::Test;
use crate::{
    execute::{Execution, StepError},
    names::code,
};

pub(super) use latency_percentiles::{perf_data, query_recorded_quantiles, report_quantiles};

#[derive(Clone, Debug)]
pub enum Task {
    Start {
        query: MeasurementQuery,
        is_enforced: bool,
    },
    Gather {
        method: String,
        /// For methods that take their parameters at `gather`.
        query: MeasurementQuery,
        /// True if a failed threshold fails the test.
        is_enforced: bool,
    },
}

#[derive(Clone, Debug)]
pub enum MeasurementQuery {
    /// The queries are parameters of `start`, so this is `None` for `gather`.
    Queries(Option<GenericQueries>),
    Restarts(AllowedRestarts),
    Scheduler,
    /// The scheduler's peak one-minute throughput must be at least `min_throughput` pods per second.
    Throughput {
        min_throughput: f64,
    },
    Latency(LatencyQuery),
    EndpointGroups(neg_latency::NegSlos),
    Windows,
}

pub(crate) struct State {
    query: MeasurementQuery,
    is_enforced: bool,
    start_ns: u64,
}

impl MeasurementQuery {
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

    fn read(method: &str, action: &str, fields: &mut Fields<'_>) -> Result<Self, Failure> {
        let query = match method {
            "GenericPrometheusQuery" if action == "gather" => Self::Queries(None),
            "GenericPrometheusQuery" => Self::Queries(Some(GenericQueries::read(fields)?)),
            "ContainerRestarts" => Self::Restarts(AllowedRestarts::read(fields)?),
            "PrometheusSchedulingMetrics" => Self::Scheduler,
            "SchedulingThroughputPrometheus" => Self::Throughput {
                min_throughput: fields.non_negative("threshold")?,
            },
            "NegLatency" => Self::EndpointGroups(neg_latency::NegSlos::read(fields)?),
            "WindowsResourceUsagePrometheus" => Self::Windows,
            _ => Self::Latency(LatencyQuery::read(method, fields)?),
        };
        // Fields that select a Prometheus server have no effect: the user configures the only server.
        fields.ignore_remaining();
        Ok(query)
    }

    /// Runs the queries and reports the results. Returns a message for each failed threshold, or `None` if nothing was
    /// measured.
    fn evaluate(
        &self,
        method: &str,
        identifier: &str,
        window: &str,
        execution: &Execution<'_>,
    ) -> Result<Option<Vec<String>>, StepError> {
        Ok(match self {
            Self::Queries(Some(queries)) => Some(queries.evaluate(window, execution)?),
            Self::Queries(None) => Some(Vec::new()),
            Self::Restarts(allowed) => allowed.evaluate(window, execution)?,
            Self::Scheduler => {
                let is_measured =
                    scheduler_latency::gather_latencies(method, identifier, window, execution)?;
                is_measured.then(Vec::new)
            }
            Self::Throughput { min_throughput } => Some(scheduler_latency::evaluate_throughput(
                *min_throughput,
                identifier,
                window,
                execution,
            )?),
            Self::EndpointGroups(thresholds) => thresholds.evaluate(window, execution)?,
            Self::Windows => Some(windows_nodes::report(execution).map(|()| Vec::new())?),
            Self::Latency(latency) => {
                Some(latency.evaluate(method, identifier, window, execution)?)
            }
        })
    }
}

impl Task {
    pub(super) fn read(
        method: &str,
        action: &str,
        fields: &mut Fields<'_>,
    ) -> Result<Option<Self>, Failure> {
        let is_enforced = fields.boolean("enableViolations")?.unwrap_or(false)
            && (method != "ContainerRestarts" || fields.boolean("failureEnabled")?.unwrap_or(true))
            // ClusterLoader2 has no threshold for this method, so a failed threshold is only a warning.
            && method != "MetricsServerPrometheus";
        let query = MeasurementQuery::read(method, action, fields)?;
        Ok(match action {
            "start" | "reset" => Some(Self::Start { query, is_enforced }),
            "gather" => Some(Self::Gather {
                method: method.to_owned(),
                query,
                is_enforced,
            }),
            _ => None,
        })
    }

    pub(super) fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        // The user was warned before the run.
        if !execution.has_prometheus()? {
            execution.is_skipped = true;
            return Ok(());
        }
        match self {
            Self::Start { query, is_enforced } => {
                if matches!(query, MeasurementQuery::Latency(latency) if latency.lacks_threshold())
                {
                    return Err(StepError::Failed(
                        "the `start` action of this measurement requires a latency threshold in `params.threshold`"
                            .to_owned(),
                    ));
                }
                let state = State {
                    query: query.clone(),
                    is_enforced: *is_enforced,
                    start_ns: run::now_ns(),
                };
                execution.state.prometheus.set(state);
                Ok(())
            }
            Self::Gather {
                method,
                query,
                is_enforced,
            } => {
                let state = execution.state.prometheus.get()?;
                // Some methods take their parameters from `start` instead of `gather`.
                let (query, is_enforced) = match query {
                    MeasurementQuery::Queries(None) => (&state.query, *is_enforced),
                    MeasurementQuery::Latency(latency) if latency.is_configured_at_start() => {
                        (&state.query, *is_enforced && state.is_enforced)
                    }
                    query => (query, *is_enforced),
                };
                let window = window_since(state.start_ns);
                let violations = query.evaluate(method, identifier, &window, execution)?;
                if violations.is_none() {
                    match query {
                        // This method has no threshold.
                        MeasurementQuery::Scheduler => execution.is_skipped = true,
                        _ if is_enforced => execution
                            .report_no_samples("Prometheus has no data; check its scrape targets"),
                        _ => {}
                    }
                }
                for violation in violations.into_iter().flatten() {
                    execution.report_violation(code::THRESHOLD_EXCEEDED, violation, is_enforced);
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
            Some(cached) => Ok(*cached),
            None => is_prometheus_configured()
                .map(|configured| *self.shared.has_prometheus.get_or_init(|| configured)),
        }
    }
}

pub(crate) fn is_prometheus_configured() -> Result<bool, Failure> {
    match prometheus::query("vector(1)") {
        Err(failure) if failure.code == "not-found" => Ok(false),
        Err(failure) if failure.code == "interrupted" => Err(failure),
        // Other failures are reported when a measurement runs its query.
        _ => Ok(true),
    }
}

/// Warns before the test about measurements that are skipped or differ without Prometheus.
pub(crate) fn warn_if_not_configured(test: &Test) -> Result<(), Failure> {
    let mut dependent: Vec<(&str, &str)> = test
        .calls()
        .filter(|call| call.task.needs_prometheus() && matches!(&*call.action, "start" | "reset"))
        .map(|call| (&*call.method, &*call.identifier))
        .collect();
    dependent.dedup();
    let mut fallback_notes: Vec<&str> = test.calls().filter_map(Call::fallback_note).collect();
    fallback_notes.sort_unstable();
    fallback_notes.dedup();
    let uses_prometheus = !fallback_notes.is_empty() || !dependent.is_empty();
    if uses_prometheus && !is_prometheus_configured()? {
        for note in fallback_notes {
            findings::warning(code::MEASURED_OTHERWISE, note);
        }
        for (method, identifier) in dependent {
            let message =
                format!("{method} {identifier} requires Prometheus; set --prometheus URL");
            workload::warn_not_measured(method, &message);
        }
    }
    Ok(())
}

fn warn_no_data(summary: &str) {
    let message = format!("{summary} is not measured: Prometheus has no data for it");
    workload::warn_not_measured(summary, &message);
}

/// Runs an instant query. A Prometheus error fails the step, but the run continues.
pub(super) fn run_query(expression: &str) -> Result<Vec<Sample>, StepError> {
    prometheus::query(expression).map_err(|failure| match &*failure.code {
        "interrupted" => StepError::Abort(failure),
        _ => StepError::Failed(failure.message),
    })
}

/// The time since `start_ns` as a PromQL duration.
pub(super) fn window_since(start_ns: u64) -> String {
    let seconds = run::now_ns().saturating_sub(start_ns) / super::SEC;
    // A range of 0 s is invalid in PromQL.
    format!("{}s", seconds.max(1))
}

/// Returns the value of a label, or an empty string if the sample has no such label.
pub(super) fn label_value(sample: &Sample, label: &str) -> String {
    let found = sample
        .labels
        .iter()
        .find(|candidate| candidate.key == label);
    found.map(|label| label.value.clone()).unwrap_or_default()
}
