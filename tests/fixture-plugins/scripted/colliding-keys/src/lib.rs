//! Reports the values of its keys, which have the names of common keys and of flags of `bench`.

use kperf_sdk::benchmark::prelude::*;

#[derive(Default, Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", deny_unknown_fields, default)]
#[schemars(crate = "kperf_sdk::schemars", extend("x-common-keys" = {}))]
struct Config {
    observe: u32,
    experiment: u32,
    repeat: u32,
}

struct CollidingKeys;

impl Benchmark for CollidingKeys {
    type Config = Config;

    fn run(_context: RunContext, config: Config) -> Result<Verdict, Failure> {
        for (name, value) in [
            ("observe", config.observe),
            ("experiment", config.experiment),
            ("repeat", config.repeat),
        ] {
            run::report_metric(name, value.into(), "count", &[]);
        }
        Ok(Verdict::passed("the keys are reported"))
    }
}

kperf_sdk::export_benchmark!(CollidingKeys);
