//! Alert and metrics profiles from `metricsEndpoints`, evaluated against the Prometheus server of `--prometheus`.
//!
//! An alert fires if its expression returns a value at any step during a job. For a metric, the mean over each job is
//! reported; for an `instant` metric, the value at the end of the job.

use std::collections::BTreeMap;

use go_template::{Functions, RenderOptions, Template};
use kperf_sdk::{benchmark::prelude::*, report::Severity};
use workload::{Problems, invalid, label, manifest};

use crate::{
    config_file::ConfigFile, config_loader::ReadFile, file_lookup::SearchPath, names::code,
};

/// kube-burner's default step of range queries.
const DEFAULT_STEP_S: u64 = 30;
/// Maximum number of a metric's series that are reported for each job.
const MAX_SERIES: usize = 1000;

/// The time range of a job on the run's clock.
pub(crate) struct JobWindow {
    pub(crate) job: String,
    /// False for a job with `skipIndexing`, for which only alerts are evaluated.
    pub(crate) has_metrics: bool,
    pub(crate) start_ns: u64,
    pub(crate) end_ns: u64,
}

impl JobWindow {
    fn length_s(&self) -> u64 {
        seconds(self.end_ns.saturating_sub(self.start_ns)).max(1)
    }
}

fn seconds(ns: u64) -> u64 {
    ns.div_ceil(1_000_000_000)
}

/// An entry of a profile: an alert if it has `expr`, and otherwise a metric.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default, deny_unknown_fields)]
struct Query {
    /// PromQL of an alert.
    expr: String,
    /// A template with `$labels` and `$value`.
    description: String,
    /// `critical` and `error` fail the run, `warning` is a warning, and anything else is information.
    severity: String,
    /// PromQL of a metric.
    query: String,
    metric_name: String,
    instant: bool,
    /// Report the value at the start of the job, too.
    capture_start: bool,
    /// The `step` of the endpoint; 0 = [`DEFAULT_STEP_S`].
    #[serde(skip)]
    step_s: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Profiles {
    /// Template variables of the queries, in addition to `elapsed`.
    pub(crate) environment: BTreeMap<String, String>,
    /// Names of the profiles, as in the configuration.
    names: Vec<String>,
    missing: Vec<String>,
    /// The alert profiles that may fail the run in kube-burner.
    enforced: Vec<String>,
    queries: Vec<Query>,
}

impl Profiles {
    pub(crate) fn read(
        file: &ConfigFile,
        search_path: &SearchPath,
        read_file: ReadFile<'_>,
    ) -> Result<Self, Failure> {
        let mut profiles = Self::default();
        let references = file
            .metrics_endpoints
            .iter()
            .flatten()
            .flat_map(|endpoint| {
                let step_s = seconds(u64::try_from(endpoint.step.ns).unwrap_or(0));
                let names = endpoint.alerts.iter().chain(&endpoint.metrics);
                names.map(move |name| (name, step_s))
            });
        for (name, step_s) in references.filter(|(name, _)| !name.is_empty()) {
            if profiles.names.contains(name) {
                continue;
            }
            profiles.names.push(name.clone());
            // kube-burner evaluates alerts after each job, and only if their endpoint has an address.
            let mut endpoints = file.metrics_endpoints.iter().flatten();
            let is_evaluated = !file.jobs.is_empty()
                && endpoints.any(|other| !other.endpoint.is_empty() && other.alerts.contains(name));
            let Ok(text) = search_path.read(name, read_file) else {
                profiles.missing.push(name.clone());
                profiles.enforced.extend(is_evaluated.then(|| name.clone()));
                continue;
            };
            let invalid_profile = |error: &dyn std::fmt::Display| {
                invalid("metricsEndpoints", format!("{name}: {error}"))
            };
            let documents = manifest::documents(&text).map_err(|error| invalid_profile(&error))?;
            let queries = documents.into_iter().next().unwrap_or_default();
            let queries: Vec<Query> =
                serde_json::from_value(queries).map_err(|error| invalid_profile(&error))?;
            if is_evaluated && queries.iter().any(Query::can_fail) {
                profiles.enforced.push(name.clone());
            }
            let queries = queries.into_iter().map(|query| Query { step_s, ..query });
            profiles.queries.extend(queries);
        }
        Ok(profiles)
    }

    /// Without a Prometheus server, rejects alerts that can fail the run, and skips the other queries. With a server,
    /// rejects a missing profile, as kube-burner does.
    pub(crate) fn check(&mut self) -> Result<(), Failure> {
        if self.names.is_empty() {
            return Ok(());
        }
        // This trivial query only probes for a server. It fails with `not-found` if the user has specified none.
        match prometheus::query("vector(1)") {
            Err(failure) if failure.code == "interrupted" => return Err(failure),
            Err(failure) if failure.code == "not-found" => {
                if !self.enforced.is_empty() && failure.find_hint("mode") != Some("validate") {
                    let message = format!(
                        "the alerts in {} can fail the run, but cannot be evaluated; specify the Prometheus server with \
                         --prometheus URL, or skip them with --set skipAlerts=true",
                        self.enforced.join(", ")
                    );
                    return Err(invalid("metricsEndpoints", message));
                }
                let names = self.names.join(", ");
                let message = format!(
                    "alerts and metrics in {names} are not evaluated; specify a Prometheus server with --prometheus URL"
                );
                workload::warn_not_measured("alerts", &message);
                *self = Self::default();
            }
            // Other failures are reported when an expression is evaluated.
            _ => {}
        }
        match self.missing.first() {
            Some(name) => {
                let message = format!(
                    "cannot read metrics or alert profile {name}; expected a path relative to the configuration file"
                );
                Err(invalid("metricsEndpoints", message))
            }
            None => Ok(()),
        }
    }

    /// Evaluates the profiles over each job's time range.
    pub(crate) fn evaluate(
        &self,
        windows: &[JobWindow],
        problems: &mut Problems,
    ) -> Result<(), Failure> {
        self.report_metric_names();
        for window in windows {
            let mut alerts = Vec::new();
            let result = self.evaluate_window(window, problems, &mut alerts);
            // Findings have no labels, so exporters read the job of an alert from this document.
            if !alerts.is_empty() {
                let labels = [label("job", &window.job)];
                run::report_document(
                    "kube-burner-alerts",
                    &labels,
                    &Value::from(alerts).to_string(),
                );
            }
            result?;
        }
        Ok(())
    }

    /// Keeps the names as written for the exporter, because the host replaces the hyphens in the name of a metric.
    fn report_metric_names(&self) {
        let mut names = Vec::new();
        for query in &self.queries {
            names.push(query.metric_name.clone());
            names.extend(
                query
                    .capture_start
                    .then(|| format!("{}-start", query.metric_name)),
            );
        }
        names.retain(|name| name.contains('-'));
        if !names.is_empty() {
            run::report_document("metricNames", &[], &Value::from(names).to_string());
        }
    }

    /// Evaluates the profiles over the time of one job, and appends the alerts that fire to `alerts`.
    fn evaluate_window(
        &self,
        window: &JobWindow,
        problems: &mut Problems,
        alerts: &mut Vec<Value>,
    ) -> Result<(), Failure> {
        let applies = |query: &&Query| window.has_metrics || query.is_alert();
        for query in self.queries.iter().filter(applies) {
            run::progress(&format!("query Prometheus for job {}", window.job), 0, 0);
            let now_ns = run::now_ns();
            if query.instant && query.capture_start {
                let expression = query.instant_expression(
                    window,
                    now_ns.saturating_sub(window.start_ns),
                    &self.environment,
                )?;
                if let Ok(samples) = prometheus::query(&expression) {
                    query.report(window, "-start", &samples);
                }
            }
            let expression = query.window_expression(window, now_ns, &self.environment)?;
            match prometheus::query(&expression) {
                Ok(samples) if !query.is_alert() => query.report(window, "", &samples),
                Ok(samples) => {
                    for sample in &samples {
                        alerts.push(query.fire(window, sample, problems)?);
                    }
                }
                Err(failure) if failure.code == "interrupted" => return Err(failure),
                Err(failure) => {
                    let message = format!("{expression}: {}", failure.message);
                    if query.can_fail() {
                        let subject = format!("{}: alerts", window.job);
                        problems.add_threshold(&subject, ThresholdStatus::NoSamples, &message);
                    } else {
                        findings::warning(code::QUERY_FAILED, &message);
                    }
                }
            }
        }
        Ok(())
    }
}

impl Query {
    fn is_alert(&self) -> bool {
        !self.expr.is_empty()
    }

    /// Maps the severities of kube-burner's alert profiles.
    fn severity(&self) -> Severity {
        match &*self.severity {
            "error" | "critical" => Severity::Error,
            "warning" => Severity::Warning,
            _ => Severity::Info,
        }
    }

    fn can_fail(&self) -> bool {
        self.severity() == Severity::Error
    }

    /// Returns the expression evaluated over the time range of a job that ended before `now_ns`.
    fn window_expression(
        &self,
        window: &JobWindow,
        now_ns: u64,
        environment: &BTreeMap<String, String>,
    ) -> Result<String, Failure> {
        let ago_ns = now_ns.saturating_sub(window.end_ns);
        if !self.is_alert() && self.instant {
            return self.instant_expression(window, ago_ns, environment);
        }
        let expression = self.render_expression(window, environment)?;
        let (length, ago) = (window.length_s(), seconds(ago_ns));
        let step = if self.step_s > 0 {
            self.step_s
        } else {
            DEFAULT_STEP_S
        };
        // A step longer than the job might have no evaluation point within the job.
        let step = step.min(length);
        let range = format!("[{length}s:{step}s] offset {ago}s");
        Ok(if self.is_alert() {
            format!("last_over_time(({expression}){range})")
        } else {
            mean_with_names(&expression, &range)
        })
    }

    /// Returns the expression evaluated at an instant `ago_ns` in the past.
    fn instant_expression(
        &self,
        window: &JobWindow,
        ago_ns: u64,
        environment: &BTreeMap<String, String>,
    ) -> Result<String, Failure> {
        let ago = seconds(ago_ns);
        let expression = self.render_expression(window, environment)?;
        Ok(format!(
            "last_over_time(({expression})[1s:1s] offset {ago}s)"
        ))
    }

    fn render_expression(
        &self,
        window: &JobWindow,
        environment: &BTreeMap<String, String>,
    ) -> Result<String, Failure> {
        let length = window.length_s();
        // kube-burner uses whole minutes for alerts. For a short job that would be 0, a range that Prometheus rejects.
        let elapsed = match length / 60 {
            minutes if minutes > 0 && self.is_alert() => format!("{minutes}m"),
            _ => format!("{length}s"),
        };
        let mut variables = json!(environment);
        variables["elapsed"] = elapsed.into();
        let text = if self.is_alert() {
            &self.expr
        } else {
            &self.query
        };
        let mut text = render(text, &variables)?;
        // A comment would swallow the parenthesis that follows.
        if text.contains('#') {
            text.push('\n');
        }
        Ok(text)
    }

    fn report(&self, window: &JobWindow, suffix: &str, samples: &[prometheus::Sample]) {
        let name = format!("{}{suffix}", self.metric_name);
        for sample in samples.iter().take(MAX_SERIES) {
            let mut labels = vec![label("job", &window.job)];
            labels.extend(
                sample
                    .labels
                    .iter()
                    .map(|series_label| match &*series_label.key {
                        "job" => label("series_job", &series_label.value),
                        _ => series_label.clone(),
                    }),
            );
            run::report_metric(&name, sample.value, "", &labels);
        }
        if samples.len() > MAX_SERIES {
            let message = format!(
                "metric {name} has {} time series in job {}; only the first {MAX_SERIES} are reported",
                samples.len(),
                window.job
            );
            findings::warning(code::TOO_MANY_SERIES, &message);
        }
    }

    /// Reports the alert as a finding, and returns its entry for the `kube-burner-alerts` document.
    fn fire(
        &self,
        window: &JobWindow,
        sample: &prometheus::Sample,
        problems: &mut Problems,
    ) -> Result<Value, Failure> {
        let labels: serde_json::Map<_, _> = sample
            .labels
            .iter()
            .map(|label| (label.key.clone(), label.value.clone().into()))
            .collect();
        let value = (sample.value * 1000.0).round() / 1000.0;
        let text = format!(
            "{{{{$labels := .Labels}}}}{{{{$value := .Value}}}}{}",
            self.description
        );
        let description = render(&text, &json!({"Labels": labels, "Value": value}))?;
        let message = format!("alert in job {}: {description}", window.job);
        let severity = self.severity();
        match severity {
            Severity::Error => problems.add(code::ALERT, message),
            _ => findings::report(severity, code::ALERT, &message),
        }
        Ok(json!({"severity": severity.as_str(), "description": description}))
    }
}

/// `avg_over_time` drops the metric name, and fails for series that differ only by name. A temporary label keeps the name.
fn mean_with_names(expression: &str, range: &str) -> String {
    let saved = format!(r#"label_replace({expression},"kperf_name","$1","__name__","(.+)")"#);
    let mean = format!("avg_over_time({saved}{range})");
    let restored = format!(r#"label_replace({mean},"__name__","$1","kperf_name","(.+)")"#);
    format!(r#"label_replace({restored},"kperf_name","","kperf_name",".+")"#)
}

fn render(text: &str, dot: &Value) -> Result<String, Failure> {
    let rendered = Template::parse("query", text, &Functions::new())
        .and_then(|template| template.render(dot, &RenderOptions::default()));
    rendered.map_err(|error| invalid("metricsEndpoints", error))
}

#[cfg(test)]
mod tests;
