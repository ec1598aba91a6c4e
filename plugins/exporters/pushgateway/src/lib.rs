//! Exporter `pushgateway`: pushes results as Prometheus metrics to a Pushgateway.
//!
//! Input: the report and, with `perInterval`, the intervals during the run. Output: a push in text exposition format
//! 0.0.4, or the same text in a file. The group is identified by `job`, `grouping`, the variant and repetition of a
//! run in an experiment and, for network benchmarks, the benchmark name. The host sends the request with its own deadline
//! and retries. Repeating a PUT or POST with the same body is idempotent on a Pushgateway, so both may be retried.
//!
//! A failed push during the run is only a warning, because the next push supersedes it. A failed final push fails the
//! exporter.

mod config;
mod cumulative_totals;
mod exposition;
mod grouping_key;
mod label_collisions;
mod latency_histogram;
mod metrics;

use kperf_sdk::exporter::prelude::*;

use config::{Config, LatencyType};
use cumulative_totals::Totals;
use exposition::Exposition;

struct Pushgateway {
    sink: String,
    is_url: bool,
    run_id: String,
    config: Config,
    path: String,
    running_totals: Totals,
}

impl Exporter for Pushgateway {
    type Config = Config;

    fn begin(context: BeginContext, mut config: Config) -> Result<Self, Failure> {
        config.validate()?;
        if context.sink_kind == "directory" {
            let message = "the pushgateway exporter cannot write to a directory: expected a URL, a file or standard output";
            return Err(Failure::new("wrong-kind", message)
                .hint("next", "use `--output pushgateway=http://HOST:9091`"));
        }
        let is_url = context.sink_kind == "http";
        config.warn_about_unused_keys(is_url);
        if is_url {
            label_collisions::check(&config, &context)?;
        }
        // Each run of a command has its own group, because a push replaces the group.
        for fact in context.labels.iter().filter(|fact| !fact.value.is_empty()) {
            if fact.key.starts_with("experiment/") || fact.key == "input/name" {
                let label = fact.key.replace('/', "_");
                config.grouping.insert(label, fact.value.clone());
            }
        }
        let benchmark = context
            .labels
            .iter()
            .find(|fact| fact.key == "network/benchmark");
        let grouping = match benchmark {
            Some(fact) => &grouping_key::with_default(&config.grouping, "benchmark", &fact.value),
            None => &config.grouping,
        };
        Ok(Self {
            path: grouping_key::path(&config.job, grouping),
            is_url,
            sink: context.sink,
            run_id: context.run_id,
            config,
            running_totals: Totals::new(),
        })
    }

    fn intervals(&mut self, batch: Vec<Interval>) -> Result<(), Failure> {
        if !self.config.per_interval || !self.is_url || batch.is_empty() {
            return Ok(());
        }
        let bounds = self.bucket_bounds();
        for interval in &batch {
            cumulative_totals::add_interval(&mut self.running_totals, interval, &bounds)?;
        }
        let mut exposition = metrics::in_progress(&self.run_id, &self.running_totals, &self.config);
        exposition.rename_colliding_labels(&self.config.grouping);
        // Do not retry: newer results would be available by then.
        let retry = false;
        if let Err(failure) = self.push(&exposition, retry) {
            kperf_sdk::warn!("cannot push intermediate results: {}", failure.message);
        }
        Ok(())
    }

    fn finish(mut self, report: Report) -> Result<(), Failure> {
        let bounds = self.bucket_bounds();
        if let Some(benchmark) = metrics::network_benchmark(&report) {
            self.path = grouping_key::path(
                &self.config.job,
                &grouping_key::with_default(&self.config.grouping, "benchmark", benchmark),
            );
        }
        let totals = cumulative_totals::from_phases(&report.phases, &bounds)?;
        let mut exposition = metrics::finished(&report, &totals, &self.config, &bounds)?;
        if self.is_url {
            for (name, renamed) in exposition.rename_colliding_labels(&self.config.grouping) {
                kperf_sdk::warn!(
                    "grouping.{name} collides with the sample label `{name}`; pushing the sample label as `{renamed}`"
                );
            }
            let retry = true;
            self.push(&exposition, retry)
        } else {
            sink::write(&self.sink, exposition.to_text().as_bytes())
        }
    }
}

impl Pushgateway {
    /// Returns the bucket bounds in seconds. Empty for summaries, which need no histogram decoding.
    fn bucket_bounds(&self) -> Vec<f64> {
        match self.config.latency {
            LatencyType::Histogram => self.config.buckets.clone(),
            LatencyType::Summary => Vec::new(),
        }
    }

    fn push(&self, exposition: &Exposition, retry: bool) -> Result<(), Failure> {
        let mut delivery = Delivery::new(self.config.method.as_str(), &self.path)
            .header("content-type", exposition::CONTENT_TYPE)
            .body(exposition.to_text());
        delivery.retry = retry;
        let receipt = sink::send(&self.sink, &delivery)?;
        if (200..300).contains(&receipt.status) {
            return Ok(());
        }
        let body: String = String::from_utf8_lossy(&receipt.body)
            .chars()
            .take(1_000)
            .map(|c| if c.is_control() { ' ' } else { c })
            .collect();
        let (status, method, path) = (receipt.status, &delivery.method, &self.path);
        let mut message = format!("the Pushgateway returned HTTP {status} for {method} {path}");
        if !body.trim().is_empty() {
            message = format!("{message}: {}", body.trim());
        }
        Err(Failure::new("refused", message).hint("status", receipt.status.to_string()))
    }
}

kperf_sdk::export_exporter!(Pushgateway, name = "pushgateway");

#[cfg(test)]
mod tests;
