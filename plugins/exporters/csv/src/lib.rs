//! Exporter `csv`: one table of the report, as RFC 4180 has it. Times are in seconds, and a number that was not measured is an
//! empty cell.

use kperf_sdk::{
    exporter::prelude::*,
    report::{Labels, Metric},
};

/// Writes one table as CSV. In a directory the file has the name of the table.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct Config {
    /// A row for each kind of request in each phase (`requests`) or in each second (`seconds`), for each distribution of other
    /// times, such as the start of pods (`times`), or for each other number (`metrics`).
    table: Table,
}

// Serialize, so that the schema can show the default.
#[derive(Clone, Copy, Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Table {
    #[default]
    Requests,
    Seconds,
    Times,
    Metrics,
}

const REQUESTS: &str =
    "phase,series,start_unix_seconds,seconds,sent,succeeded,failed,received_bytes";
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
        if context.sink_kind == "http" {
            let message = "csv writes a file, a directory or standard output, not a URL";
            return Err(Failure::new("wrong-kind", message).hint("next", "use `--output csv=PATH`"));
        }
        Ok(Self { context, table })
    }

    fn finish(self, report: Report) -> Result<(), Failure> {
        let (file, rows) = match self.table {
            Table::Requests => ("requests.csv", of_phases(&report)),
            Table::Seconds => ("seconds.csv", of_seconds(&report)),
            Table::Times => ("times.csv", of_distributions(&report)),
            Table::Metrics => ("metrics.csv", of_metrics(&report)),
        };
        let mut output = match &*self.context.sink_kind {
            "directory" => Output::open_in(&self.context.sink, file)?,
            _ => Output::open(&self.context.sink)?,
        };
        for row in rows {
            write!(output, "{row}\r\n")?;
        }
        output.finish()
    }
}

/// The header first.
type Rows<'a> = Box<dyn Iterator<Item = String> + 'a>;

fn with_header<'a>(header: String, rows: impl Iterator<Item = String> + 'a) -> Rows<'a> {
    Box::new(std::iter::once(header).chain(rows))
}

fn of_phases(report: &Report) -> Rows<'_> {
    let phases = report.phases.iter();
    of_requests(phases.map(|one| (&*one.name, one.start_unix_us, one.length_ns, &*one.series)))
}

fn of_seconds(report: &Report) -> Rows<'_> {
    let seconds = report.intervals.iter();
    of_requests(seconds.map(|one| (&*one.phase, one.start_unix_us, one.length_ns, &*one.series)))
}

/// Each part of a run is the name of its phase, its start, its length, and its requests.
fn of_requests<'a>(
    parts: impl Iterator<Item = (&'a str, u64, u64, &'a [Series])> + 'a,
) -> Rows<'a> {
    let rows = parts.flat_map(|(phase, start_unix_us, length_ns, series)| {
        series.iter().map(move |one| {
            format!(
                "{},{},{},{},{},{},{},{},{},{}",
                text(phase),
                text(&one.name),
                start_unix_us as f64 / 1e6,
                length_ns as f64 / 1e9,
                one.sent,
                one.succeeded,
                one.failed,
                one.received_bytes,
                quantiles(&one.response_time),
                quantiles(&one.service_time),
            )
        })
    });
    let (response, service) = (quantile_names("response_"), quantile_names("service_"));
    with_header(format!("{REQUESTS},{response},{service}"), rows)
}

fn of_distributions(report: &Report) -> Rows<'_> {
    let rows = report.distributions.iter().map(|one| {
        let (name, labels, times) = (text(&one.name), labels(&one.labels), quantiles(&one.times));
        format!(
            "{name},{labels},{},{},{times}",
            one.times.count, one.missing
        )
    });
    let header = format!("name,labels,count,missing,{}", quantile_names(""));
    with_header(header, rows)
}

fn of_metrics(report: &Report) -> Rows<'_> {
    let row = |phase: &str, name: &str, labels: &Labels, value: f64, unit: &str| {
        let value = value.is_finite().then(|| value.to_string());
        let [phase, name, unit] = [phase, name, unit].map(text);
        let (labels, value) = (self::labels(labels), value.unwrap_or_default());
        format!("{phase},{name},{labels},{value},{unit}")
    };
    let mut rows = Vec::new();
    let phases = report
        .phases
        .iter()
        .map(|phase| (&*phase.name, &phase.metrics));
    for (phase, metrics) in phases.chain([("", &report.metrics)]) {
        let of_metric = |one: &Metric| row(phase, &one.name, &one.labels, one.value, &one.unit);
        rows.extend(metrics.iter().map(of_metric));
    }
    for phase in &report.phases {
        for (name, count) in &phase.counters {
            rows.push(row(
                &phase.name,
                name,
                &Labels::new(),
                *count as f64,
                "count",
            ));
        }
        for series in &phase.series {
            for (class, count) in &series.errors {
                let labels = [("series", &series.name), ("class", class)];
                let labels = labels
                    .map(|(key, value)| (key.to_owned(), value.clone()))
                    .into();
                rows.push(row(&phase.name, "errors", &labels, *count as f64, "count"));
            }
        }
    }
    with_header("phase,name,labels,value,unit".to_owned(), rows.into_iter())
}

fn quantile_names(prefix: &str) -> String {
    let names = QUANTILES.map(|(name, _)| format!("{prefix}{name}"));
    names.join(",")
}

fn quantiles(times: &Histogram) -> String {
    let seconds = |q| Some((times.quantile_ns(q)? as f64 / 1e9).to_string());
    let cells = QUANTILES.map(|(_, q)| seconds(q).unwrap_or_default());
    cells.join(",")
}

fn labels(labels: &Labels) -> String {
    let pairs = labels.iter().map(|(key, value)| format!("{key}={value}"));
    text(&pairs.collect::<Vec<_>>().join(" "))
}

/// A cell with the text of a plugin or a server. Spreadsheets compute a cell that begins like a formula, even within quotes, unless
/// an apostrophe comes first. Those that expect semicolons begin a cell after each of them.
fn text(text: &str) -> String {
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
