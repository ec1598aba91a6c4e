//! Identifies the bottleneck of an API server from its own metrics and from client-side metrics.

pub mod judge;

use std::{fmt::Write as _, mem::discriminant};

use kperf_sdk::benchmark::servers::Measure;

/// A load generator thread is saturated if it uses or waits for this fraction of a core.
const BUSY_THREAD: f64 = 0.9;
/// A send lag of at least this many seconds indicates that the load generator is saturated.
const LATE_SECONDS: f64 = 0.01;
/// A client-side delay below this fraction of the latency does not explain a failed threshold.
const LATE_SHARE: f64 = 0.1;
/// With fewer requests, the p99 send lag is a single sample, which may be an outlier.
const TELLING_REQUESTS: f64 = 100.0;
/// Shorter waits for an HTTP/2 stream are ignored, in seconds.
const MIN_STREAM_WAIT: f64 = 0.001;
/// A server is saturated if it uses or waits for this fraction of all cores.
const BUSY_SERVER: f64 = 0.85;
/// A p99 scheduling latency of at least this many seconds indicates too few cores. On an idle server it is a thousandth
/// of this.
const LONG_CORE_WAIT: f64 = 0.01;
/// A CPU limit is the bottleneck if the server is throttled in this fraction of the periods.
const THROTTLED_SHARE: f64 = 0.1;
/// APF queues, webhooks or etcd are the bottleneck if they account for this fraction of the latency.
const MOST_OF_THE_TIME: f64 = 0.5;
/// The servers' histograms cannot resolve shorter durations, in seconds.
const LEAST_SECONDS: f64 = 0.005;
/// The largest ratio between adjacent bucket bounds in the servers' webhook histograms. Within this factor of the p99,
/// the mean is the more accurate figure.
const WEBHOOK_BUCKETS: f64 = 5.0;
/// A lower ratio of rejected requests is treated as noise.
const REJECTED_SHARE: f64 = 0.001;
/// If the baseline already had rejections, their ratio must grow by this factor to count as the cause.
const GROWN: f64 = 2.0;

/// The metric expressions that are evaluated for each step, in the order that [`Metrics::new`] expects.
pub const MEASURED: [&str; 17] = [
    "response p99",
    "shard_cpu",
    "shard_without_core",
    "send_lag_p99",
    "server_cores",
    "server_cores_used",
    "server_without_core",
    "server_core_wait{quantile=\"0.99\"}",
    "server_throttled",
    "server_rejected_sum",
    "server_time_in_queues_p99",
    "server_time_in_etcd_p99",
    "server_etcd_cores_used",
    "server_etcd_without_core",
    "server_time_in_webhooks_p99",
    "server_memory_short",
    "server_restarted",
];

/// The metric expression for [`Metrics::with_stream_wait`].
pub const STREAM_WAIT: &str = "stream_wait_p99";

/// The client-side and server-side metrics of a step. `None` means not measured.
#[derive(Clone, Debug, Default)]
pub struct Numbers {
    requests: f64,
    /// The p99 latency to explain: the response latency or the pod startup latency.
    time_p99: Option<f64>,
    thread_cpu: Option<f64>,
    /// The delay between the scheduled and the actual send time, in seconds.
    lag: Option<f64>,
    cores: Option<f64>,
    cores_used: Option<f64>,
    /// The average number of server threads that were runnable but waiting for a core. Known only if the server runs on
    /// this machine.
    without_core: Option<f64>,
    core_wait_p99: Option<f64>,
    throttled: Option<f64>,
    rejected: Option<f64>,
    queue_p99: Option<f64>,
    etcd_p99: Option<f64>,
    etcd_cores_used: Option<f64>,
    etcd_without_core: Option<f64>,
    webhooks_p99: Option<f64>,
    /// The number of API servers that were slowed down by their memory limit.
    short_of_memory: Option<f64>,
    restarted: Option<f64>,
    /// The APF priority level with the most rejections or the longest queue wait.
    priority_level: Option<String>,
    /// The webhook that took the most time.
    webhook: Option<Webhook>,
    /// The client count that the user fixed, if all those clients were waiting for responses.
    busy_clients: Option<u64>,
    stream_wait_p99: Option<f64>,
    /// The reason why the server metrics could not be scraped.
    unread: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Webhook {
    /// The name of the webhook, or the name of the CRD for a conversion webhook.
    pub name: String,
    converts: bool,
    /// The mean latency of a call, in seconds.
    mean: Option<f64>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Cause {
    /// The load generator was saturated, so the server's capacity is unknown. True if the server runs on the same
    /// machine.
    Client(bool),
    /// The API server's CPU was saturated. Contains the cores used and the total cores.
    ServerCpu(f64, f64),
    /// The API server competed with other processes for CPU. Contains the cores that it used and the total cores.
    SharedCores(f64, f64),
    /// The API server's CPU limit. Contains the fraction of periods in which the server was throttled.
    Throttled(f64),
    /// Too few cores, inferred only from the scheduling latency. Contains that latency in seconds.
    CoreWait(f64),
    /// All clients were busy. Contains the client count that the user fixed.
    Clients(u64),
    /// The load generator's connections: requests waited for an HTTP/2 stream, for this many seconds at p99.
    Streams(f64),
    /// An API server restarted.
    Restart,
    /// An API server reached its memory limit and spent its time on garbage collection.
    Memory,
    /// Webhooks. Contains their p99 latency in seconds, the slowest webhook, and the priority level in which other
    /// requests waited for the seats that its requests held.
    Webhooks(f64, Option<Webhook>, Option<String>),
    /// API Priority and Fairness (APF). Contains the ratio of rejected requests, the p99 queue wait in seconds, and the
    /// priority level if it is known.
    Fairness(f64, f64, Option<String>),
    /// etcd. Contains its p99 latency in seconds, and whether it spent more time waiting for a core than running.
    Etcd(f64, bool),
    /// None of the other causes. Describes the metrics that were missing, if any.
    Unknown(Option<String>),
}

impl Numbers {
    /// Creates the metrics from the values of [`METRIC_EXPRESSIONS`] and the number of requests.
    pub fn new(measured: &[Option<f64>], requests: f64) -> Self {
        let at = |index: usize| measured.get(index).copied().flatten();
        Self {
            requests,
            time_p99: at(0),
            thread_cpu: at(1).map(|used| used + at(2).unwrap_or(0.0)),
            lag: at(3).filter(|_| requests >= TELLING_REQUESTS),
            cores: at(4),
            cores_used: at(5),
            without_core: at(6),
            core_wait_p99: at(7),
            throttled: at(8),
            rejected: at(9),
            queue_p99: at(10),
            etcd_p99: at(11),
            etcd_cores_used: at(12),
            etcd_without_core: at(13),
            webhooks_p99: at(14),
            short_of_memory: at(15),
            restarted: at(16),
            priority_level: None,
            webhook: None,
            busy_clients: None,
            stream_wait_p99: None,
            unread: None,
        }
    }

    /// Sets the reason why the server metrics are missing, if they are.
    pub fn unread(mut self, why: Option<String>) -> Self {
        self.unread = why;
        self
    }

    /// Sets the priority level and the webhook to blame, from the labels of the server metrics.
    pub fn named(mut self, measures: &[Measure]) -> Self {
        let largest = |name: &str| {
            let rows = measures.iter().filter(|one| one.name == name);
            rows.max_by(|one, other| one.value.total_cmp(&other.value))
        };
        let label = |row: &Measure, label: &str| {
            let mut labels = row.labels.iter().filter(|one| !one.value.is_empty());
            Some(labels.find(|one| one.key == label)?.value.clone())
        };
        let level = |name: &str| label(largest(name)?, "priority_level");
        let (rejecting, waiting) = (level("server_rejected"), level("server_queue_wait"));
        self.priority_level = match self.rejected_share() > REJECTED_SHARE {
            true => rejecting.or(waiting),
            false => waiting.or(rejecting),
        };
        let times = measures
            .iter()
            .filter(|one| one.name == "server_webhook_time");
        let webhooks = times.filter_map(|time| {
            let mut calls = measures.iter().filter(|one| {
                one.name == "server_webhook_calls"
                    && label(one, "webhook") == label(time, "webhook")
                    && label(one, "type") == label(time, "type")
            });
            let mean = calls.next().map(|calls| time.value / calls.value);
            let webhook = Webhook {
                name: label(time, "webhook")?,
                converts: label(time, "type").as_deref() == Some("conversion"),
                mean: mean.filter(|mean| mean.is_finite() && *mean > 0.0),
            };
            Some((time.value, webhook))
        });
        // Many fast calls may add up to more time than the few slow calls that delay requests.
        let wait = self.webhooks_p99.unwrap_or(0.0);
        let is_slow = |one: &Webhook| one.mean.is_some_and(|mean| wait <= mean * WEBHOOK_BUCKETS);
        let slowest = webhooks.max_by(|(one_time, one), (other_time, other)| {
            let by_time = one_time.total_cmp(other_time);
            is_slow(one).cmp(&is_slow(other)).then(by_time)
        });
        self.webhook = slowest.map(|(_, webhook)| webhook);
        self
    }

    /// Sets the number of requests that the servers handled for all clients, because rejections are counted across all
    /// clients.
    #[must_use]
    pub fn among(mut self, requests: f64) -> Self {
        self.requests = self.requests.max(requests);
        self
    }

    /// Sets the client count that the user fixed, if all those clients were waiting for responses.
    pub fn busy_clients(mut self, clients: Option<u64>) -> Self {
        self.busy_clients = clients;
        self
    }

    /// Sets the value of [`STREAM_WAIT`].
    pub fn stream_wait(mut self, seconds: Option<f64>) -> Self {
        self.stream_wait_p99 = seconds;
        self
    }

    /// Sets the send lag, for steps in which no load measured it.
    pub fn late(mut self, seconds: Option<f64>) -> Self {
        self.lag = seconds;
        self
    }

    /// Overrides the latency to explain, for steps in which it is not the response latency.
    pub fn slow(mut self, seconds: Option<f64>) -> Self {
        self.time_p99 = seconds.or(self.time_p99);
        self
    }

    /// Returns true if there is any latency sample.
    pub fn has_times(&self) -> bool {
        self.time_p99.is_some()
    }

    fn rejected_share(&self) -> f64 {
        self.rejected.unwrap_or(0.0) / self.requests.max(1.0)
    }

    /// Returns the most likely bottleneck. `baseline` is the step with the highest passing rate, or the period before
    /// an incident.
    ///
    /// Causes closer to the client are checked first, because they mask those behind them. CPU starvation delays
    /// everything else, so CPU is checked before APF queues and etcd. Memory is checked before CPU, because garbage
    /// collection uses up the cores. Webhooks are checked before queues, because requests hold their APF seats during
    /// webhook calls.
    pub fn cause(&self, held: &Self) -> Cause {
        let is_most = |seconds: Option<f64>| {
            seconds.zip(self.time_p99).is_some_and(|(part, whole)| {
                part > LEAST_SECONDS && part >= whole * MOST_OF_THE_TIME
            })
        };
        let is_any = |count: Option<f64>| count.is_some_and(|count| count > 0.0);
        if is_any(self.restarted) {
            return Cause::Restart;
        }
        let is_busy = self.thread_cpu.is_some_and(|share| share >= BUSY_THREAD);
        let whole = self.time_p99.unwrap_or(0.0);
        let is_late = |lag: f64| lag >= LATE_SECONDS && lag >= whole * LATE_SHARE;
        if is_busy || self.lag.is_some_and(is_late) {
            return Cause::Client(self.without_core.is_some());
        }
        if is_any(self.short_of_memory) {
            return Cause::Memory;
        }
        if let Some(cause) = self.processors() {
            return cause;
        }
        // Clients that wait for a stream are busy too, and more clients would not help.
        let explains = |wait: &f64| {
            *wait >= MIN_STREAM_WAIT && (*wait >= whole * LATE_SHARE || self.busy_clients.is_some())
        };
        if let Some(wait) = self.stream_wait_p99.filter(explains) {
            return Cause::Streams(wait);
        }
        if let Some(clients) = self.busy_clients {
            return Cause::Clients(clients);
        }
        if let Some(seconds) = self.webhooks_p99.filter(|_| is_most(self.webhooks_p99)) {
            let level = self.priority_level.clone();
            let level = level.filter(|_| is_most(self.queue_p99));
            return Cause::Webhooks(seconds, self.webhook.clone(), level);
        }
        let rejected = self.rejected_share();
        let has_grown = rejected > REJECTED_SHARE && rejected > held.rejected_share() * GROWN;
        if has_grown || is_most(self.queue_p99) {
            let level = self.priority_level.clone();
            return Cause::Fairness(rejected, self.queue_p99.unwrap_or(0.0), level);
        }
        match self.etcd_p99 {
            Some(seconds) if is_most(self.etcd_p99) => {
                let waits = self.etcd_without_core.zip(self.etcd_cores_used);
                Cause::Etcd(seconds, waits.is_some_and(|(without, with)| without > with))
            }
            _ => Cause::Unknown(self.unseen()),
        }
    }

    fn processors(&self) -> Option<Cause> {
        if let Some((used, all)) = self.cores_used.zip(self.cores)
            && used >= all * BUSY_SERVER
        {
            return Some(Cause::ServerCpu(used, all));
        }
        if let Some(share) = self.throttled.filter(|share| *share >= THROTTLED_SHARE) {
            return Some(Cause::Throttled(share));
        }
        if let Some((used, all)) = self.cores_used.zip(self.cores)
            && used + self.without_core.unwrap_or(0.0) >= all * BUSY_SERVER
        {
            return Some(Cause::SharedCores(used, all));
        }
        let wait = self.core_wait_p99.filter(|wait| *wait >= LONG_CORE_WAIT);
        wait.map(Cause::CoreWait)
    }

    /// Describes the missing server metrics that could have identified the cause.
    fn unseen(&self) -> Option<String> {
        if self.cores_used.is_none() {
            let why = self.unread.as_deref();
            let why = why.unwrap_or("`/metrics` has no `process_cpu_seconds_total`");
            return Some(format!("server metrics are unavailable: {why}"));
        }
        let core_wait = self.core_wait_p99.or(self.without_core);
        let unseen: Vec<String> = [
            (
                core_wait,
                "CPU scheduling latency",
                "go_sched_latencies_seconds",
            ),
            (
                self.queue_p99,
                "APF queue wait",
                "apiserver_flowcontrol_request_wait_duration_seconds",
            ),
            (
                self.etcd_p99,
                "etcd latency",
                "etcd_request_duration_seconds",
            ),
        ]
        .into_iter()
        .filter(|(seconds, ..)| seconds.is_none())
        .map(|(_, what, source)| format!("{what} (`/metrics` has no `{source}`)"))
        .collect();
        (!unseen.is_empty()).then(|| format!("the server does not report {}", unseen.join(" or ")))
    }
}

/// Returns the index of the attempt that best explains why a rate failed: the last attempt with the most frequent
/// cause. Any single attempt may be an outlier, for example because of send lag.
pub fn most_telling(tries: &[&Numbers], held: &Numbers) -> Option<usize> {
    let causes = tries.iter().map(|one| discriminant(&one.cause(held)));
    let causes: Vec<_> = causes.collect();
    let times = |cause| causes.iter().filter(|other| **other == cause).count();
    let counted = causes.iter().map(|cause| times(*cause)).enumerate();
    counted.max_by_key(|(_, times)| *times).map(|(at, _)| at)
}

impl Cause {
    /// Describes the cause as a phrase that can follow a colon.
    pub fn sentence(&self) -> String {
        match self {
            Self::Client(false) => {
                "the load generator is saturated: distribute the load with --local or --runner-image"
                    .to_owned()
            }
            Self::Client(true) => {
                "the load generator is saturated and shares its CPU cores with the server: run the search from another machine"
                    .to_owned()
            }
            Self::ServerCpu(used, all) => {
                format!("API server CPU ({used:.1} of {all:.0} cores used)")
            }
            Self::SharedCores(used, all) => format!(
                "API server CPU contention (it used {used:.1} of {all:.0} cores and waited for cores that other processes used)"
            ),
            Self::Throttled(share) => format!(
                "the API server's CPU limit (throttled in {:.0}% of periods)",
                share.min(1.0) * 100.0
            ),
            Self::CoreWait(seconds) => format!(
                "API server CPU (p99 scheduling latency {seconds:.2} s)"
            ),
            Self::Clients(clients) => format!(
                "the number of clients (all {clients} were waiting for responses): raise --client, or omit it"
            ),
            Self::Streams(seconds) => format!(
                "requests waited for an HTTP/2 stream (p99 {}): raise --conns",
                kperf_text::seconds(*seconds)
            ),
            Self::Restart => "the API server restarted: check its log, or the log of its machine, for an out-of-memory kill"
                .to_owned(),
            Self::Memory => "the API server's memory limit (GOMEMLIMIT), which made it spend its time on garbage collection"
                .to_owned(),
            Self::Webhooks(seconds, webhook, level) => {
                let mut text = match webhook {
                    Some(one) if one.converts => format!("the conversion webhook of `{}`", one.name),
                    Some(one) => format!("the admission webhook `{}`", one.name),
                    None => "an admission webhook".to_owned(),
                };
                let mean = webhook.as_ref().and_then(|one| one.mean);
                match mean.filter(|mean| *seconds <= mean * WEBHOOK_BUCKETS) {
                    Some(mean) => write!(
                        text,
                        " (mean latency {})",
                        kperf_text::seconds(mean)
                    ),
                    None => write!(text, " (p99 latency {seconds:.2} s)"),
                }
                .ok();
                if let Some(level) = level {
                    write!(
                        text,
                        ", whose requests held APF seats that other requests in priority level `{level}` were waiting for"
                    )
                    .ok();
                }
                text
            }
            Self::Fairness(rejected, seconds, level) => {
                let mut text = "API Priority and Fairness".to_owned();
                if let Some(level) = level {
                    write!(text, ", priority level `{level}` saturated").ok();
                }
                if *rejected > REJECTED_SHARE {
                    // Writing to a String cannot fail.
                    write!(
                        text,
                        ", {:.1}% of requests rejected",
                        rejected * 100.0
                    )
                    .ok();
                }
                if *seconds > 0.0 {
                    write!(text, ", p99 queue wait {seconds:.2} s").ok();
                }
                text
            }
            Self::Etcd(seconds, lacks_core) => {
                let waits = if *lacks_core {
                    ", which spent more time waiting for CPU than running"
                } else {
                    ""
                };
                format!("etcd (p99 latency {seconds:.2} s){waits}")
            }
            Self::Unknown(None) => {
                "unknown: the server metrics show no saturation of CPU, memory, APF queues, webhooks or etcd"
                    .to_owned()
            }
            Self::Unknown(Some(unseen)) => format!("unknown, because {unseen}"),
        }
    }
}

#[cfg(test)]
mod tests;
