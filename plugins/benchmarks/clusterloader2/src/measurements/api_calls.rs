//! `APIResponsivenessPrometheus`: API call latency, from Prometheus if one is configured, otherwise from the API
//! servers' histograms.

pub mod histograms;

use kperf_formats::go_duration;
use kperf_sdk::benchmark::{prelude::*, prometheus::Sample};
use workload::label;

use self::histograms::{ApiCall, ByPrometheus, Limits, Measured, WATCH_LIST, measured};
use super::prometheus::{ask, value_of, window_since};
use crate::cl2::decode::Fields;
use crate::execute::{Execution, Trouble};
use crate::summaries;

/// PromQL label matchers that exclude watches and other streaming requests.
const FILTER: &str = r#"verb!="WATCH", subresource!~"log|exec|portforward|attach|proxy""#;
/// PromQL label matchers for requests that met the Kubernetes latency SLO. Prometheus 2 stores `le="1"` and Prometheus
/// 3 stores `le="1.0"`; a window that spans an upgrade contains both.
const FAST: [&str; 3] = [
    r#"verb!~"WATCH|LIST", subresource!="proxy", le=~"1|1[.]0""#,
    r#"scope!="cluster", verb="LIST", le=~"5|5[.]0""#,
    r#"scope="cluster", verb="LIST", le=~"30|30[.]0""#,
];
/// The API server latency histograms (since 1.26, since 1.23, and older), each with ClusterLoader2's recording rule.
const HISTOGRAMS: [(&str, &str); 3] = [
    (
        "apiserver_request_sli_duration_seconds",
        "apiserver:apiserver_request_sli_latency_1m:histogram_quantile",
    ),
    (
        "apiserver_request_slo_duration_seconds",
        "apiserver:apiserver_request_slo_latency_1m:histogram_quantile",
    ),
    (
        "apiserver_request_duration_seconds",
        "apiserver:apiserver_request_latency_1m:histogram_quantile",
    ),
];

/// Histogram of the duration of a watch's initial list.
const WATCH_LISTS: &str = "apiserver_watch_list_duration_seconds";

/// Warning shown before a run without Prometheus.
pub(super) const OTHERWISE: &str = "APIResponsivenessPrometheus is evaluated from the API servers' histograms over the whole measurement, \
     as with useSimpleLatencyQuery; evaluating watch-lists requires --prometheus URL";

/// Maximum number of API calls listed in a finding.
const MAX_TOLD: usize = 5;

#[derive(Clone, Debug)]
pub enum Task {
    Start,
    Gather(Limits),
}

/// The start time and the initial scrape of the API servers' histograms, or the scrape error.
pub(crate) struct Started {
    start_ns: u64,
    reading: Result<servers::Reading, Failure>,
}

impl Task {
    pub(super) fn read(verb: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let limits = Limits::read(fields)?;
        Ok(match verb {
            "start" => Some(Self::Start),
            "gather" => Some(Self::Gather(limits)),
            _ => None,
        })
    }

    pub(super) fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), Trouble> {
        match self {
            // Unreadable metrics do not stop the test here: `gather` handles the error.
            Self::Start => {
                let started = Started {
                    start_ns: run::now_ns(),
                    reading: servers::Reading::start(),
                };
                execution.started.api_calls.keep(started);
                Ok(())
            }
            Self::Gather(limits) => execution.gather_api_calls(identifier, limits),
        }
    }
}

impl Execution<'_> {
    fn gather_api_calls(&mut self, identifier: &str, limits: &Limits) -> Result<(), Trouble> {
        let has_prometheus = self.has_prometheus()?;
        let started = self.started.api_calls.get()?;
        let by_prometheus = match has_prometheus {
            true => by_prometheus(started.start_ns, limits.is_simple)?,
            false => Vec::new(),
        };
        let answered = if by_prometheus.is_empty() {
            let reading = started.reading.as_ref().map_err(Failure::clone);
            let answered = reading.and_then(|reading| reading.answered());
            answered.map(|answered| measured(&answered))
        } else {
            Ok(by_prometheus)
        };
        let all = match answered {
            Ok(all) if all.is_empty() => {
                return Err(Trouble::Step(
                    "the API server metrics contain no requests".to_owned(),
                ));
            }
            Ok(all) => all,
            Err(failure) if failure.code == "interrupted" => return Err(Trouble::Run(failure)),
            Err(failure) if limits.are_enforced => {
                let why = failure.message;
                let message = format!("cannot evaluate the API call latency thresholds: {why}");
                return Err(Trouble::Step(message));
            }
            Err(failure) => {
                let message = format!("{identifier} is not measured: {}", failure.message);
                findings::warning("not-measured", &message);
                self.is_left_out = true;
                return Ok(());
            }
        };
        self.document(&limits.summary, &summaries::of_api_calls(&all));
        for one in &all {
            self.report_api_call(&limits.summary, one);
        }
        let slowest: Vec<String> = all.iter().take(MAX_TOLD).map(told).collect();
        let message = format!("{identifier}: slowest calls: {}", slowest.join(", "));
        findings::info("slowest-calls", &message);
        for (call, _) in &limits.custom {
            if !all.iter().any(|one| one.call == *call) {
                let message = format!("{identifier}: customThresholds: no requests matched {call}");
                findings::warning("unused-threshold", &message);
            }
        }
        for one in all.iter().filter(|one| !limits.allow(one)) {
            let limit = go_duration::text(limits.limit_ns(&one.call));
            let message = format!("{}, which exceeds the threshold of {limit}", told(one));
            self.judged("threshold-exceeded", message, limits.are_enforced);
        }
        Ok(())
    }

    fn report_api_call(&self, summary: &str, one: &Measured) {
        let labels = [
            label("measurement", summary),
            label("test", &self.shared.test.name),
            label("resource", &one.call.resource),
            label("subresource", &one.call.subresource),
            label("verb", &one.call.verb),
            label("scope", &one.call.scope),
        ];
        run::report_metric("api_calls", one.count as f64, "requests", &labels);
        run::report_metric("api_calls_slow", one.slow as f64, "requests", &labels);
        for (quantile, ns) in ["0.5", "0.9", "0.99"].into_iter().zip(one.percentiles_ns) {
            let labels = [&labels[..], &[label("quantile", quantile)]].concat();
            run::report_metric("api_call_latency", ns as f64 / 1e9, "seconds", &labels);
        }
    }
}

/// Runs ClusterLoader2's queries. The result is empty if Prometheus has no API server data.
fn by_prometheus(start_ns: u64, is_simple: bool) -> Result<Vec<Measured>, Trouble> {
    let window = window_since(start_ns);
    for (histogram, rule) in HISTOGRAMS {
        let mut all = ByPrometheus::default();
        if !is_simple {
            // The rule has a five-minute window. Skip the first five minutes, which would include time before the test.
            let seconds = run::now_ns().saturating_sub(start_ns) / 1_000_000_000;
            let seconds = seconds.saturating_sub(300).max(60);
            for sample in ask(&format!(
                "quantile_over_time(0.99, {rule}{{{FILTER}}}[{seconds}s])"
            ))? {
                all.latency(
                    &call_of(&sample),
                    &value_of(&sample, "quantile"),
                    sample.value,
                );
            }
        }
        // Without ClusterLoader2's recording rules, query the histogram directly.
        if all.is_empty() {
            for quantile in ["0.5", "0.9", "0.99"] {
                let samples = ask(&format!(
                    "histogram_quantile({quantile}, sum(rate({histogram}_bucket{{{FILTER}}}[{window}])) by (resource, \
                     subresource, verb, scope, le))"
                ))?;
                for sample in samples {
                    all.latency(&call_of(&sample), quantile, sample.value);
                }
            }
        }
        if all.is_empty() {
            continue;
        }
        let sum = |series: &str| {
            ask(&format!(
                "sum(increase({histogram}_{series}[{window}])) by (resource, subresource, scope, verb)"
            ))
        };
        for sample in sum(&format!("count{{{FILTER}}}"))? {
            all.count(&call_of(&sample), sample.value);
        }
        for fast in FAST {
            for sample in sum(&format!("bucket{{{fast}}}"))? {
                all.fast(&call_of(&sample), sample.value);
            }
        }
        watch_lists(&mut all, &window, is_simple)?;
        return Ok(all.finish());
    }
    Ok(Vec::new())
}

/// Adds watch-lists. As in ClusterLoader2, they have latencies only with `useSimpleLatencyQuery`.
fn watch_lists(all: &mut ByPrometheus, window: &str, is_simple: bool) -> Result<(), Trouble> {
    let call = |sample: &Sample| ApiCall {
        verb: WATCH_LIST.to_owned(),
        ..call_of(sample)
    };
    let quantiles = ["0.5", "0.9", "0.99"].into_iter().filter(|_| is_simple);
    for quantile in quantiles {
        let samples = ask(&format!(
            "histogram_quantile({quantile}, sum(rate({WATCH_LISTS}_bucket[{window}])) by (resource, scope, le))"
        ))?;
        // The quantile is NaN if the window contains no watch-lists.
        for sample in samples.iter().filter(|sample| sample.value.is_finite()) {
            all.latency(&call(sample), quantile, sample.value);
        }
    }
    let counts = ask(&format!(
        "sum(increase({WATCH_LISTS}_count[{window}])) by (resource, scope) > 0"
    ))?;
    for sample in &counts {
        all.count(&call(sample), sample.value);
    }
    Ok(())
}

fn call_of(sample: &Sample) -> ApiCall {
    ApiCall {
        resource: value_of(sample, "resource"),
        subresource: value_of(sample, "subresource"),
        verb: value_of(sample, "verb"),
        scope: value_of(sample, "scope"),
    }
}

fn told(one: &Measured) -> String {
    let [.., p99_ns] = one.percentiles_ns;
    format!(
        "p99 latency of {} is {}",
        one.call,
        go_duration::text(p99_ns)
    )
}
