//! Exporter `csv`: writes one table of the report as CSV (RFC 4180). Durations are in seconds. A value that was not
//! measured is an empty cell.

mod experiment;

use kperf_sdk::{
    exporter::prelude::*,
    report::{self, Labels, Metric},
};
use run_result::{expected_statuses, latency_by_arrival::LatencyByArrival};

/// Writes one table as CSV. If the output is a directory, the file is named after the table.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[schemars(extend("x-experiments" = true))]
struct Config {
    /// The table to write. `requests` has a row per request type and phase, and per latency of a benchmark, `seconds` a row
    /// per request type and second, `times` a row per other latency distribution (such as pod startup), `arrivals` a row per such
    /// distribution and period in which its objects arrived, and `metrics` a row per other
    /// metric. For a report without requests, such as a comparison or a network benchmark, `requests` has a row per metric, in
    /// four further columns. An experiment has only one table, with a row per variant and column.
    table: Table,
}

// Derives `Serialize` so that the schema can show the default.
#[derive(Clone, Copy, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Table {
    #[default]
    Requests,
    Seconds,
    Times,
    Metrics,
    Arrivals,
}

const REQUEST_COLUMNS: &str =
    "phase,series,start_unix_seconds,seconds,sent,succeeded,failed,received_bytes";
const METRIC_COLUMNS: &str = "name,labels,value,unit";
const QUANTILES: [(&str, f64); 6] = [
    ("min", 0.0),
    ("p50", 0.5),
    ("p90", 0.9),
    ("p99", 0.99),
    ("p99.9", 0.999),
    ("max", 1.0),
];

struct Csv {
    context: BeginContext,
    table: Table,
}

impl Exporter for Csv {
    type Config = Config;

    fn begin(context: BeginContext, Config { table }: Config) -> Result<Self, Failure> {
        let mut labels = context.labels.iter();
        if labels.any(|label| label.key == "experiment/table") && !matches!(table, Table::Requests)
        {
            kperf_sdk::warn!("table has no effect, because an experiment has only one table");
        }
        if context.sink_kind == "http" {
            let message = "the csv exporter cannot write to a URL: expected a file, a directory or standard output";
            return Err(Failure::new("wrong-kind", message).hint("next", "use `--output csv=PATH`"));
        }
        Ok(Self { context, table })
    }

    fn finish(self, report: Report) -> Result<(), Failure> {
        let experiment = run_result::experiment::Table::from_report(&report);
        let (file, rows) = match (&experiment, self.table) {
            (Some(table), _) => ("experiment.csv", experiment::rows(table)),
            (None, Table::Requests) if has_only_metrics(&report) => {
                ("requests.csv", appended_metric_rows(&report))
            }
            (None, Table::Requests) => {
                let rows = phase_rows(&report).chain(benchmark_latency_rows(&report));
                ("requests.csv", Box::new(rows) as Rows<'_>)
            }
            (None, Table::Seconds) => ("seconds.csv", interval_rows(&report)),
            (None, Table::Times) => ("times.csv", distribution_rows(&report)),
            (None, Table::Metrics) => ("metrics.csv", metric_rows(&report)),
            (None, Table::Arrivals) => ("arrivals.csv", arrival_rows(&report)),
        };
        let mut output = match &*self.context.sink_kind {
            "directory" => Output::open_in(&self.context.sink, file)?,
            _ => Output::open(&self.context.sink)?,
        };
        let mut lines = 0;
        for row in rows {
            write!(output, "{row}\r\n")?;
            lines += 1;
        }
        let has_only_header = lines == 1;
        if has_only_header && report.is_completed() && !report.metrics.is_empty() {
            kperf_sdk::warn!(
                "this table has no rows; for the report's metrics, add --output-set csv.table=metrics"
            );
        }
        output.finish()
    }
}

/// CSV rows, starting with the header.
type Rows<'a> = Box<dyn Iterator<Item = String> + 'a>;

fn with_header<'a>(header: String, rows: impl Iterator<Item = String> + 'a) -> Rows<'a> {
    Box::new(std::iter::once(header).chain(rows))
}

fn phase_rows(report: &Report) -> Rows<'_> {
    let phases = report.phases.iter();
    request_rows(phases.map(|phase| {
        (
            &*phase.name,
            phase.start_unix_us,
            phase.length_ns,
            &*phase.series,
        )
    }))
}

/// Builds a row in the request columns for each latency that a benchmark measured. The columns that only requests have stay empty.
fn benchmark_latency_rows(report: &Report) -> impl Iterator<Item = String> {
    let distributions = match run_result::is_benchmark(report) {
        true => report.distributions.as_slice(),
        false => &[],
    };
    distributions.iter().map(|distribution| {
        let series = format!("{} {}", distribution.name, label_text(&distribution.labels));
        // The samples go under `succeeded`, the missing samples under `failed`, and the quantiles under `response_*`.
        format!(
            ",{},,,,{},{},,{}{}",
            text_cell(series.trim_end()),
            distribution.times.count,
            distribution.missing,
            quantile_cells(&distribution.times),
            ",".repeat(QUANTILES.len()),
        )
    })
}

fn has_only_metrics(report: &Report) -> bool {
    report.phases.is_empty() && !(report.metrics.is_empty() && report.distributions.is_empty())
}

/// Builds the `requests` table of a report without requests: the metrics are in further columns. The request columns stay
/// empty, because scripts rely on their positions.
fn appended_metric_rows(report: &Report) -> Rows<'_> {
    let mut rows = Vec::from_iter(report.metrics.iter().map(metric_cells));
    for distribution in &report.distributions {
        for (statistic, q) in QUANTILES {
            let mut labels = distribution.labels.clone();
            labels.insert("statistic".to_owned(), statistic.to_owned());
            let nanos = distribution.times.quantile_ns(q);
            let seconds = nanos.map_or(f64::NAN, |nanos| nanos as f64 / 1e9);
            rows.push(value_cells(&distribution.name, &labels, seconds, "seconds"));
        }
    }
    let header = request_header();
    let padding = ",".repeat(header.split(',').count());
    let rows = rows.into_iter().map(move |row| format!("{padding}{row}"));
    with_header(format!("{header},{METRIC_COLUMNS}"), rows)
}

fn interval_rows(report: &Report) -> Rows<'_> {
    let intervals = report.intervals.iter();
    request_rows(intervals.map(|interval| {
        (
            &*interval.phase,
            interval.start_unix_us,
            interval.length_ns,
            &*interval.series,
        )
    }))
}

/// Builds a row per series and period. A period is a tuple of phase name, start time, duration and request series.
fn request_rows<'a>(
    periods: impl Iterator<Item = (&'a str, u64, u64, &'a [Series])> + 'a,
) -> Rows<'a> {
    let rows = periods.flat_map(|(phase, start_unix_us, length_ns, series)| {
        series.iter().map(move |series| {
            format!(
                "{},{},{},{},{},{},{},{},{},{}",
                text_cell(phase),
                text_cell(&series.name),
                start_unix_us as f64 / 1e6,
                length_ns as f64 / 1e9,
                series.sent,
                series.succeeded,
                series.failed,
                series.received_bytes,
                quantile_cells(&series.response_time),
                quantile_cells(&series.service_time),
            )
        })
    });
    with_header(request_header(), rows)
}

fn request_header() -> String {
    let [response, service] = ["response_", "service_"].map(quantile_columns);
    format!("{REQUEST_COLUMNS},{response},{service}")
}

fn distribution_rows(report: &Report) -> Rows<'_> {
    let rows = report.distributions.iter().map(|distribution| {
        let (name, labels, quantiles) = (
            text_cell(&distribution.name),
            labels(&distribution.labels),
            quantile_cells(&distribution.times),
        );
        format!(
            "{name},{labels},{},{},{quantiles}",
            distribution.times.count, distribution.missing
        )
    });
    let header = format!("name,labels,count,missing,{}", quantile_columns(""));
    with_header(header, rows)
}

fn arrival_rows(report: &Report) -> Rows<'_> {
    let rows = LatencyByArrival::from_report(report)
        .into_iter()
        .flat_map(|latency| {
            let (name, labels) = (text_cell(&latency.distribution), labels(&latency.labels));
            latency.periods.into_iter().map(move |period| {
                let quantiles = [period.p50, period.p90, period.p99, period.max];
                let quantiles = quantiles.map(|seconds| {
                    seconds
                        .map(|seconds| seconds.to_string())
                        .unwrap_or_default()
                });
                let seconds = ((period.end - period.start) * 1e3).round() / 1e3;
                format!(
                    "{name},{labels},{},{seconds},{},{},{}",
                    period.start,
                    period.count,
                    period.missing,
                    quantiles.join(",")
                )
            })
        });
    with_header(
        "name,labels,start_unix_seconds,seconds,count,missing,p50,p90,p99,max".to_owned(),
        rows,
    )
}

fn metric_rows(report: &Report) -> Rows<'_> {
    let mut rows = Vec::new();
    let mut add = |phase: &str, cells: String| rows.push(format!("{},{cells}", text_cell(phase)));
    let phases = report
        .phases
        .iter()
        .map(|phase| (&*phase.name, &phase.metrics));
    for (phase, metrics) in phases.chain([("", &report.metrics)]) {
        for metric in metrics {
            add(phase, metric_cells(metric));
        }
    }
    for phase in &report.phases {
        let mut add_count = |name: &str, labels: Labels, count: u64| {
            add(
                &phase.name,
                value_cells(name, &labels, count as f64, "count"),
            );
        };
        for (name, count) in &phase.counters {
            add_count(name, Labels::new(), *count);
        }
        for series in &phase.series {
            let labels =
                |key, value: &str| report::labels([("series", &*series.name), (key, value)]);
            for (status, count) in expected_statuses(series) {
                add_count("succeeded", labels("status", &status.to_string()), count);
            }
            for (class, count) in &series.errors {
                add_count("errors", labels("class", class), *count);
            }
        }
    }
    with_header(format!("phase,{METRIC_COLUMNS}"), rows.into_iter())
}

fn metric_cells(metric: &Metric) -> String {
    value_cells(&metric.name, &metric.labels, metric.value, &metric.unit)
}

fn value_cells(name: &str, labels: &Labels, value: f64, unit: &str) -> String {
    let value = value.is_finite().then(|| value.to_string());
    let (labels, value) = (self::labels(labels), value.unwrap_or_default());
    format!("{},{labels},{value},{}", text_cell(name), text_cell(unit))
}

fn quantile_columns(prefix: &str) -> String {
    let names = QUANTILES.map(|(name, _)| format!("{prefix}{name}"));
    names.join(",")
}

fn quantile_cells(histogram: &Histogram) -> String {
    let seconds = |q| Some((histogram.quantile_ns(q)? as f64 / 1e9).to_string());
    let cells = QUANTILES.map(|(_, q)| seconds(q).unwrap_or_default());
    cells.join(",")
}

fn labels(labels: &Labels) -> String {
    text_cell(&label_text(labels))
}

fn label_text(labels: &Labels) -> String {
    let pairs = labels.iter().map(|(key, value)| format!("{key}={value}"));
    pairs.collect::<Vec<_>>().join(" ")
}

/// Quotes text from a plugin or a server and guards against CSV injection. Spreadsheets evaluate a cell that starts
/// like a formula, even within quotes, unless it starts with an apostrophe. Spreadsheets that use semicolons as
/// separators start a new cell after each semicolon.
fn text_cell(text: &str) -> String {
    let text = kperf_text::line(text).replace('"', "\"\"");
    let guard = |part: &str| {
        let start = part.trim_start_matches(|c: char| c.is_whitespace() || c == '"');
        let is_formula = start.starts_with(['=', '+', '-', '@']);
        format!("{}{part}", if is_formula { "'" } else { "" })
    };
    format!(
        "\"{}\"",
        Vec::from_iter(text.split(';').map(guard)).join(";")
    )
}

kperf_sdk::export_exporter!(Csv, name = "csv");
