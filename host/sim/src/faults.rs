//! Fault injection. The faults can be changed while the simulator runs.
//!
//! [`Faults::from_str`] parses comma-separated terms. Each term may occur once.
//!
//! | term | meaning |
//! | --- | --- |
//! | `latency=5ms` | delays every response by this time |
//! | `jitter=2ms` | delays every response by a random time of up to 2 ms, in addition to `latency` |
//! | `capacity=2000` | serves at most 2,000 requests per second and queues the rest; with `capacity=2000:0.1` the service time varies by up to 10 % |
//! | `stall=1s@3s` | stalls all responses for 1 s, once, 3 s after the first request |
//! | `429=0.1:1s` | rejects this fraction of requests with 429 and `Retry-After: 1` (default 1 s) |
//! | `5xx=0.01` | fails this fraction of requests with 500, 503 or 504, in equal parts |
//! | `reset=0.001` | resets the TCP connection for this fraction of requests, half of the time in the middle of the body |
//! | `goaway=50` | sends a GOAWAY after this many requests on a connection, and finishes those in flight |
//! | `truncate=0.01` | truncates this fraction of bodies halfway (HTTP/2 RST_STREAM, HTTP/1.1 short body) |
//! | `seed=7` | sets the seed for all random choices |
//!
//! Durations are a number followed by `ns`, `us`, `ms`, `s` or `m`; fractions range from 0 to 1. With the same seed,
//! the i-th request gets the same fault in every run. Health checks are exempt from faults.

use std::{
    str::FromStr,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use kperf_formats::go_duration;
use kperf_splitmix::SplitMix64;
use parking_lot::RwLock;

/// The faults to inject, and how often they occur. By default there are none.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Faults {
    /// Delay of every response.
    pub latency: Duration,
    /// Maximum random delay that is added to `latency`.
    pub jitter: Duration,
    /// The server's maximum throughput; `None` means unlimited.
    pub capacity: Option<Capacity>,
    /// A single period in which all responses are delayed.
    pub stall: Option<Stall>,
    /// Fraction of requests that are rejected with 429.
    pub too_many_requests_share: f64,
    /// `Retry-After` of these 429 responses, rounded up to whole seconds.
    pub retry_after: Duration,
    /// Fraction of requests that fail with 500, 503 or 504.
    pub server_error_share: f64,
    /// Fraction of requests whose connection is reset.
    pub reset_share: f64,
    /// A GOAWAY is sent after this many requests on a connection; 0 = never.
    pub goaway_every: u64,
    /// Fraction of responses whose body is truncated halfway.
    pub truncate_share: f64,
    /// Seed for all random choices.
    pub seed: u64,
}

/// Limits throughput: the server handles one request at a time and queues the rest.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Capacity {
    pub per_second: f64,
    /// Maximum deviation of the service time from its mean, as a fraction of the mean.
    pub noise_share: f64,
}

/// A period in which no response is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    pub length: Duration,
    /// Start of the period, counted from the first request.
    pub after: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FaultsError {
    #[error(
        "unknown fault {0:?}; expected latency, jitter, capacity, stall, 429, 5xx, reset, goaway, truncate or seed"
    )]
    UnknownKey(String),
    #[error("the fault {0} is specified more than once")]
    Twice(String),
    #[error("invalid fault {key}={value}: expected the form {form}")]
    BadValue {
        key: String,
        value: String,
        form: &'static str,
    },
}

impl FromStr for Faults {
    type Err = FaultsError;

    fn from_str(text: &str) -> Result<Self, FaultsError> {
        let mut faults = Self::default();
        let mut seen = Vec::new();
        for term in text.split(',').map(str::trim).filter(|t| !t.is_empty()) {
            let (key, value) = term.split_once('=').unwrap_or((term, ""));
            if seen.contains(&key) {
                return Err(FaultsError::Twice(key.to_owned()));
            }
            seen.push(key);
            let bad = |form| FaultsError::BadValue {
                key: key.to_owned(),
                value: value.to_owned(),
                form,
            };
            match key {
                "latency" => faults.latency = duration(value).ok_or_else(|| bad("latency=5ms"))?,
                "jitter" => faults.jitter = duration(value).ok_or_else(|| bad("jitter=2ms"))?,
                "capacity" => {
                    let (rate, noise) = value.split_once(':').unwrap_or((value, "0"));
                    let rate = rate.parse().ok();
                    let rate = rate.filter(|rate: &f64| rate.is_finite() && *rate > 0.0);
                    let capacity = rate.zip(share(noise));
                    let form =
                        "capacity=2000:0.1 with requests per second and a fraction from 0 to 1";
                    let (per_second, noise_share) = capacity.ok_or_else(|| bad(form))?;
                    faults.capacity = Some(Capacity {
                        per_second,
                        noise_share,
                    });
                }
                "stall" => {
                    let stall = value.split_once('@').and_then(|(length, after)| {
                        Some(Stall {
                            length: duration(length)?,
                            after: duration(after)?,
                        })
                    });
                    faults.stall = Some(stall.ok_or_else(|| bad("stall=1s@3s"))?);
                }
                "429" => {
                    let (part, wait) = value.split_once(':').unwrap_or((value, "1s"));
                    let form = "429=0.1:1s with a fraction from 0 to 1";
                    faults.too_many_requests_share = share(part).ok_or_else(|| bad(form))?;
                    faults.retry_after = duration(wait).ok_or_else(|| bad(form))?;
                }
                "5xx" => {
                    faults.server_error_share =
                        share(value).ok_or_else(|| bad("5xx=0.01 with a fraction from 0 to 1"))?;
                }
                "reset" => {
                    faults.reset_share = share(value)
                        .ok_or_else(|| bad("reset=0.001 with a fraction from 0 to 1"))?;
                }
                "goaway" => {
                    faults.goaway_every = value
                        .parse()
                        .ok()
                        .filter(|n| *n > 0)
                        .ok_or_else(|| bad("goaway=50 with a request count of at least 1"))?;
                }
                "truncate" => {
                    faults.truncate_share = share(value)
                        .ok_or_else(|| bad("truncate=0.01 with a fraction from 0 to 1"))?;
                }
                "seed" => faults.seed = value.parse().map_err(|_| bad("seed=7"))?,
                other => return Err(FaultsError::UnknownKey(other.to_owned())),
            }
        }
        Ok(faults)
    }
}

fn share(text: &str) -> Option<f64> {
    text.parse()
        .ok()
        .filter(|share: &f64| (0.0..=1.0).contains(share))
}

fn duration(text: &str) -> Option<Duration> {
    let term = go_duration::single_term(text)
        .filter(|term| matches!(term.unit, "ns" | "us" | "ms" | "s" | "m"))?;
    Duration::try_from_secs_f64(term.seconds()?).ok()
}

/// Changes the faults of a running server. Clones control the same server.
#[derive(Clone, Debug)]
pub struct FaultControl(Arc<FaultState>);

impl FaultControl {
    pub(crate) fn new(state: Arc<FaultState>) -> Self {
        Self(state)
    }

    /// Replaces all faults. The start of a new stall counts from the next request.
    pub fn set(&self, faults: Faults) {
        self.0.set(faults);
    }

    /// Stalls all responses for `duration`, starting now.
    pub fn stall(&self, length: Duration) {
        let until = self.0.nanos(Instant::now() + length);
        self.0.stalled_until_ns.fetch_max(until, Ordering::SeqCst);
        self.0.active.store(true, Ordering::SeqCst);
    }
}

/// The current faults, shared by all threads.
#[derive(Debug)]
pub(crate) struct FaultState {
    epoch: Instant,
    /// False if no fault is configured. A request then reads only this flag.
    active: AtomicBool,
    faults: RwLock<Faults>,
    requests: AtomicU64,
    /// Start and end of the configured stall; set by the first request.
    window: RwLock<OnceLock<(Instant, Instant)>>,
    stalled_until_ns: AtomicU64,
    /// When a server with limited capacity will have served all queued requests.
    free_at_ns: AtomicU64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Verdict {
    pub(crate) delay: Duration,
    pub(crate) fault: Option<Fault>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    TooManyRequests { retry_after_secs: u64 },
    ServerError(u16),
    Reset { mid_body: bool },
    Truncate,
}

impl FaultState {
    pub(crate) fn new(faults: Faults) -> Self {
        let state = Self {
            epoch: Instant::now(),
            active: AtomicBool::new(false),
            faults: RwLock::default(),
            requests: AtomicU64::new(0),
            window: RwLock::default(),
            stalled_until_ns: AtomicU64::new(0),
            free_at_ns: AtomicU64::new(0),
        };
        state.set(faults);
        state
    }

    fn set(&self, faults: Faults) {
        *self.faults.write() = faults;
        *self.window.write() = OnceLock::new();
        let quiet = Faults {
            seed: faults.seed,
            retry_after: faults.retry_after,
            ..Faults::default()
        };
        self.active.store(faults != quiet, Ordering::SeqCst);
    }

    fn nanos(&self, at: Instant) -> u64 {
        u64::try_from(at.saturating_duration_since(self.epoch).as_nanos()).unwrap_or(u64::MAX)
    }

    /// Selects the faults of the next request; `None` if no faults are configured.
    pub(crate) fn next(&self) -> Option<Verdict> {
        if !self.active.load(Ordering::Relaxed) {
            return None;
        }
        let faults = *self.faults.read();
        if let Some(stall) = faults.stall {
            self.window.read().get_or_init(|| {
                let start = Instant::now() + stall.after;
                (start, start + stall.length)
            });
        }
        let index = self.requests.fetch_add(1, Ordering::Relaxed);
        let mut verdict = verdict(&faults, index);
        if let Some(capacity) = faults.capacity {
            verdict.delay += self.queue(capacity, faults.seed, index);
        }
        Some(verdict)
    }

    /// Queues a request behind all others, and returns the delay of its response.
    fn queue(&self, capacity: Capacity, seed: u64, index: u64) -> Duration {
        let noise = capacity.noise_share * (2.0 * unit(mix(!seed ^ mix(index))) - 1.0);
        let service_ns = (1e9 / capacity.per_second * (1.0 + noise)) as u64;
        let now_ns = self.nanos(Instant::now());
        let done = |free_at_ns: u64| free_at_ns.max(now_ns).saturating_add(service_ns);
        let order = Ordering::Relaxed;
        let before = self
            .free_at_ns
            .fetch_update(order, order, |free_at_ns| Some(done(free_at_ns)))
            .unwrap_or(now_ns);
        Duration::from_nanos(done(before) - now_ns)
    }

    /// End of the current stall; `None` if the server is not stalled.
    pub(crate) fn stalled_until(&self) -> Option<Instant> {
        if !self.active.load(Ordering::Relaxed) {
            return None;
        }
        let now = Instant::now();
        let by_control = self.stalled_until_ns.load(Ordering::SeqCst);
        if by_control > self.nanos(now) {
            return Some(self.epoch + Duration::from_nanos(by_control));
        }
        self.window
            .read()
            .get()
            .filter(|(start, end)| *start <= now && now < *end)
            .map(|(_, end)| *end)
    }

    /// Number of requests on a connection before a GOAWAY; 0 = never.
    pub(crate) fn goaway_every(&self) -> u64 {
        if self.active.load(Ordering::Relaxed) {
            self.faults.read().goaway_every
        } else {
            0
        }
    }
}

fn verdict(faults: &Faults, index: u64) -> Verdict {
    let mut state = mix(faults.seed ^ mix(index));
    let mut draw = || {
        state = mix(state);
        unit(state)
    };
    let delay = faults.latency + faults.jitter.mul_f64(draw());
    let fault = if draw() < faults.reset_share {
        Some(Fault::Reset {
            mid_body: draw() < 0.5,
        })
    } else if draw() < faults.too_many_requests_share {
        let wait = faults.retry_after;
        Some(Fault::TooManyRequests {
            retry_after_secs: wait.as_secs() + u64::from(wait.subsec_nanos() > 0),
        })
    } else if draw() < faults.server_error_share {
        Some(Fault::ServerError(match draw() {
            u if u < 1.0 / 3.0 => 500,
            u if u < 2.0 / 3.0 => 503,
            _ => 504,
        }))
    } else if draw() < faults.truncate_share {
        Some(Fault::Truncate)
    } else {
        None
    };
    Verdict { delay, fault }
}

/// Converts random bits to a number in [0, 1).
fn unit(random: u64) -> f64 {
    // An f64 has 53 significant bits, so all results are equally likely.
    #[allow(clippy::cast_precision_loss, reason = "53 bits are exact")]
    let unit = (random >> 11) as f64 / (1u64 << 53) as f64;
    unit
}

/// The final mixing step of SplitMix64: cheap, and all bits of the result depend on all bits of `n`.
pub(crate) fn mix(n: u64) -> u64 {
    SplitMix64::new(n).next_u64()
}

#[cfg(test)]
mod tests;
