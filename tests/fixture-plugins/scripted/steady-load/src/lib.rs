//! Sends the load in its configuration. It has no code for variables, set-up, thresholds or runners.

use kperf_sdk::benchmark::prelude::*;

#[derive(Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", deny_unknown_fields)]
#[schemars(crate = "kperf_sdk::schemars", extend(
    "x-common-keys" = {"manifest_files": {"file": "steadyLoad"}},
    "x-results" = ["steady_requests"],
    "x-file-types" = [{"name": "steady load", "keys": ["steadyLoad"]}],
))]
struct Config {
    /// The spec of a load profile.
    #[serde(rename = "steadyLoad")]
    spec: Value,
    /// A file from which the host reads `steadyLoad`.
    #[serde(rename = "file")]
    _file: Option<String>,
    /// Traps after the load.
    #[serde(default)]
    trap: bool,
}

struct SteadyLoad;

impl Benchmark for SteadyLoad {
    type Config = Config;

    fn run(context: RunContext, config: Config) -> Result<Verdict, Failure> {
        let profile = json!({"version": 1, "specs": [config.spec]}).to_string();
        if context.dry_run {
            load::validate("steady", &profile, 1)?;
            return Ok(Verdict::passed(""));
        }
        let outcome = load::Phase::start("steady", &profile, 1)?.wait()?;
        run::report_metric("steady_requests", outcome.sent as f64, "count", &[]);
        assert!(!config.trap, "a planted failure");
        Ok(Verdict::passed("the load has ended"))
    }
}

kperf_sdk::export_benchmark!(SteadyLoad);
