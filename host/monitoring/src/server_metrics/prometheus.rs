//! Queries Prometheus for the time window of a run, and defines thresholds on the results.
//!
//! The inputs are a queries file and a Prometheus URL. The outputs are report metrics named after the queries, and
//! thresholds that are evaluated like any other.
//!
//! ```text
//! queries (parsed and validated) → client (HTTP API) → evaluate (aggregates each result) → report
//! ```
//!
//! A threshold on an empty result fails, unless the file specifies otherwise.

mod client;
mod evaluate;
mod le_quantile_matchers;
mod queries_file;

use std::{
    path::{Path, PathBuf},
    time::{Duration, SystemTime},
};

pub use client::{Client, ClientError};
pub use evaluate::{QueryResults, Window};
use kperf_input::plugins::Plugins;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError},
    shutdown::Shutdown,
};
use kperf_report::{EndState, Metric, Report};
use kperf_results::threshold::ThresholdSpec;
pub use queries_file::{Aggregate, OnEmpty, Queries, QueriesError, QueriesFile, Query};

#[derive(Clone, Debug, Default)]
pub struct ClientConfig {
    /// The base URL, which may include a path.
    pub url: String,
    /// A file with a bearer token. It is read again for each query.
    pub token_file: Option<PathBuf>,
    /// A file with `USER:PASSWORD` on one line.
    pub basic_auth_file: Option<PathBuf>,
    /// A file with PEM CA certificates, which replace the system's CAs.
    pub ca_file: Option<PathBuf>,
    pub insecure_skip_tls_verify: bool,
}

/// The queries for a run, and the Prometheus server that receives them.
#[derive(Clone, Debug)]
pub struct PrometheusSource {
    pub client_config: ClientConfig,
    /// Empty if only a benchmark sends queries.
    pub queries: Queries,
}

impl PrometheusSource {
    /// Without `queries_file`, only benchmarks run queries.
    pub fn new(
        client_config: ClientConfig,
        queries_file: Option<&Path>,
        plugins: &mut Plugins,
    ) -> anyhow::Result<Self> {
        let mut queries = Queries::default();
        if let Some(file) = queries_file {
            queries = Queries::read(file, plugins)?;
            for warning in &queries.warnings {
                tracing::warn!(
                    "{}: {warning}",
                    kperf_text::flag("--queries", file.display())
                );
            }
        }
        Ok(Self {
            client_config,
            queries,
        })
    }

    /// Sends every query once before a run, so that a typo does not waste the run.
    pub fn check(&self) -> Result<(), ExitError> {
        let checked = block_on(async {
            let client = Client::new(&self.client_config)?;
            let now = SystemTime::now();
            client.query("vector(1)", "vector(1)", now).await?;
            let window = Window::new(now - Duration::from_secs(60), now);
            for query in &self.queries.queries {
                let expression = self.queries.expression(query, &window);
                client.query(&query.name, &expression, now).await?;
            }
            Ok(())
        });
        checked.map_err(ClientError::into_failed)
    }

    /// Waits until Prometheus has scraped again after the run, then sends all queries. The window is extended by one
    /// scrape interval on each side, so that it includes the values before and after the run.
    pub fn query_run(
        &self,
        start: SystemTime,
        end: SystemTime,
        shutdown: &Shutdown,
        print_message: impl Fn(&str),
    ) -> QueryResults {
        if self.queries.queries.is_empty() {
            return QueryResults::default();
        }
        let settle = self.queries.settle;
        // Skip the wait if the time overflows, rather than lose the measurements.
        let wait = end
            .checked_add(settle)
            .and_then(|settled| settled.duration_since(SystemTime::now()).ok())
            .unwrap_or_default();
        if !wait.is_zero() && !shutdown.is_requested() {
            print_message(&format!(
                "waiting {:.0} s for Prometheus to scrape the end of the run",
                wait.as_secs_f64().ceil()
            ));
        }
        let interval = self.queries.scrape_interval;
        let window = Window::new(
            start.checked_sub(interval).unwrap_or(start),
            end.checked_add(interval.min(settle)).unwrap_or(end),
        );
        let results = block_on(async {
            tokio::select! {
                () = tokio::time::sleep(wait) => {}
                () = shutdown.signal().stopped() => {}
            }
            let client = Client::new(&self.client_config)?;
            Ok(evaluate::run_queries(&client, &self.queries, &window, &window, shutdown).await)
        });
        results.unwrap_or_else(|error: ClientError| QueryResults::from_error(&self.queries, &error))
    }

    /// Sends the queries for this window. `$window` starts one scrape interval earlier, because `increase` and `rate`
    /// cannot see what precedes their first sample. If Prometheus becomes unreachable meanwhile, the results contain the
    /// failures.
    pub fn query_window(
        &self,
        window: &Window,
        shutdown: &Shutdown,
    ) -> Result<QueryResults, ClientError> {
        let previous_scrape = window.start.checked_sub(self.queries.scrape_interval);
        let selected = Window::new(previous_scrape.unwrap_or(window.start), window.end);
        block_on(async {
            let client = Client::new(&self.client_config)?;
            // Fail early if Prometheus is unreachable, regardless of the queries.
            client.query("vector(1)", "vector(1)", window.end).await?;
            let mut results =
                evaluate::run_queries(&client, &self.queries, window, &selected, shutdown).await;
            match results.failures.iter().position(ClientError::is_usage) {
                Some(index) => Err(results.failures.swap_remove(index)),
                None => Ok(results),
            }
        })
    }
}

impl ClientError {
    pub fn into_failed(self) -> ExitError {
        if self.is_usage() {
            Exit::Usage.with_error(self)
        } else {
            Exit::Target.with_error(self)
        }
    }
}

fn block_on<T>(work: impl Future<Output = Result<T, ClientError>>) -> Result<T, ClientError> {
    BlockingRuntime::new()
        .map_err(|error| ClientError::Config(format!("cannot start the async runtime: {error}")))?
        .block_on(work)
}

/// The thresholds that a queries file defines, with the metrics that only thresholds use.
#[derive(Debug, Default)]
pub struct QueryThresholds {
    /// A failure of one of these thresholds fails the run.
    pub required: Vec<ThresholdSpec>,
    /// A failure of one of these thresholds only causes a warning.
    pub warn_only: Vec<ThresholdSpec>,
    /// Series beyond the report's limit per query. Thresholds apply to them too.
    pub unreported_metrics: Vec<Metric>,
}

impl QueryResults {
    /// Adds the metrics and findings to `report`, and marks it as interrupted if a signal cancelled queries. Returns the
    /// thresholds that remain to be evaluated.
    #[must_use]
    pub fn add_to_report(self, report: &mut Report) -> QueryThresholds {
        if self.is_interrupted && report.is_completed() {
            report.ended = EndState::Interrupted.to_string();
        }
        report.metrics.extend(self.metrics);
        report.findings.extend(self.findings);
        self.timeline.add_to(report);
        QueryThresholds {
            required: self.thresholds,
            warn_only: self.warn_only,
            unreported_metrics: self.unreported_metrics,
        }
    }
}
