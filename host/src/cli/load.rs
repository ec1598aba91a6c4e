//! Flags of loads, and of the engine that sends them.

use std::time::Duration;

use anyhow::{Context as _, anyhow};
use clap::{Args, ValueEnum, builder::PossibleValue};
use http::HeaderValue;
use jiff::SignedDuration;
use kperf_load::{
    KERNEL_STAMPS,
    plan::{EngineConfig, Protocol},
};

use crate::{
    input::{
        duration::{duration, seconds_or_duration},
        profile::{ContentType, Spec},
    },
    output::live::Live,
    process::exit::{Exit, Failed, OrExit as _},
    servers::ServerMetrics,
};

/// kperf's load flags; each overrides the profile.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Load")]
pub struct LoadArgs {
    /// Requests per second, 0 = closed loop: as fast as the clients go.
    #[arg(long, value_name = "PER_SECOND", allow_negative_numbers = true)]
    pub rate: Option<f64>,
    /// Requests in all [default: the profile's; 1000 when there is no duration either].
    #[arg(long, value_name = "N")]
    pub total: Option<u64>,
    /// How long to send: seconds, or with a unit (90s, 5m). Ignored when a total is set.
    #[arg(long, value_name = "TIME", value_parser = seconds_or_duration)]
    pub duration: Option<Duration>,
    /// Connections, all opened before the first request [default: the profile's, else 1].
    #[arg(long, value_name = "N")]
    pub conns: Option<u32>,
    /// Clients; client i works on connection i mod conns [default: the profile's, else 1].
    #[arg(long, value_name = "N")]
    pub client: Option<u32>,
    /// What to accept.
    #[arg(long, value_name = "TYPE")]
    pub content_type: Option<ContentType>,
    /// Use HTTP/1.1, one socket per client.
    #[arg(long, num_args = 0..=1, default_missing_value = "true", value_name = "BOOL", require_equals = true)]
    pub disable_http2: Option<bool>,
    /// How often a 429 or 5xx with Retry-After is tried again.
    #[arg(long, value_name = "N")]
    pub max_retries: Option<u32>,
    /// User-Agent of the requests.
    #[arg(long, value_name = "TEXT")]
    pub user_agent: Option<String>,
    /// Fill the terminal with what happens, second by second; the server is asked for its numbers as often. Without a terminal
    /// there are lines as always.
    #[arg(long, conflicts_with = "plain")]
    pub live: bool,
}

impl LoadArgs {
    /// For [`crate::input::profile::Profile::flags`].
    pub fn spec(&self) -> Spec {
        let duration = |duration| SignedDuration::try_from(duration).unwrap_or(SignedDuration::MAX);
        Spec {
            rate: self.rate,
            total: self
                .total
                .map(|total| i64::try_from(total).unwrap_or(i64::MAX)),
            duration: self.duration.map(duration),
            conns: self.conns.map(i64::from),
            client: self.client.map(i64::from),
            content_type: self.content_type,
            disable_http2: self.disable_http2,
            max_retries: self.max_retries.map(i64::from),
            ..Spec::default()
        }
    }

    /// Lets phases fill the terminal if that was asked for. Then the server is asked every second, unless the user chose.
    pub fn watch(&self, live: &mut Live, server: &mut ServerMetrics) {
        if self.live {
            live.watch();
            if matches!(server, ServerMetrics::Ends { asked: false }) {
                *server = ServerMetrics::Every(Duration::from_secs(1));
            }
        }
    }

    /// A flag of these that was given, for messages.
    pub fn given(&self) -> Option<&'static str> {
        [
            (self.rate.is_some(), "--rate"),
            (self.total.is_some(), "--total"),
            (self.duration.is_some(), "--duration"),
            (self.conns.is_some(), "--conns"),
            (self.client.is_some(), "--client"),
            (self.content_type.is_some(), "--content-type"),
            (self.disable_http2.is_some(), "--disable-http2"),
            (self.max_retries.is_some(), "--max-retries"),
            (self.live, "--live"),
        ]
        .into_iter()
        .find_map(|(given, flag)| given.then_some(flag))
    }
}

/// Flags of the engine that kperf does not have.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Engine")]
pub struct EngineArgs {
    /// Seed of every random choice [default: drawn; the summary says which].
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Threads that send, each with its own connections [default: by cores and connections].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub shards: Option<u32>,
    /// Longest wait for an answer, 0 = forever. Plugins send it as `timeout=` too.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = seconds_or_duration)]
    pub deadline: Duration,
    /// Longest wait for requests in flight after the last send; requests without a response by then fail [default: each
    /// request has until its --deadline].
    #[arg(long, value_name = "TIME", value_parser = seconds_or_duration)]
    pub drain: Option<Duration>,
    /// End a load that has no duration once no connection to the server could be made for so long, 0 = never. A server that
    /// is restarted is back by then.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = seconds_or_duration)]
    pub max_outage: Duration,
    /// Arrivals within one tick are released together.
    #[arg(long, value_name = "TIME", default_value = "100us", value_parser = duration)]
    pub tick: Duration,
    /// Longest wait for answers to pile up before they are read, 0 = off. Only with the kernel's time stamps, up to an
    /// eighth of what fast answers take, and never past a send that is due. Unless it is 0, an answer that is alone on its
    /// connection may be read up to 5 ms after it came; its time is that of the kernel.
    #[arg(long, value_name = "TIME", default_value = "200us", value_parser = duration)]
    pub pile_up: Duration,
    /// Stamp answers when they are read, not when the kernel received them. On macOS this is always so.
    #[arg(long)]
    pub no_kernel_timestamps: bool,
    /// Ask for plain bodies. Otherwise the server may compress them, as it does large lists for every client that uses
    /// client-go.
    #[arg(long)]
    pub disable_compression: bool,
    /// Arrivals that may wait for a free client before more are dropped
    /// [default: ten seconds of arrivals, at least 10000].
    #[arg(long, value_name = "N")]
    pub max_backlog: Option<u64>,
    /// Length of an interval.
    #[arg(long, value_name = "TIME", default_value = "1s", value_parser = seconds_or_duration)]
    pub interval: Duration,
}

impl EngineArgs {
    /// Plugins can hold seeds below 2^53.
    pub fn seed(&self) -> Result<Option<u64>, Failed> {
        self.seed
            .map(|seed| {
                (seed < 1 << 53)
                    .then_some(seed)
                    .ok_or_else(|| anyhow!("--seed {seed}: must be below 2^53"))
            })
            .transpose()
            .or_exit(Exit::Usage)
    }

    /// How loads use their connections, as far as flags decide; a profile says the rest.
    pub fn settings(&self, user_agent: Option<&str>) -> Result<EngineConfig, Failed> {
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
            accept: ContentType::Json.accept(),
            user_agent: HeaderValue::from_str(&user_agent)
                .with_context(|| kperf_text::flag("--user-agent", &user_agent))
                .or_exit(Exit::Usage)?,
            shards: self.shards,
            deadline: (!self.deadline.is_zero()).then_some(self.deadline),
            drain: self.drain,
            max_outage: (!self.max_outage.is_zero()).then_some(self.max_outage),
            tick: self.tick,
            pile_up: self.pile_up,
            kernel_timestamps: KERNEL_STAMPS && !self.no_kernel_timestamps,
            gzip: !self.disable_compression,
            max_backlog: self.max_backlog,
            interval: self.interval,
            raw: false,
            failures: false,
        })
    }
}

impl ValueEnum for ContentType {
    fn value_variants<'a>() -> &'a [Self] {
        &Self::ALL
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        let accept = self.accept();
        let help = accept.to_str().unwrap_or_default().to_owned();
        Some(PossibleValue::new(self.as_str()).help(help))
    }
}
