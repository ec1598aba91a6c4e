//! Measures bandwidth between two hosts with nuttcp, using its `-fparse` output.

use kperf_sdk::tool::prelude::*;

/// Test parameters.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(
    crate = "kperf_sdk::serde",
    rename_all = "camelCase",
    deny_unknown_fields,
    default
)]
struct Config {
    /// Test duration.
    #[schemars(range(min = 1, max = 3600))]
    duration_seconds: u32,
    /// Number of parallel streams.
    #[schemars(range(min = 1, max = 64))]
    streams: u16,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            duration_seconds: 10,
            streams: 1,
        }
    }
}

const CONTROL_PORT: u16 = 5000;
const DATA_PORT: u16 = 5101;

struct Nuttcp;

impl Tool for Nuttcp {
    type Config = Config;

    fn default_config() -> Option<Value> {
        serde_json::to_value(Config::default()).ok()
    }

    fn plan(context: &PlanContext, config: Config) -> Result<Plan, Failure> {
        let control = format!("-P{CONTROL_PORT}");
        let data = format!("-p{DATA_PORT}");
        let mut client = Command::new(
            "nuttcp",
            [
                "-fparse".to_owned(),
                format!("-T{}", config.duration_seconds),
            ],
        );
        if config.streams > 1 {
            client.arguments.push(format!("-N{}", config.streams));
        }
        client
            .arguments
            .extend([control.clone(), data.clone(), context.server_host.clone()]);
        let mut plan = Plan::new(Command::new("nuttcp", ["-S", "--nofork", &control]), client)
            .port(CONTROL_PORT)
            .min_time_limit_ms(u64::from(config.duration_seconds) * 1000 + 10_000)
            .main_metric("bandwidth_bits_per_second");
        plan.ports.extend((0..config.streams).map(|stream| Port {
            number: DATA_PORT + stream,
            protocol: "tcp".to_owned(),
            purpose: "data".to_owned(),
        }));
        plan.one_client_at_a_time = true;
        Ok(plan)
    }

    fn parse(finished: &Output) -> Result<Vec<Reading>, Failure> {
        if finished.timed_out {
            return Err(Failure::new("timed_out", "timed out"));
        }
        if !finished.signal.is_empty() {
            let message = format!("terminated by {}", finished.signal);
            return Err(Failure::new("interrupted", message));
        }
        let lines = || finished.stdout.lines().chain(finished.stderr.lines());
        if let Some(message) = lines().find(|line| line.contains("Error: ")) {
            let class = match message {
                _ if message.contains("Connection refused") => "connection_refused",
                _ if message.contains("bad hostname") => "host_unresolved",
                _ if message.contains("Connection reset") || message.contains("server aborted") => {
                    "connection_lost"
                }
                _ => "malformed",
            };
            return Err(Failure::new(class, message));
        }
        let line = lines().find(|line| line.trim_start().starts_with("megabytes="));
        let Some(line) = line else {
            let class = if lines().next().is_none() {
                "empty"
            } else {
                "malformed"
            };
            return Err(Failure::new(class, "the output has no result line (a line that starts with `megabytes=`)"));
        };
        let field = |name: &str| {
            let text = line
                .split_whitespace()
                .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))?;
            text.parse::<f64>()
                .ok()
                .filter(|value| value.is_finite() && *value >= 0.0)
        };
        // A line that lacks these fields or the later `rx_cpu` was truncated.
        let (Some(megabytes), Some(seconds), Some(rate)) = (
            field("megabytes"),
            field("real_seconds"),
            field("rate_Mbps"),
        ) else {
            return Err(Failure::new("truncated", line));
        };
        if !line.contains("rx_cpu=") {
            return Err(Failure::new("truncated", line));
        }
        if megabytes == 0.0 || seconds == 0.0 {
            return Err(Failure::new("no_data", line));
        }
        let mut readings = vec![
            // Mbps is decimal, MBytes are binary.
            Reading::new("bandwidth_bits_per_second", rate * 1e6, "bits-per-second"),
            Reading::new("received_bytes", megabytes * 1_048_576.0, "bytes"),
            Reading::new("duration_seconds", seconds, "seconds"),
        ];
        if let Some(retransmits) = field("retrans") {
            readings.push(Reading::new("retransmits", retransmits, "count"));
        }
        if let Some(rtt) = field("rtt_ms") {
            readings.push(Reading::new("rtt_mean_seconds", rtt / 1000.0, "seconds"));
        }
        Ok(readings)
    }
}

kperf_sdk::export_tool!(Nuttcp);

#[cfg(test)]
mod tests {
    use super::*;

    const LINE: &str = "megabytes=1470.5000 real_seconds=1.00 rate_Mbps=12356.5159 tx_cpu=44 \
                        rx_cpu=39 retrans=0 rtt_ms=0.10\n";

    fn output(stdout: &str) -> Output {
        Output {
            arguments: Vec::new(),
            stdout: stdout.to_owned(),
            stderr: String::new(),
            exit_code: Some(0),
            signal: String::new(),
            timed_out: false,
            clipped: false,
            labels: Vec::new(),
        }
    }

    #[test]
    fn parses_result_line() {
        let readings = Nuttcp::parse(&output(LINE)).unwrap();
        let value = |name: &str| {
            readings
                .iter()
                .find(|reading| reading.name == name)
                .unwrap()
                .value
        };
        assert_eq!(value("bandwidth_bits_per_second"), 12_356_515_900.0);
        assert_eq!(value("received_bytes"), 1_541_931_008.0);
        assert_eq!(value("retransmits"), 0.0);
    }

    #[test]
    fn rejects_invalid_and_truncated_output() {
        for (text, code) in [
            ("", "empty"),
            ("hello\n", "malformed"),
            ("megabytes=1470.5 real_sec", "truncated"),
            (
                "nuttcp-t: v6.1.2: Error: connect: Connection refused\n",
                "connection_refused",
            ),
            (
                "megabytes=0.0 real_seconds=1.00 rate_Mbps=0.0 tx_cpu=0 rx_cpu=0\n",
                "no_data",
            ),
        ] {
            assert_eq!(
                Nuttcp::parse(&output(text)).unwrap_err().code,
                code,
                "{text}"
            );
        }
        for end in 1..LINE.find("rx_cpu=").unwrap() {
            assert!(Nuttcp::parse(&output(&LINE[..end])).is_err(), "{end}");
        }
    }
}
