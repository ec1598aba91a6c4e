//! Exporter `junit`: writes the run as JUnit XML, for tools that display test results.
//!
//! Input: the report. Output: one XML document, named `junit.xml` if the output is a directory. There is a test case
//! for the whole run, for each phase or step, and for each threshold. Runs with ClusterLoader2 measurements use
//! ClusterLoader2's names.

mod experiment;
mod report_to_testcases;
mod xml;

use kperf_sdk::exporter::prelude::*;

/// File name used if the output is a directory. ClusterLoader2 uses the same name.
const FILE_NAME: &str = "junit.xml";

/// Writes JUnit XML with test cases for the run, its phases and its thresholds. If the output is a directory, the file
/// is named `junit.xml`.
#[derive(Default, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
#[schemars(extend("x-experiments" = true))]
struct Config {
    /// Name of the test suite and class name of its test cases. Defaults to `kperf-host`, or to `ClusterLoaderV2` for a
    /// run with ClusterLoader2 measurements.
    suite: String,
    /// Test name that prefixes every test case name. Defaults to the test name from the measurements, then to the
    /// benchmark name, then to `run`.
    test: String,
}

struct JUnit {
    sink: String,
    to_directory: bool,
    config: Config,
}

impl Exporter for JUnit {
    type Config = Config;

    fn begin(context: BeginContext, config: Config) -> Result<Self, Failure> {
        if context.sink_kind == "http" {
            let message = "the junit exporter cannot write to a URL: expected a file, a directory or standard output";
            return Err(Failure::new("wrong-kind", message)
                .hint("next", "use `--output junit=PATH` or `--output junit`"));
        }
        Ok(Self {
            sink: context.sink,
            to_directory: context.sink_kind == "directory",
            config,
        })
    }

    fn finish(self, report: Report) -> Result<(), Failure> {
        let suite = report_to_testcases::suite(&report, &self.config.suite, &self.config.test);
        let mut output = if self.to_directory {
            Output::open_in(&self.sink, FILE_NAME)?
        } else {
            Output::open(&self.sink)?
        };
        output.write_all(xml::document(&suite).as_bytes())?;
        output.finish()
    }
}

kperf_sdk::export_exporter!(JUnit, name = "junit");

#[cfg(test)]
mod tests;
