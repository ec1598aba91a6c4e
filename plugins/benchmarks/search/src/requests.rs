//! A search step that sends requests at a fixed rate.

use causes::{
    MEASURED, Numbers, STREAM_WAIT,
    judge::{judge, measures},
};
use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;

use crate::{Config, Step};

/// Warm-up before each step, for connections and caches.
const WARM_UP_SECONDS: u64 = 1;
/// The minimum number of samples above a percentile. With fewer, the percentile is mostly noise.
const BEYOND_PERCENTILE: f64 = 10.0;
/// The minimum number of errors that an error ratio threshold must allow, so that a single error never fails a step.
const ERRORS: f64 = 2.0;
/// The maximum duration of a step, even if its thresholds need more samples.
const LONGEST_SECONDS: f64 = 60.0;
/// The minimum number of steps that must fit into the user's time limit.
const LEAST_STEPS: f64 = 8.0;
/// A step lasts this multiple of the highest latency that the thresholds allow. In a shorter step, more requests are in
/// flight at the end than at the midpoint even if the server keeps up.
const LONGEST_TIMES: f64 = 2.0;
/// A step has enough clients for this many seconds of requests, so that clients are not the bottleneck. If the
/// thresholds allow higher latencies, it has more.
const CLIENTS_SECONDS: f64 = 2.0;
const LEAST_CLIENTS: u64 = 10;
const MOST_CLIENTS: u64 = 5000;
/// The number of streams per connection that API servers handle without queueing.
const CLIENTS_OF_CONNECTION: u64 = 100;
const LIMITS: [&str; 2] = ["response p99 < 1s", "errors ratio < 0.1%"];

/// The metric expressions that [`Backlog::new`] needs.
const BACKLOG: [&str; 3] = ["unanswered", "dropped", "unanswered_halfway"];
/// A step fails if its backlog grows by more than this fraction of its requests, because a threshold would fail in a
/// longer step.
const PILED_UP_SHARE: f64 = 0.004;
/// A backlog of up to this many requests is ignored.
const LEAST_PILE: f64 = 5.0;
/// A step also fails if more than this fraction of its requests is never sent because all clients are waiting for
/// responses.
const UNSENT_SHARE: f64 = 0.002;

/// Sends the requests of a profile at the rate of each step.
pub(crate) struct Load {
    profile: Value,
    clients: u64,
    connections: u64,
    chosen_clients: Option<u64>,
    chosen_connections: Option<u64>,
    limits: Vec<String>,
    least_seconds: u64,
    /// The maximum duration of a step, unless `min_seconds` is longer.
    most_seconds: f64,
    /// The number of requests that the thresholds need as samples.
    least_requests: f64,
    /// The highest latency that any threshold allows.
    longest_seconds: f64,
    runners: u32,
}

impl Load {
    pub(crate) fn new(profile: &Value, config: &Config) -> Result<Self, Failure> {
        let specs = profile.get("specs").and_then(Value::as_array);
        let spec = match specs.map(Vec::as_slice) {
            Some([spec]) => spec,
            _ => {
                let message = "a search requires a profile with exactly one entry in `specs`";
                return Err(Failure::invalid_config("profile", message));
            }
        };
        let number = |key: &str| spec.get(key).and_then(Value::as_u64).unwrap_or(0);
        let limits = if config.limits.is_empty() {
            LIMITS.map(str::to_owned).to_vec()
        } else {
            config.limits.clone()
        };
        Ok(Self {
            profile: profile.clone(),
            clients: number("client"),
            connections: number("conns"),
            chosen_clients: config.clients,
            chosen_connections: config.connections,
            least_seconds: config.step_seconds,
            most_seconds: config.timeout_seconds.map_or(LONGEST_SECONDS, |seconds| {
                (seconds as f64 / LEAST_STEPS).min(LONGEST_SECONDS)
            }),
            least_requests: least_requests(&limits),
            longest_seconds: longest_seconds(&limits),
            limits,
            runners: config.runners.max(1),
        })
    }

    pub(crate) fn limits(&self) -> &[String] {
        &self.limits
    }

    /// Returns the rate in the profile, or 0 if it has none.
    pub(crate) fn own_rate(&self) -> f64 {
        let rate = self.profile.pointer("/specs/0/rate");
        rate.and_then(Value::as_f64).unwrap_or(0.0)
    }

    /// Rejects a profile with which a step at this rate could not start.
    pub(crate) fn validate(&self, rate: f64) -> Result<(), Failure> {
        let profile = self.at(rate / f64::from(self.runners), self.seconds(rate));
        load::validate("search", &profile.to_string(), self.runners).map_err(|failure| {
            match &*failure.code {
                "invalid" => Failure::invalid_config("profile", failure.message),
                _ => failure,
            }
        })
    }

    /// Describes the search for a dry run.
    pub(crate) fn plan(&self) -> String {
        format!(
            "runs steps of at least {} s and {:.0} requests each, until one of these thresholds fails: {}",
            self.seconds(f64::INFINITY),
            self.least_requests,
            self.limits.join(", ")
        )
    }

    /// Returns the duration of a step at `rate`, in seconds.
    pub(crate) fn seconds(&self, rate: f64) -> u64 {
        let seconds = (self.least_requests / rate).max(self.longest_seconds * LONGEST_TIMES);
        let seconds = seconds.min(self.most_seconds).ceil() as u64;
        seconds.max(self.least_seconds)
    }

    /// Sends requests at `rate`, and evaluates the thresholds.
    pub(crate) fn step(&self, rate: f64, name: &str) -> Result<Step, Failure> {
        let seconds = self.seconds(rate);
        let profile = self.at(rate / f64::from(self.runners), seconds).to_string();
        let load = load::Phase::start(name, &profile, self.runners)?;
        // Start reading the server metrics only now: runners may be slow to start, and the server is idle until then.
        let reading = servers::Reading::start();
        let outcome = load.wait()?;
        if !outcome.is_completed() {
            let message = format!("the load {name} {}: {}", outcome.ended, outcome.reason);
            return Err(Failure::new("load", message));
        }
        let more = [&BACKLOG[..], &MEASURED, &[STREAM_WAIT]].concat();
        let judged = judge(name, &self.limits, &more, &reading)?;
        let numbers = &judged.numbers;
        let (backlog, numbers) = numbers.split_at(BACKLOG.len().min(numbers.len()));
        let backlog = Backlog::new(backlog, rate, seconds as f64);
        let busy_clients = self.chosen_clients.filter(|_| backlog.all_wait());
        let numbers = Numbers::new(numbers, rate * seconds as f64)
            .busy_clients(busy_clients.map(|clients| clients * u64::from(self.runners)))
            .stream_wait(numbers.last().copied().flatten())
            .unread(judged.unread.clone());
        judged.check(numbers.has_times())?;
        let mut missed = judged.missed;
        if missed.is_empty() && backlog.piles_up() {
            missed.push(format!(
                "the request backlog is growing ({:.2} s behind after {seconds} s)",
                backlog.seconds()
            ));
        }
        let numbers = if missed.is_empty() {
            numbers
        } else {
            numbers.named(&measures(&reading))
        };
        Ok(Step {
            missed,
            is_certain: false,
            numbers,
        })
    }

    /// Builds the profile for a step. It gets more clients than configured if the rate needs them, unless the user
    /// fixed their number.
    fn at(&self, rate: f64, seconds: u64) -> Value {
        let clients = self.chosen_clients.unwrap_or_else(|| {
            let clients = rate * CLIENTS_SECONDS * self.longest_seconds.max(1.0);
            let clients = clients.ceil() as u64;
            clients.clamp(LEAST_CLIENTS, MOST_CLIENTS).max(self.clients)
        });
        let connections = self.chosen_connections.unwrap_or_else(|| {
            let connections = clients.div_ceil(CLIENTS_OF_CONNECTION);
            connections.max(self.connections)
        });
        let mut profile = self.profile.clone();
        if let Some(profile) = profile.as_object_mut() {
            // These keys belong to the run, not to a load.
            profile.remove("thresholds");
            profile.remove("grants");
            profile.insert("warmUp".to_owned(), json!(WARM_UP_SECONDS));
        }
        if let Some(spec) = profile
            .pointer_mut("/specs/0")
            .and_then(Value::as_object_mut)
        {
            spec.remove("total");
            // The phase must have exactly the name of its step, because thresholds are evaluated by phase name.
            spec.remove("name");
            spec.insert("rate".to_owned(), json!(rate));
            spec.insert("duration".to_owned(), json!(seconds));
            spec.insert("client".to_owned(), json!(clients));
            spec.insert("conns".to_owned(), json!(connections));
        }
        profile
    }
}

/// Splits a threshold such as `response p99 <= 1s` into `response`, `p99` and `1s`.
fn words(limit: &str) -> impl Iterator<Item = &str> {
    let words = limit.split(|c: char| c.is_whitespace() || "<>=".contains(c));
    words.filter(|word| !word.is_empty())
}

/// Returns the number of requests that a step needs so that no threshold is decided by noise.
fn least_requests(limits: &[String]) -> f64 {
    let needed = limits.iter().map(|limit| {
        let share = |word: &str| Some(word.strip_suffix('%')?.parse::<f64>().ok()? / 100.0);
        let beyond = |word: &str| Some(1.0 - word.strip_prefix('p')?.parse::<f64>().ok()? / 100.0);
        let percentile = words(limit).find_map(beyond).unwrap_or(0.01);
        let errors = words(limit).last().and_then(share).unwrap_or(1.0);
        let of_share = |least: f64, share: f64| least / share.clamp(0.000_1, 1.0);
        of_share(BEYOND_PERCENTILE, percentile).max(of_share(ERRORS, errors))
    });
    needed.fold(0.0, f64::max)
}

/// Returns the highest latency that any of the thresholds allows, in seconds.
pub(crate) fn longest_seconds(limits: &[String]) -> f64 {
    let times = limits.iter().filter_map(|limit| {
        let time = go_duration::parse(words(limit).last()?).ok()?;
        Some(time as f64 / 1e9)
    });
    times.fold(0.0, f64::max)
}

/// How far the server was behind at the end of a step.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backlog {
    /// The number of requests without a response at the scheduled time of the last request.
    pub(crate) unanswered: f64,
    /// The number of pending requests that were never sent because all clients were waiting.
    pub(crate) unsent: f64,
    /// The expected number of pending requests if the server keeps up.
    pub(crate) usual: f64,
    pub(crate) rate: f64,
    pub(crate) of_seconds: f64,
}

impl Backlog {
    /// `values` holds the values of [`BACKLOG_EXPRESSIONS`].
    fn new(measured: &[Option<f64>], rate: f64, of_seconds: f64) -> Self {
        let at = |index: usize| measured.get(index).copied().flatten().unwrap_or(0.0);
        Self {
            unanswered: at(0) + at(1),
            unsent: at(1),
            usual: at(2),
            rate,
            of_seconds,
        }
    }

    /// Returns the backlog as seconds of load.
    pub(crate) fn seconds(&self) -> f64 {
        self.unanswered / self.rate
    }

    /// Returns true if requests were not sent because all clients were waiting for responses.
    fn all_wait(&self) -> bool {
        self.unsent > self.pile(UNSENT_SHARE)
    }

    /// Returns true if the backlog is growing. A server that keeps up has no more requests in flight at the end than
    /// before.
    pub(crate) fn piles_up(&self) -> bool {
        self.all_wait() || self.unanswered - self.usual > self.pile(PILED_UP_SHARE)
    }

    /// Returns the number of requests above which a backlog is significant.
    fn pile(&self, share: f64) -> f64 {
        (share * self.rate * self.of_seconds).max(LEAST_PILE)
    }
}

#[cfg(test)]
mod tests;
