//! `kperf:benchmark/prometheus`: queries the Prometheus server that the user specified.

use std::time::SystemTime;

use kperf_monitoring::server_metrics::prometheus::{ClientError, Window};
use kperf_report::Severity;
use kperf_results::names::code;
use kperf_run::job::Mode;
use kperf_runtime::{
    Failure, async_trait,
    benchmark::{PrometheusHost, Sample},
    failure,
};

use super::host_state::Host;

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

#[async_trait]
impl PrometheusHost for Host {
    async fn query(&self, expression: String) -> Result<Vec<Sample>, Failure> {
        let Some(prometheus) = &self.prometheus else {
            let message = "no Prometheus server is configured; set --prometheus URL";
            let mut failure = failure("not-found", message);
            // `validate` takes no server, so a plugin must not reject a file for the lack of one.
            if self.benchmark.mode == Mode::Validate {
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
        let samples = self.unless_stopped(query).await?;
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
