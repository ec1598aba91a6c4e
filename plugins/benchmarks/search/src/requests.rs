//! A step that sends requests at one rate.

use causes::{
    MEASURED, Numbers, STREAM_WAIT,
    judge::{judge, measures},
};
use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;

use crate::{Config, Step};

/// Warm-up before each step, for connections and caches.
const WARM_UP_SECONDS: u64 = 1;
/// Minimum number of requests above a percentile: with fewer, it would be chance.
const BEYOND_PERCENTILE: f64 = 10.0;
/// Minimum number of errors that a limit on their share must allow, so that a single one never decides.
const ERRORS: f64 = 2.0;
/// Longest duration of a step, whatever its limits need.
const LONGEST_SECONDS: f64 = 60.0;
/// Minimum number of steps that fit into the user's time limit.
const LEAST_STEPS: f64 = 8.0;
/// A step lasts this many times as long as the limits allow an answer to take. In a shorter step, more requests are under way
/// at the end than halfway even if the server keeps up.
const LONGEST_TIMES: f64 = 2.0;
/// There are clients for the requests of this many seconds, so that the server does not have to wait for them. If limits
/// allow longer times, there are more clients.
const CLIENTS_SECONDS: f64 = 2.0;
const LEAST_CLIENTS: u64 = 10;
const MOST_CLIENTS: u64 = 5000;
/// Streams on one connection that API servers handle without making others wait.
const CLIENTS_OF_CONNECTION: u64 = 100;
/// Default limits.
const LIMITS: [&str; 2] = ["response p99 < 1s", "errors ratio < 0.1%"];

/// Expressions that [`Backlog::new`] needs.
const BACKLOG: [&str; 3] = ["unanswered", "dropped", "unanswered_halfway"];
/// A rate is too high if more than this share of a step's requests piles up: in a longer step, a limit would be missed.
const PILED_UP_SHARE: f64 = 0.004;
/// Fewer requests do not count as piled up.
const LEAST_PILE: f64 = 5.0;
/// If more than this share of the requests is not sent because all clients are waiting, the server has reached its
/// limit, too.
const UNSENT_SHARE: f64 = 0.002;

/// Sends requests at any rate.
pub(crate) struct Load {
    profile: Value,
    clients: u64,
    connections: u64,
    chosen_clients: Option<u64>,
    chosen_connections: Option<u64>,
    limits: Vec<String>,
    least_seconds: u64,
    /// Longest duration of a step, unless the user wants a longer one.
    most_seconds: f64,
    /// Number of requests that the limits need.
    least_requests: f64,
    /// The longest time that a limit allows.
    longest_seconds: f64,
    runners: u32,
}

impl Load {
    pub(crate) fn new(profile: &Value, config: &Config) -> Result<Self, Failure> {
        let specs = profile.get("specs").and_then(Value::as_array);
        let spec = match specs.map(Vec::as_slice) {
            Some([spec]) => spec,
            _ => {
                let message = "a search needs a profile with `specs` and exactly one of them";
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

    /// The rate in the profile; 0 if it has none.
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

    /// Description for a dry run.
    pub(crate) fn plan(&self) -> String {
        format!(
            "steps of at least {} s and {:.0} requests each, until one of these does not hold: {}",
            self.seconds(f64::INFINITY),
            self.least_requests,
            self.limits.join(", ")
        )
    }

    /// How long to send at a rate, in seconds.
    pub(crate) fn seconds(&self, rate: f64) -> u64 {
        let seconds = (self.least_requests / rate).max(self.longest_seconds * LONGEST_TIMES);
        let seconds = seconds.min(self.most_seconds).ceil() as u64;
        seconds.max(self.least_seconds)
    }

    /// Sends requests at one rate, and judges the result.
    pub(crate) fn step(&self, rate: f64, name: &str) -> Result<Step, Failure> {
        let seconds = self.seconds(rate);
        let profile = self.at(rate / f64::from(self.runners), seconds).to_string();
        let load = load::Phase::start(name, &profile, self.runners)?;
        // Begin only now: runners may take long to start, and the server is idle until then.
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
                "requests pile up, {:.2} s of them after {seconds} s",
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

    /// The profile at a rate. It gets more clients than it names if the rate needs them, unless the user chose their
    /// number.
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
            // The phase must have the name of its step alone, by which it is judged.
            spec.remove("name");
            spec.insert("rate".to_owned(), json!(rate));
            spec.insert("duration".to_owned(), json!(seconds));
            spec.insert("client".to_owned(), json!(clients));
            spec.insert("conns".to_owned(), json!(connections));
        }
        profile
    }
}

/// `response p99 <= 1s` as `response`, `p99`, `1s`.
fn words(limit: &str) -> impl Iterator<Item = &str> {
    let words = limit.split(|c: char| c.is_whitespace() || "<>=".contains(c));
    words.filter(|word| !word.is_empty())
}

/// Number of requests that a step needs so that chance decides no limit.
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

/// The longest time that a limit allows.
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
    /// Number of requests without an answer when the last one was due.
    pub(crate) unanswered: f64,
    /// Number of those that were not even sent, because all clients were waiting.
    pub(crate) unsent: f64,
    /// Number of requests without an answer if nothing piles up.
    pub(crate) usual: f64,
    pub(crate) rate: f64,
    pub(crate) of_seconds: f64,
}

impl Backlog {
    /// `measured` holds the values of [`BACKLOG`].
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

    /// The time in which the unanswered requests were due.
    pub(crate) fn seconds(&self) -> f64 {
        self.unanswered / self.rate
    }

    /// True if requests were not sent because all clients waited for answers.
    fn all_wait(&self) -> bool {
        self.unsent > self.pile(UNSENT_SHARE)
    }

    /// True if requests pile up: a server that keeps up has no more under way at the end than before.
    pub(crate) fn piles_up(&self) -> bool {
        self.all_wait() || self.unanswered - self.usual > self.pile(PILED_UP_SHARE)
    }

    /// A backlog above this number of requests is no accident.
    fn pile(&self, share: f64) -> f64 {
        (share * self.rate * self.of_seconds).max(LEAST_PILE)
    }
}

#[cfg(test)]
mod tests;
