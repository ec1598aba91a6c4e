//! Fault injection. The faults can be changed while the simulator runs.
//!
//! [`Faults::from_str`] parses comma-separated terms. Each term except `respond` may occur once.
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
//! | `respond=409:update:widgets:2` | responds with 409 to the first two updates of widgets; without the count, to all of them |
//! | `seed=7` | sets the seed for all random choices |
//!
//! Durations are a number followed by `ns`, `us`, `ms`, `s` or `m`; fractions range from 0 to 1 (or 0% to 100%). With the same seed,
//! the i-th request gets the same fault in every run. Health checks are exempt from faults.

mod scripted_response;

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
use parking_lot::{Mutex, RwLock};

pub(crate) use self::scripted_response::ScriptedRequest;
pub use self::scripted_response::ScriptedResponse;
use crate::status_errors::Status;

/// The faults to inject, and how often they occur. By default there are none.
#[derive(Clone, Debug, Default, PartialEq)]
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
    pub too_many_requests_ratio: f64,
    /// `Retry-After` of these 429 responses, rounded up to whole seconds.
    pub retry_after: Duration,
    /// Fraction of requests that fail with 500, 503 or 504.
    pub server_error_ratio: f64,
    /// Fraction of requests whose connection is reset.
    pub reset_ratio: f64,
    /// A GOAWAY is sent after this many requests on a connection; 0 = never.
    pub goaway_every: u64,
    /// Fraction of responses whose body is truncated halfway.
    pub truncate_ratio: f64,
    /// A request gets the first response that matches and is not used up.
    pub scripted_responses: Vec<ScriptedResponse>,
    /// Seed for all random choices.
    pub seed: u64,
}

/// Limits throughput: the server handles one request at a time and queues the rest.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Capacity {
    pub per_second: f64,
    /// Maximum deviation of the service time from its mean, as a fraction of the mean.
    pub noise_ratio: f64,
}

/// A period in which no response is sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stall {
    pub duration: Duration,
    /// Start of the period, counted from the first request.
    pub after: Duration,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FaultsError {
    #[error(
        "unknown fault {0:?}; expected latency, jitter, capacity, stall, 429, 5xx, reset, goaway, truncate, respond or seed"
    )]
    UnknownKey(String),
    #[error("the fault `{0}` is specified more than once")]
    Duplicate(String),
    #[error("invalid fault {key}={value}: expected the form {form}")]
    InvalidValue {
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
            if key != "respond" && seen.contains(&key) {
                return Err(FaultsError::Duplicate(key.to_owned()));
            }
            seen.push(key);
            let invalid = |form| FaultsError::InvalidValue {
                key: key.to_owned(),
                value: value.to_owned(),
                form,
            };
            match key {
                "latency" => {
                    faults.latency = parse_duration(value).ok_or_else(|| invalid("latency=5ms"))?
                }
                "jitter" => {
                    faults.jitter = parse_duration(value).ok_or_else(|| invalid("jitter=2ms"))?
                }
                "capacity" => {
                    let (rate, noise) = value.split_once(':').unwrap_or((value, "0"));
                    let rate = rate.parse().ok();
                    let rate = rate.filter(|rate: &f64| rate.is_finite() && *rate > 0.0);
                    let capacity = rate.zip(parse_ratio(noise));
                    let form = "capacity=2000:0.1 (requests per second, then the variation of the service time from 0 to 1)";
                    let (per_second, noise_ratio) = capacity.ok_or_else(|| invalid(form))?;
                    faults.capacity = Some(Capacity {
                        per_second,
                        noise_ratio,
                    });
                }
                "stall" => {
                    let stall = value.split_once('@').and_then(|(duration, after)| {
                        Some(Stall {
                            duration: parse_duration(duration)?,
                            after: parse_duration(after)?,
                        })
                    });
                    faults.stall = Some(stall.ok_or_else(|| invalid("stall=1s@3s"))?);
                }
                "429" => {
                    let (ratio, retry_after) = value.split_once(':').unwrap_or((value, "1s"));
                    let form =
                        "429=0.1:1s (fraction of requests from 0 to 1, then the Retry-After delay)";
                    faults.too_many_requests_ratio =
                        parse_ratio(ratio).ok_or_else(|| invalid(form))?;
                    faults.retry_after =
                        parse_duration(retry_after).ok_or_else(|| invalid(form))?;
                }
                "5xx" => {
                    faults.server_error_ratio = parse_ratio(value)
                        .ok_or_else(|| invalid("5xx=0.01 with a fraction from 0 to 1"))?;
                }
                "reset" => {
                    faults.reset_ratio = parse_ratio(value)
                        .ok_or_else(|| invalid("reset=0.001 with a fraction from 0 to 1"))?;
                }
                "goaway" => {
                    faults.goaway_every =
                        value.parse().ok().filter(|n| *n > 0).ok_or_else(|| {
                            invalid("goaway=50 (requests per connection, at least 1)")
                        })?;
                }
                "truncate" => {
                    faults.truncate_ratio = parse_ratio(value)
                        .ok_or_else(|| invalid("truncate=0.01 with a fraction from 0 to 1"))?;
                }
                "respond" => {
                    let response = ScriptedResponse::parse(value);
                    let response = response.ok_or_else(|| invalid(scripted_response::FORM))?;
                    faults.scripted_responses.push(response);
                }
                "seed" => faults.seed = value.parse().map_err(|_| invalid("seed=7"))?,
                other => return Err(FaultsError::UnknownKey(other.to_owned())),
            }
        }
        Ok(faults)
    }
}

fn parse_ratio(text: &str) -> Option<f64> {
    let ratio = match text.strip_suffix('%') {
        Some(percent) => percent.parse().map(|percent: f64| percent / 100.0),
        None => text.parse(),
    };
    ratio.ok().filter(|ratio: &f64| (0.0..=1.0).contains(ratio))
}

fn parse_duration(text: &str) -> Option<Duration> {
    let ns = go_duration::parse(text).ok()?;
    u64::try_from(ns).ok().map(Duration::from_nanos)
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

    /// Runs `work`, during which no request gets or uses up a scripted response.
    pub fn without_scripted_responses<T>(&self, work: impl FnOnce() -> T) -> T {
        let suspended = std::mem::take(&mut *self.0.script.lock());
        let output = work();
        *self.0.script.lock() = suspended;
        output
    }

    /// Stalls all responses for `duration`, starting now.
    pub fn stall(&self, duration: Duration) {
        let until = self.0.nanos_since_epoch(Instant::now() + duration);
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
    /// The scripted responses, with their remaining counts.
    script: Mutex<Vec<ScriptedResponse>>,
    requests: AtomicU64,
    /// Start and end of the configured stall; set by the first request.
    stall_window: RwLock<OnceLock<(Instant, Instant)>>,
    /// End of a stall from [`FaultControl::stall`], in nanoseconds since `epoch`.
    stalled_until_ns: AtomicU64,
    /// When a server with limited capacity will have served all queued requests.
    free_at_ns: AtomicU64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct InjectedFaults {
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
            script: Mutex::default(),
            requests: AtomicU64::new(0),
            stall_window: RwLock::default(),
            stalled_until_ns: AtomicU64::new(0),
            free_at_ns: AtomicU64::new(0),
        };
        state.set(faults);
        state
    }

    fn set(&self, faults: Faults) {
        self.faults.write().clone_from(&faults);
        *self.stall_window.write() = OnceLock::new();
        // `seed` and `retry_after` alone inject nothing.
        let no_faults = Faults {
            seed: faults.seed,
            retry_after: faults.retry_after,
            ..Faults::default()
        };
        self.active.store(faults != no_faults, Ordering::SeqCst);
        *self.script.lock() = faults.scripted_responses;
    }

    /// Returns the scripted response to a request, if there is one.
    pub(crate) fn scripted_response(&self, request: &ScriptedRequest<'_>) -> Option<Status> {
        if !self.active.load(Ordering::Relaxed) {
            return None;
        }
        let mut script = self.script.lock();
        script.iter_mut().find_map(|entry| entry.take(request))
    }

    fn nanos_since_epoch(&self, instant: Instant) -> u64 {
        u64::try_from(instant.saturating_duration_since(self.epoch).as_nanos()).unwrap_or(u64::MAX)
    }

    /// Selects the faults of the next request; `None` if no faults are configured.
    pub(crate) fn next(&self) -> Option<InjectedFaults> {
        if !self.active.load(Ordering::Relaxed) {
            return None;
        }
        let faults = self.faults.read();
        if let Some(stall) = faults.stall {
            self.stall_window.read().get_or_init(|| {
                let start = Instant::now() + stall.after;
                (start, start + stall.duration)
            });
        }
        let index = self.requests.fetch_add(1, Ordering::Relaxed);
        let mut injected = select_faults(&faults, index);
        if let Some(capacity) = faults.capacity {
            injected.delay += self.queue(capacity, faults.seed, index);
        }
        Some(injected)
    }

    /// Queues a request behind all others, and returns the delay of its response.
    fn queue(&self, capacity: Capacity, seed: u64, index: u64) -> Duration {
        // The inverted seed gives other random numbers than those of `select_faults`.
        let random = to_unit_interval(mix(!seed ^ mix(index)));
        // Uniform between `-noise_ratio` and `noise_ratio`.
        let noise = capacity.noise_ratio * (2.0 * random - 1.0);
        let service_ns = (1e9 / capacity.per_second * (1.0 + noise)) as u64;
        let now_ns = self.nanos_since_epoch(Instant::now());
        let finish_ns = |free_at_ns: u64| free_at_ns.max(now_ns).saturating_add(service_ns);
        let order = Ordering::Relaxed;
        let previous_free_at_ns = self
            .free_at_ns
            .try_update(order, order, |free_at_ns| Some(finish_ns(free_at_ns)))
            .unwrap_or(now_ns);
        Duration::from_nanos(finish_ns(previous_free_at_ns) - now_ns)
    }

    /// End of the current stall; `None` if the server is not stalled.
    pub(crate) fn stalled_until(&self) -> Option<Instant> {
        if !self.active.load(Ordering::Relaxed) {
            return None;
        }
        let now = Instant::now();
        let manual_stall_end_ns = self.stalled_until_ns.load(Ordering::SeqCst);
        if manual_stall_end_ns > self.nanos_since_epoch(now) {
            return Some(self.epoch + Duration::from_nanos(manual_stall_end_ns));
        }
        self.stall_window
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

/// Selects the faults of the request with this index. The result depends only on `faults` and the index.
fn select_faults(faults: &Faults, index: u64) -> InjectedFaults {
    let mut state = mix(faults.seed ^ mix(index));
    let mut next_random = || {
        state = mix(state);
        to_unit_interval(state)
    };
    let delay = faults.latency + faults.jitter.mul_f64(next_random());
    let fault = if next_random() < faults.reset_ratio {
        Some(Fault::Reset {
            mid_body: next_random() < 0.5,
        })
    } else if next_random() < faults.too_many_requests_ratio {
        let wait = faults.retry_after;
        Some(Fault::TooManyRequests {
            retry_after_secs: wait.as_secs() + u64::from(wait.subsec_nanos() > 0),
        })
    } else if next_random() < faults.server_error_ratio {
        Some(Fault::ServerError(match next_random() {
            u if u < 1.0 / 3.0 => 500,
            u if u < 2.0 / 3.0 => 503,
            _ => 504,
        }))
    } else if next_random() < faults.truncate_ratio {
        Some(Fault::Truncate)
    } else {
        None
    };
    InjectedFaults { delay, fault }
}

/// Converts random bits to a number in [0, 1).
fn to_unit_interval(random: u64) -> f64 {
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
