//! Reports the values in its configuration. Neither their names nor their units show what they mean.

use kperf_sdk::benchmark::prelude::*;

#[derive(Deserialize, JsonSchema)]
#[serde(crate = "kperf_sdk::serde", deny_unknown_fields)]
#[schemars(crate = "kperf_sdk::schemars", extend(
    "x-results" = ["warm_up", "lookup", "timer", "probes", "hits", "backlog", "shard_size"],
    "x-metrics" = {
        "lookup": {"role": "main-latency"},
        "hits": {"unit": "ratio", "better": "higher", "merge": "min", "column": true},
        "backlog": {"unit": "count", "better": "lower", "merge": "max", "column": true},
        "probes": {"merge": "sum"},
        "shard_size": {"summary": "verbose"},
    },
))]
struct Config {
    hits: f64,
    backlog: f64,
}

struct CacheProbe;

impl Benchmark for CacheProbe {
    type Config = Config;

    fn run(_: RunContext, config: Config) -> Result<Verdict, Failure> {
        run::report_distribution("warm_up", &[], &[9_000_000; 200]);
        run::report_distribution("lookup", &[], &[2_000_000; 200]);
        run::report_metric("hits", config.hits, "", &[]);
        run::report_metric("backlog", config.backlog, "", &[]);
        run::report_metric("probes", 200.0, "count", &[]);
        run::report_metric("shard_size", 64.0, "count", &[]);
        // A built-in benchmark has a result of this name.
        run::report_metric("timer", 1.0, "seconds", &[]);
        Ok(Verdict::passed("the probes have ended"))
    }
}

kperf_sdk::export_benchmark!(CacheProbe);
