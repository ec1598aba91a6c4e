//! Flags for the load and the load engine.

use std::time::Duration;

use anyhow::{Context as _, anyhow};
use clap::{
    Args,
    builder::{PossibleValue, PossibleValuesParser, TypedValueParser},
};
use http::HeaderValue;
use jiff::SignedDuration;
use kperf_engine::{
    SUPPORTS_KERNEL_TIMESTAMPS,
    config::{EngineConfig, Protocol},
};
use kperf_input::{
    duration::{parse_duration, parse_seconds_or_duration},
    overrides::{Override, Overrides},
    profile::{ContentType, CountOrAuto, LoadSpec},
    settings::Origin,
    units::parse_rate,
};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};

const DEFAULT_MAX_OUTAGE: Duration = Duration::from_secs(5 * 60);

/// kperf's load flags. Each overrides the value in the profile.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Load")]
pub struct LoadArgs {
    /// Requests per second, 0 = closed loop.
    ///
    /// Also accepted as --qps and --rps. In a closed loop, each client sends as fast as it can. For a benchmark, a load
    /// flag sets the key of the same name, such as `rate` in an operator file.
    #[arg(long, aliases = ["qps", "rps"], value_name = "PER_SECOND", allow_negative_numbers = true, value_parser = parse_rate)]
    pub rate: Option<f64>,
    /// Total number of requests.
    ///
    /// Defaults to the value in the profile, or to 1000 if no duration is set either.
    #[arg(long, aliases = ["requests", "iterations"], value_name = "N")]
    pub total: Option<u64>,
    /// Duration of the load, such as 90s or 5m.
    ///
    /// A number without a unit means seconds. Replaces the `total` of a profile.
    #[arg(long, value_name = "TIME", value_parser = parse_seconds_or_duration)]
    pub duration: Option<Duration>,
    /// Number of connections, or `auto` to spread the load.
    ///
    /// All connections are opened before the first request. Defaults to the value in the profile, or 1. `auto` opens enough
    /// to reach every API server behind a load balancer, and to give every client a stream.
    #[arg(long, alias = "connections", value_name = "N")]
    pub conns: Option<CountOrAuto>,
    /// Concurrent clients, or `auto` to add them on demand.
    ///
    /// Defaults to the value in the profile, or else to `auto` with a rate, and to 1 without one. In `runner run`, kperf's
    /// request types default to 1. A closed loop needs a number.
    #[arg(long, aliases = ["clients", "concurrency", "vus"], value_name = "N")]
    pub client: Option<CountOrAuto>,
    /// Response content type to request in the Accept header.
    #[arg(long, value_name = "TYPE", value_parser = content_type_parser(), hide_short_help = true)]
    pub content_type: Option<ContentType>,
    /// Use HTTP/1.1, with one socket per client.
    #[arg(
        long,
        num_args = 0..=1,
        default_missing_value = "true",
        value_name = "BOOL",
        require_equals = true,
        hide_short_help = true
    )]
    pub disable_http2: Option<bool>,
    /// Maximum number of retries after a 429 or 5xx response with Retry-After.
    #[arg(
        long,
        alias = "retries",
        allow_negative_numbers = true,
        value_name = "N",
        hide_short_help = true
    )]
    pub max_retries: Option<i64>,
    /// User-Agent header of the requests.
    #[arg(long, value_name = "TEXT", hide_short_help = true)]
    pub user_agent: Option<String>,
    /// Show a full-screen live dashboard.
    ///
    /// Server metrics are then scraped every second. Without a terminal, the usual progress lines are printed.
    #[arg(long, conflicts_with = "plain")]
    pub live: bool,
}

impl LoadArgs {
    /// Converts the flags to overrides for [`kperf_input::profile::Profile::flags`].
    pub fn to_spec(&self) -> LoadSpec {
        let duration = |duration| SignedDuration::try_from(duration).unwrap_or(SignedDuration::MAX);
        LoadSpec {
            rate: self.rate,
            total: self
                .total
                .map(|total| i64::try_from(total).unwrap_or(i64::MAX)),
            duration: self.duration.map(duration),
            conns: self.conns,
            client: self.client,
            content_type: self.content_type,
            disable_http2: self.disable_http2,
            max_retries: self.max_retries,
            ..LoadSpec::default()
        }
    }

    /// Returns the first load flag that is set, for error messages.
    pub fn first_set_flag(&self) -> Option<&'static str> {
        let first = self.set_flags().next().map(|(flag, ..)| flag);
        first.or(self.live.then_some("--live"))
    }

    /// Converts the flags to overrides for a benchmark whose configuration has the same keys as a spec.
    pub fn to_overrides(&self) -> Overrides {
        let to_override = |(flag, key, text)| Override::typed(key, text, Origin::flag(flag));
        Overrides(self.set_flags().map(to_override).collect())
    }

    /// Returns the name, the key and the value of each flag that is set.
    fn set_flags(&self) -> impl Iterator<Item = (&'static str, &'static str, String)> {
        self.to_spec()
            .flag_values()
            .into_iter()
            .filter_map(|(flag, key, text)| Some((flag, key, text?)))
    }
}

/// Engine flags, which kperf does not have.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Engine")]
pub struct EngineArgs {
    /// Random seed [default: random, printed in the summary].
    #[arg(
        long,
        value_name = "N",
        help_heading = "Engine",
        hide_short_help = true
    )]
    pub seed: Option<u64>,
    /// Number of load generator threads, each with its own connections [default: based on CPUs and connections].
    #[arg(
        long,
        alias = "threads",
        value_name = "N",
        value_parser = clap::value_parser!(u32).range(1..=1024),
        hide_short_help = true
    )]
    pub shards: Option<u32>,
    /// Request timeout, 0 = none.
    ///
    /// kperf's request types also send it as the `timeout=` query parameter; `request` and `steps` do not.
    #[arg(
        long,
        alias = "request-timeout",
        value_name = "TIME",
        default_value = "60s",
        value_parser = parse_seconds_or_duration,
        help_heading = "Engine"
    )]
    pub deadline: Duration,
    /// Maximum time to wait for in-flight requests after the last send; requests without a response by then fail
    /// [default: each request has until its --deadline, and workflows have 30 s].
    #[arg(long, value_name = "TIME", value_parser = parse_seconds_or_duration, hide_short_help = true)]
    pub drain: Option<Duration>,
    #[command(flatten)]
    outage: Option<OutageArgs>,
    /// Pacing granularity: arrivals within one tick are released together.
    #[arg(long, value_name = "TIME", default_value = "100us", value_parser = parse_duration, hide_short_help = true)]
    pub tick: Duration,
    /// Maximum time to coalesce responses before reading them, 0 = off.
    ///
    /// Requires kernel timestamps. The wait is at most an eighth of the latency of fast responses, and never delays a
    /// scheduled send. The run measures the effect of the wait, and suspends it if it saves no CPU time or costs more than
    /// 2% of the throughput. Unless this is 0, the only outstanding response on a connection may be read up to 5 ms after
    /// it arrives; its latency is still taken from the kernel timestamp. So may watch events that are only counted.
    #[arg(long, value_name = "TIME", default_value = "200us", value_parser = parse_duration, hide_short_help = true)]
    pub pile_up: Duration,
    /// Timestamp responses when they are read instead of when the kernel receives them. Always the case on macOS.
    #[arg(long, hide_short_help = true)]
    pub no_kernel_timestamps: bool,
    /// Request uncompressed responses. By default the server may compress them, as it does with large lists for all
    /// client-go clients.
    #[arg(long, hide_short_help = true)]
    pub disable_compression: bool,
    /// Maximum number of arrivals waiting for a free client; further arrivals are dropped [default: ten seconds of
    /// arrivals, at least 10000].
    #[arg(long, value_name = "N", hide_short_help = true)]
    pub max_backlog: Option<u64>,
    /// Length of each reporting interval.
    #[arg(
        long,
        value_name = "TIME",
        default_value = "1s",
        value_parser = parse_seconds_or_duration,
        hide_short_help = true
    )]
    pub interval: Duration,
}

// A separate group, which is empty unless the user passes the flag. An argument alone would have its default value.
#[derive(Clone, Copy, Debug, Args)]
struct OutageArgs {
    /// Stop a load that has no duration after the server has been unreachable for this long, 0 = never. The default
    /// allows for a server restart.
    ///
    /// If you pass the flag, it also stops a benchmark or a search. A shorter time also ends the retries of a set-up,
    /// which otherwise take up to 50 s.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = parse_seconds_or_duration, hide_short_help = true)]
    max_outage: Option<Duration>,
}

impl EngineArgs {
    /// Returns `--max-outage` if the user has set a limit.
    pub fn explicit_max_outage(&self) -> Option<Duration> {
        self.outage?.max_outage.filter(|limit| !limit.is_zero())
    }

    /// Returns the default flags, for a command that does not expose them.
    pub(super) fn defaults(seed: Option<u64>) -> Result<Self, ExitError> {
        Ok(Self {
            seed,
            ..super::run_flags::defaults()?
        })
    }

    /// Returns the validated seed. Plugins can only represent seeds below 2^53.
    pub fn seed(&self) -> Result<Option<u64>, ExitError> {
        self.seed
            .map(|seed| {
                (seed < 1 << 53)
                    .then_some(seed)
                    .ok_or_else(|| anyhow!("--seed {seed}: must be below 2^53"))
            })
            .transpose()
            .or_exit(Exit::Usage)
    }

    /// Builds the engine configuration from the flags. The profile supplies the remaining settings.
    pub fn to_engine_config(&self, user_agent: Option<&str>) -> Result<EngineConfig, ExitError> {
        let user_agent = user_agent.map_or_else(
            || {
                format!(
                    "kperf-host/{} ({}/{})",
                    env!("CARGO_PKG_VERSION"),
                    std::env::consts::OS,
                    std::env::consts::ARCH
                )
            },
            str::to_owned,
        );
        Ok(EngineConfig {
            conns: 1,
            protocol: Protocol::Http2,
            connect_timeout: Duration::from_secs(30),
            // As in client-go.
            ping_interval: Duration::from_secs(30),
            accept: ContentType::Json.accept(),
            user_agent: HeaderValue::from_str(&user_agent)
                .with_context(|| kperf_text::flag("--user-agent", &user_agent))
                .or_exit(Exit::Usage)?,
            shards: self.shards,
            deadline: (!self.deadline.is_zero()).then_some(self.deadline),
            drain: self.drain,
            max_outage: match self.outage.and_then(|outage| outage.max_outage) {
                Some(_) => self.explicit_max_outage(),
                None => Some(DEFAULT_MAX_OUTAGE),
            },
            tick: self.tick,
            coalescing_window: self.pile_up,
            kernel_timestamps: SUPPORTS_KERNEL_TIMESTAMPS && !self.no_kernel_timestamps,
            gzip: !self.disable_compression,
            max_backlog: self.max_backlog,
            interval: self.interval,
            raw: false,
            failures: false,
        })
    }
}

/// Accepts the names of the content types. The help shows the `Accept` header of each.
fn content_type_parser() -> impl TypedValueParser<Value = ContentType> {
    let values = ContentType::ALL.map(|content_type| {
        let accept = content_type.accept();
        let help = accept.to_str().unwrap_or_default().to_owned();
        PossibleValue::new(content_type.as_str()).help(help)
    });
    PossibleValuesParser::new(values).try_map(|name| {
        ContentType::ALL
            .into_iter()
            .find(|content_type| content_type.as_str() == name)
            .ok_or("unknown content type")
    })
}
