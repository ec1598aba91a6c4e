//! Sends results as OpenTelemetry metrics over HTTP, to a collector or whatever else speaks OTLP: during the run what there is so
//! far, and at its end all of it.

mod metrics;
mod totals;

use kperf_sdk::exporter::prelude::*;

use metrics::{Moment, document};
use totals::Totals;

/// The service whose metrics these are.
#[derive(Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields,
    default
)]
struct Config {
    /// `service.name` of the metrics.
    #[schemars(length(min = 1))]
    service: String,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            service: "kperf-host".to_owned(),
        }
    }
}

struct Otlp {
    sink: String,
    /// Attributes of the resource.
    resource: Vec<Value>,
    so_far: Totals,
    /// When the first interval began; other moments of one run would look like a restart.
    start_ns: Option<u64>,
    /// When the last interval ended.
    end_ns: u64,
}

impl Exporter for Otlp {
    type Config = Config;

    fn begin(context: BeginContext, config: Config) -> Result<Self, Failure> {
        if context.sink_kind != "http" {
            let message = "otlp sends to a URL, such as http://localhost:4318";
            return Err(Failure::new("wrong-kind", message));
        }
        Ok(Self {
            sink: context.sink,
            resource: vec![
                metrics::attribute("service.name", &config.service),
                metrics::attribute("service.instance.id", &context.run_id),
            ],
            so_far: Totals::default(),
            start_ns: None,
            end_ns: 0,
        })
    }

    fn intervals(&mut self, batch: Vec<Interval>) -> Result<(), Failure> {
        let Some(last) = batch.last() else {
            return Ok(());
        };
        let end_ns = last.start_unix_us * 1000 + last.length_ns;
        for interval in &batch {
            let begin_ns = interval.start_unix_us * 1000;
            self.start_ns.get_or_insert(begin_ns);
            self.so_far.add(&interval.phase, &interval.series)?;
        }
        self.end_ns = end_ns;
        let start_ns = self.start_ns.unwrap_or(end_ns);
        let so_far = metrics::of_requests(&self.so_far, Moment { start_ns, end_ns });
        if let Err(failure) = self.send(so_far) {
            kperf_sdk::warn!("the results so far were not sent: {}", failure.message);
        }
        Ok(())
    }

    fn finish(self, report: Report) -> Result<(), Failure> {
        let mut totals = Totals::default();
        for phase in &report.phases {
            totals.add(&phase.name, &phase.series)?;
        }
        let begin_ns = report.start_unix_us * 1000;
        let moment = Moment {
            start_ns: self.start_ns.unwrap_or(begin_ns),
            // A Prometheus refuses the whole request unless each point is at least a millisecond later than the one before.
            end_ns: (begin_ns + report.length_ns).max(self.end_ns + 1_000_000),
        };
        let mut all = metrics::of_requests(&totals, moment);
        all.extend(metrics::of_run(&report, moment)?);
        self.send(all)
    }
}

impl Otlp {
    fn send(&self, metrics: Vec<Value>) -> Result<(), Failure> {
        let delivery = Delivery::new("POST", "/v1/metrics")
            .header("content-type", "application/json")
            .body(document(&self.resource, metrics).to_string())
            .retried();
        sink::send(&self.sink, &delivery)?.success()?;
        Ok(())
    }
}

kperf_sdk::export_exporter!(Otlp, name = "otlp");

#[cfg(test)]
mod tests;
