//! `kperf:benchmark/prometheus`: queries the Prometheus server that the user specified.

use std::{
    sync::Arc,
    time::{Instant, SystemTime},
};

use kperf_engine::StopSignal;
use kperf_monitoring::server_metrics::prometheus::{Client, ClientError, Window};
use kperf_report::Severity;
use kperf_results::names::code;
use kperf_run::{Run, job::Mode};
use kperf_runtime::{Failure, benchmark::Sample, failure};

use super::{call_failure::unless_stopped, result_recorder::Recorder, shared::Shared};

/// Maximum number of samples in one query result.
const MAX_SAMPLES: usize = 100_000;

fn client_error_to_failure(error: ClientError) -> Failure {
    let code = if error.is_usage() {
        "invalid"
    } else {
        "unreachable"
    };
    failure(code, error.to_string())
}

pub(super) struct PrometheusQueries {
    recorder: Arc<Recorder>,
    client: Option<Client>,
    mode: Mode,
    stop: StopSignal,
    epoch: Instant,
}

impl PrometheusQueries {
    pub(super) fn new(run: &Run, shared: &Shared, client: Option<Client>) -> Self {
        Self {
            recorder: Arc::clone(&shared.recorder),
            client,
            mode: shared.benchmark.mode,
            stop: shared.session.stop().clone(),
            epoch: run.epoch,
        }
    }

    pub(super) async fn query(&self, expression: String) -> Result<Vec<Sample>, Failure> {
        let Some(prometheus) = &self.client else {
            let message = "no Prometheus server is configured; set --prometheus URL";
            let mut failure = failure("not-found", message);
            // `validate` takes no server, so a plugin must not reject a file for the lack of one.
            if self.mode == Mode::Validate {
                let hint = ("mode".to_owned(), "validate".to_owned());
                failure.hints.push(hint.into());
            }
            return Err(failure);
        };
        let query = async {
            let samples = prometheus
                .current_values(&expression)
                .await
                .map_err(client_error_to_failure)?;
            let now = SystemTime::now();
            let window = Window::new(now.checked_sub(self.epoch.elapsed()).unwrap_or(now), now);
            for warning in prometheus.spelling_warnings(&expression, &window).await {
                let message = format!("query {expression}: {warning}");
                self.recorder
                    .add_finding(Severity::Warning, code::PROMETHEUS_WARNING, message);
            }
            Ok(samples)
        };
        let samples = unless_stopped(&self.stop, query).await?;
        if samples.len() > MAX_SAMPLES {
            let message = format!("the query result exceeds the limit of {MAX_SAMPLES} samples");
            return Err(failure("too-large", message));
        }
        let samples = samples.into_iter().map(|(labels, value)| Sample {
            labels: labels.into_iter().map(Into::into).collect(),
            value,
        });
        Ok(samples.collect())
    }
}
