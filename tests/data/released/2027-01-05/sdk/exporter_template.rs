//! Writes one spreadsheet-compatible row per series: name, successes, failures and p99 response time.

use kperf_sdk::exporter::prelude::*;

/// The output format.
#[derive(Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields
)]
struct Config {
    /// Column separator.
    #[serde(default = "default_separator")]
    separator: String,
}

fn default_separator() -> String {
    "\t".to_owned()
}

struct Plugin {
    sink: String,
    separator: String,
}

impl Plugin {
    fn format_row(&self, series: &Series) -> String {
        let p99_ns = series.response_time.quantile_ns(0.99).unwrap_or(0);
        [
            quote_cell(&series.name),
            series.succeeded.to_string(),
            series.failed.to_string(),
            format!("{:.6}", p99_ns as f64 / 1e9),
        ]
        .join(&self.separator)
    }
}

/// Quotes a cell and prevents CSV injection: text from plugins and servers is untrusted, and spreadsheets evaluate cells that
/// look like formulas.
fn quote_cell(text: &str) -> String {
    let is_formula = text.starts_with(['=', '+', '-', '@', '\t', '\r', '\n']);
    let prefix = if is_formula { "'" } else { "" };
    format!("\"{prefix}{}\"", text.replace('"', "\"\""))
}

impl Exporter for Plugin {
    type Config = Config;

    fn begin(context: BeginContext, config: Config) -> Result<Self, Failure> {
        if !matches!(context.sink_kind.as_str(), "file" | "stdout") {
            return Err(Failure::new("wrong-kind", "expected a file or stdout"));
        }
        Ok(Self {
            sink: context.sink,
            separator: config.separator,
        })
    }

    fn finish(self, report: Report) -> Result<(), Failure> {
        let mut output = Output::open(&self.sink)?;
        for series in &report.series {
            write!(output, "{}\r\n", self.format_row(series))?;
        }
        output.finish()
    }
}

kperf_sdk::export_exporter!(Plugin);

#[cfg(test)]
mod tests {
    use super::*;
    use kperf_sdk::testing;

    #[test]
    fn writes_one_row_per_series() {
        let exporter = Plugin {
            sink: "out".to_owned(),
            separator: ",".to_owned(),
        };
        let series = Series {
            name: "=GET pods".to_owned(),
            succeeded: 98,
            failed: 2,
            ..Series::default()
        };
        let report = Report {
            series: vec![series],
            ..Report::default()
        };
        exporter.finish(report).unwrap();
        let written = String::from_utf8(testing::sink("out").unwrap()).unwrap();
        assert_eq!(written, "\"'=GET pods\",98,2,0.000000\r\n");
    }
}
