//! Sends results as OpenTelemetry metrics to an OTLP/HTTP endpoint: running totals during the run, and the full results at its
//! end.

mod cumulative_totals;
mod otlp_metrics;

use kperf_sdk::exporter::prelude::*;

use cumulative_totals::Totals;
use otlp_metrics::{TimeRange, document};

/// The service that the metrics are attributed to.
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
    /// OpenTelemetry resource attributes.
    resource: Vec<Value>,
    running_totals: Totals,
    /// Start of the first interval. It must stay constant: a different start time would look like a counter reset.
    start_ns: Option<u64>,
    /// End of the latest interval.
    end_ns: u64,
}

impl Exporter for Otlp {
    type Config = Config;

    fn begin(context: BeginContext, config: Config) -> Result<Self, Failure> {
        if context.sink_kind != "http" {
            let message = "otlp requires a URL destination, such as http://localhost:4318";
            return Err(Failure::new("wrong-kind", message));
        }
        Ok(Self {
            sink: context.sink,
            resource: vec![
                otlp_metrics::attribute("service.name", &config.service),
                otlp_metrics::attribute("service.instance.id", &context.run_id),
            ],
            running_totals: Totals::default(),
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
            self.running_totals.add(&interval.phase, &interval.series)?;
        }
        self.end_ns = end_ns;
        let start_ns = self.start_ns.unwrap_or(end_ns);
        let request_metrics =
            otlp_metrics::request_metrics(&self.running_totals, TimeRange { start_ns, end_ns });
        if let Err(failure) = self.send(request_metrics) {
            kperf_sdk::warn!("cannot send intermediate results: {}", failure.message);
        }
        Ok(())
    }

    fn finish(self, report: Report) -> Result<(), Failure> {
        let mut totals = Totals::default();
        for phase in &report.phases {
            totals.add(&phase.name, &phase.series)?;
        }
        let begin_ns = report.start_unix_us * 1000;
        let range = TimeRange {
            start_ns: self.start_ns.unwrap_or(begin_ns),
            // Prometheus rejects the whole request unless each point is at least a millisecond later than the previous one.
            end_ns: (begin_ns + report.length_ns).max(self.end_ns + 1_000_000),
        };
        let mut all_metrics = otlp_metrics::request_metrics(&totals, range);
        all_metrics.extend(otlp_metrics::run_metrics(&report, range)?);
        self.send(all_metrics)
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
