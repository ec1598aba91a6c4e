//! Exporter `perfscale_audit`: writes the results file of KubeVirt's perfscale-audit.
//!
//! Input: the report of `audit` or of a run that used a perfscale-audit input file as `--queries`. Output:
//! perfscale-audit's `perf-audit-results.json`, with all values and their threshold results, in a file or on standard
//! output. The exporter also converts the input file to queries; see [`queries`].

mod metric_conversion;
mod queries;

use kperf_formats::go_json;
use kperf_sdk::exporter::prelude::*;

/// Writes the results file of KubeVirt's perfscale-audit. Pass the perfscale-audit input file to `--queries`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(extend("x-query-files" = {"anyKey": ["thresholdExpectations", "prometheusURL"]}))]
struct Config {}

struct PerfscaleAudit {
    sink: String,
}

impl Exporter for PerfscaleAudit {
    type Config = Config;

    fn begin(context: BeginContext, _: Config) -> Result<Self, Failure> {
        context.convert_queries(queries::from_input_file)?;
        if !matches!(&*context.sink_kind, "file" | "stdout") {
            let message = "the perfscale_audit exporter cannot write to a URL or a directory: expected a file or standard output";
            return Err(Failure::new("wrong-kind", message).hint(
                "next",
                "use `--output perfscale-audit=perf-audit-results.json`",
            ));
        }
        Ok(Self { sink: context.sink })
    }

    fn finish(self, report: Report) -> Result<(), Failure> {
        let mut output = Output::open(&self.sink)?;
        go_json::write(&mut output, &metric_conversion::from_report(&report))?;
        output.finish()
    }
}

kperf_sdk::export_exporter!(PerfscaleAudit, name = "perfscale_audit");
