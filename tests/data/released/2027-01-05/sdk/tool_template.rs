//! Measures ICMP round-trip time with `ping`.

use kperf_sdk::tool::prelude::*;

/// Options for `ping`.
#[derive(Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields
)]
struct Config {
    /// Packets to send.
    #[serde(default = "default_count")]
    count: u32,
}

fn default_count() -> u32 {
    10
}

struct Plugin;

impl Tool for Plugin {
    type Config = Config;

    fn plan(context: &PlanContext, config: Config) -> Result<Plan, Failure> {
        // The server's kernel answers pings, but every tool needs a server command.
        let server = Command::new("sleep", ["infinity"]);
        let client = Command::new(
            "ping",
            ["-c", &config.count.to_string(), &context.server_host],
        );
        Ok(Plan::new(server, client)
            .min_time_limit_ms(u64::from(config.count) * 1000 + 5000)
            .main_metric("rtt_mean_seconds"))
    }

    fn parse(finished: &Output) -> Result<Vec<Reading>, Failure> {
        let mut lines = finished.stdout.lines();
        let summary = lines.find(|line| line.starts_with("rtt "));
        let summary =
            summary.ok_or_else(|| Failure::new("no_data", "no rtt summary in the output"))?;
        // `rtt min/avg/max/mdev = 0.028/0.031/0.035/0.003 ms`
        let fields = summary.split(['=', '/']).skip(4);
        let rtts_ms: Vec<f64> = fields
            .filter_map(|field| field.trim().parse().ok())
            .collect();
        match rtts_ms.as_slice() {
            [_, mean_ms, ..] => Ok(vec![Reading::new(
                "rtt_mean_seconds",
                mean_ms / 1e3,
                "seconds",
            )]),
            _ => Err(Failure::new("malformed", summary)),
        }
    }
}

kperf_sdk::export_tool!(Plugin);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_mean_rtt() {
        let finished = Output {
            arguments: Vec::new(),
            stdout: "rtt min/avg/max/mdev = 0.028/0.031/0.035/0.003 ms\n".to_owned(),
            stderr: String::new(),
            exit_code: Some(0),
            signal: String::new(),
            timed_out: false,
            clipped: false,
            labels: Vec::new(),
        };
        let readings = Plugin::parse(&finished).unwrap();
        assert!((readings[0].value - 31e-6).abs() < 1e-9);
    }
}
