//! Finds out what slowed an API server down, from its own numbers and those of its clients.

pub mod judge;

use std::{fmt::Write as _, mem::discriminant};

use kperf_sdk::benchmark::servers::Measure;

/// A client thread has no time left if it uses or waits for this share of a core.
const BUSY_THREAD: f64 = 0.9;
/// Requests that leave at least this much too late, in seconds, show that this machine is too busy.
const LATE_SECONDS: f64 = 0.01;
/// Lateness below this share of the response time does not explain a missed limit.
const LATE_SHARE: f64 = 0.1;
/// With fewer requests, the highest percentile is a single request, which may be late by accident.
const TELLING_REQUESTS: f64 = 100.0;
/// Shorter waits for an HTTP/2 stream explain nothing, in seconds.
const MIN_STREAM_WAIT: f64 = 0.001;
/// A server is busy if it uses or waits for this share of all cores.
const BUSY_SERVER: f64 = 0.85;
/// If there are too few cores, one in a hundred pieces of work waits at least this long for one, in seconds. On a calm
/// server it is a thousandth of that.
const LONG_CORE_WAIT: f64 = 0.01;
/// A CPU limit slows the server down if it is used up in this share of its periods.
const THROTTLED_SHARE: f64 = 0.1;
/// Queues, webhooks or etcd are the cause if they take this share of the response time.
const MOST_OF_THE_TIME: f64 = 0.5;
/// The servers' histograms cannot tell shorter times apart, in seconds.
const LEAST_SECONDS: f64 = 0.005;
/// Bounds in the servers' histograms of webhooks are up to so many times the ones before: within that, the average is more
/// exact.
const WEBHOOK_BUCKETS: f64 = 5.0;
/// A smaller share of rejected requests may be an accident.
const REJECTED_SHARE: f64 = 0.001;
/// If a lower rate held in spite of rejections, they must have grown by this factor to be the cause at a higher rate.
const GROWN: f64 = 2.0;

/// Expressions that are evaluated for each step, in the order of [`Numbers::new`].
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

/// The expression for [`Numbers::stream_wait`].
pub const STREAM_WAIT: &str = "stream_wait_p99";

/// Measurements of a step; `None` = not measured.
#[derive(Clone, Debug, Default)]
pub struct Numbers {
    requests: f64,
    /// The time that was too long: of an answer, or of the start of a pod.
    time_p99: Option<f64>,
    thread_cpu: Option<f64>,
    /// How much too late requests were sent, in seconds.
    lag: Option<f64>,
    cores: Option<f64>,
    cores_used: Option<f64>,
    /// Average number of the server's threads that were ready but had no core. Known only if the server runs on this
    /// machine.
    without_core: Option<f64>,
    core_wait_p99: Option<f64>,
    throttled: Option<f64>,
    rejected: Option<f64>,
    queue_p99: Option<f64>,
    etcd_p99: Option<f64>,
    etcd_cores_used: Option<f64>,
    etcd_without_core: Option<f64>,
    webhooks_p99: Option<f64>,
    /// Number of API servers that were slowed down by a limit on their memory.
    short_of_memory: Option<f64>,
    restarted: Option<f64>,
    /// The priority level that rejected most requests, or let them wait longest.
    priority_level: Option<String>,
    /// The webhook that took most of the time.
    webhook: Option<Webhook>,
    /// The number of clients that the user chose, if all of them waited for answers.
    busy_clients: Option<u64>,
    stream_wait_p99: Option<f64>,
    /// Why the server's own numbers are missing.
    unread: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Webhook {
    /// Of one that converts custom resources, their definition.
    pub name: String,
    converts: bool,
    /// Average time of a call, in seconds.
    mean: Option<f64>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Cause {
    /// This machine, so that the search says nothing about the server. True if the server runs on it, too.
    Client(bool),
    /// CPU time of an API server: cores in use, and all cores.
    ServerCpu(f64, f64),
    /// CPU time of an API server that shares its cores with other processes: cores in use by the server, and all cores.
    SharedCores(f64, f64),
    /// A limit on the server's CPU time, which was used up for this share of the time.
    Throttled(f64),
    /// Too few cores, known only from how long work waits for one, in seconds.
    CoreWait(f64),
    /// The number of clients that the user chose.
    Clients(u64),
    /// The load generator's connections: requests waited for an HTTP/2 stream, for this many seconds at p99.
    Streams(f64),
    /// An API server that ended and began anew.
    Restart,
    /// A limit on the memory of an API server, which then spends its time on collecting garbage.
    Memory,
    /// Webhooks: the seconds that they took, the one that took most, and the priority level in which others waited for the
    /// seats of its requests.
    Webhooks(f64, Option<Webhook>, Option<String>),
    /// API Priority and Fairness: the share of rejected requests, the seconds that others spent in queues, and the priority
    /// level if its name is known.
    Fairness(f64, f64, Option<String>),
    /// etcd: the seconds it takes, and whether it had to wait for a core most of the time.
    Etcd(f64, bool),
    /// None of these causes, and what could not be measured.
    Unknown(Option<String>),
}

impl Numbers {
    /// Takes the values of [`MEASURED`] and the number of requests.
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

    /// Adds why the server's own numbers are missing, if they are.
    pub fn unread(mut self, why: Option<String>) -> Self {
        self.unread = why;
        self
    }

    /// Adds names that causes have, from all numbers of the servers.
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
        // Many quick calls may take more time in all than the few slow ones for which requests wait.
        let wait = self.webhooks_p99.unwrap_or(0.0);
        let is_slow = |one: &Webhook| one.mean.is_some_and(|mean| wait <= mean * WEBHOOK_BUCKETS);
        let slowest = webhooks.max_by(|(one_time, one), (other_time, other)| {
            let by_time = one_time.total_cmp(other_time);
            is_slow(one).cmp(&is_slow(other)).then(by_time)
        });
        self.webhook = slowest.map(|(_, webhook)| webhook);
        self
    }

    /// Adds how many requests of all clients the servers answered: rejections are counted over all of them.
    #[must_use]
    pub fn among(mut self, requests: f64) -> Self {
        self.requests = self.requests.max(requests);
        self
    }

    /// Adds the number of clients that the user chose, if all of them waited for answers.
    pub fn busy_clients(mut self, clients: Option<u64>) -> Self {
        self.busy_clients = clients;
        self
    }

    /// Adds the value of [`STREAM_WAIT`].
    pub fn stream_wait(mut self, seconds: Option<f64>) -> Self {
        self.stream_wait_p99 = seconds;
        self
    }

    /// Adds how much too late this machine sent, unless a load has measured that.
    pub fn late(mut self, seconds: Option<f64>) -> Self {
        self.lag = seconds;
        self
    }

    /// Adds the time that was too long, if it is not that of answers.
    pub fn slow(mut self, seconds: Option<f64>) -> Self {
        self.time_p99 = seconds.or(self.time_p99);
        self
    }

    /// True if any answer was timed.
    pub fn has_times(&self) -> bool {
        self.time_p99.is_some()
    }

    fn rejected_share(&self) -> f64 {
        self.rejected.unwrap_or(0.0) / self.requests.max(1.0)
    }

    /// The most likely cause. Causes nearer to the client come first, as they hide those behind them. A process without a
    /// core delays everything else, so processors come before queues and etcd. So does one without memory, which uses up its
    /// cores. Requests keep their seats while webhooks are asked, which makes others wait in queues. `held` is the step with the highest rate that
    /// held.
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

    /// Names the sources that would tell more.
    fn unseen(&self) -> Option<String> {
        if self.cores_used.is_none() {
            let why = self.unread.as_deref();
            let why = why.unwrap_or("its `/metrics` have no `process_cpu_seconds_total`");
            return Some(format!("the server does not show its own numbers: {why}"));
        }
        let core_wait = self.core_wait_p99.or(self.without_core);
        let unseen: Vec<String> = [
            (
                core_wait,
                "it waited for a core",
                "go_sched_latencies_seconds",
            ),
            (
                self.queue_p99,
                "requests waited in its queues",
                "apiserver_flowcontrol_request_wait_duration_seconds",
            ),
            (
                self.etcd_p99,
                "etcd was slow",
                "etcd_request_duration_seconds",
            ),
        ]
        .into_iter()
        .filter(|(seconds, ..)| seconds.is_none())
        .map(|(_, what, source)| format!("{what} (its `/metrics` have no `{source}`)"))
        .collect();
        (!unseen.is_empty()).then(|| {
            format!(
                "the server does not show whether {}",
                unseen.join(", or whether ")
            )
        })
    }
}

/// Index of the try that best explains why a rate was missed: the last one with the most frequent cause. In a single try,
/// this machine may have been late.
pub fn most_telling(tries: &[&Numbers], held: &Numbers) -> Option<usize> {
    let causes = tries.iter().map(|one| discriminant(&one.cause(held)));
    let causes: Vec<_> = causes.collect();
    let times = |cause| causes.iter().filter(|other| **other == cause).count();
    let counted = causes.iter().map(|cause| times(*cause)).enumerate();
    counted.max_by_key(|(_, times)| *times).map(|(at, _)| at)
}

impl Cause {
    /// The cause in words that can follow a colon.
    pub fn sentence(&self) -> String {
        match self {
            Self::Client(false) => {
                "this machine cannot send more: let several send, with --local or --runner-image"
                    .to_owned()
            }
            Self::Client(true) => {
                "this machine, on which the server runs too, has no cores left to send more: search from another one"
                    .to_owned()
            }
            Self::ServerCpu(used, all) => {
                format!("the processors of the API server, {used:.1} of {all:.0} cores were busy")
            }
            Self::SharedCores(used, all) => format!(
                "the processors of the API server: it had {used:.1} of {all:.0} cores and waited for more, which others used"
            ),
            Self::Throttled(share) => format!(
                "the limit on the processor time of the API server, which was used up in {:.0} % of its periods",
                share.min(1.0) * 100.0
            ),
            Self::CoreWait(seconds) => format!(
                "the processors of the API server, whose work waited up to {seconds:.2} s for a core each time"
            ),
            Self::Clients(clients) => format!(
                "the clients, as all {clients} waited for answers: give more with --client, or leave it out"
            ),
            Self::Streams(seconds) => format!(
                "requests waited for an HTTP/2 stream (p99 {}): raise --conns",
                kperf_text::seconds(*seconds)
            ),
            Self::Restart => "the API server itself, which ended and began anew: its log, or that of \
                              its machine, says whether it ran out of memory"
                .to_owned(),
            Self::Memory => "the memory limit of the API server (GOMEMLIMIT), which made it spend its \
                             time on collecting garbage"
                .to_owned(),
            Self::Webhooks(seconds, webhook, level) => {
                let mut text = match webhook {
                    Some(one) if one.converts => format!("the conversion webhook of `{}`", one.name),
                    Some(one) => format!("the admission webhook `{}`", one.name),
                    None => "the admission webhook".to_owned(),
                };
                let mean = webhook.as_ref().and_then(|one| one.mean);
                match mean.filter(|mean| *seconds <= mean * WEBHOOK_BUCKETS) {
                    Some(mean) => write!(
                        text,
                        ", which took {} on average",
                        kperf_text::seconds(mean)
                    ),
                    None => write!(text, ", which took up to {seconds:.2} s"),
                }
                .ok();
                if let Some(level) = level {
                    write!(
                        text,
                        ", while its requests kept seats of the priority level `{level}` from others"
                    )
                    .ok();
                }
                text
            }
            Self::Fairness(rejected, seconds, level) => {
                let mut text = "priority and fairness of the API server".to_owned();
                if let Some(level) = level {
                    write!(text, ", where the priority level `{level}` was full").ok();
                }
                if *rejected > REJECTED_SHARE {
                    // Writing to a String cannot fail.
                    write!(
                        text,
                        ", which rejected {:.1} % of the requests",
                        rejected * 100.0
                    )
                    .ok();
                }
                if *seconds > 0.0 {
                    write!(text, ", with up to {seconds:.2} s in its queues").ok();
                }
                text
            }
            Self::Etcd(seconds, lacks_core) => {
                let waits = if *lacks_core {
                    ", and waited longer for a core than it had one"
                } else {
                    ""
                };
                format!("etcd, which took up to {seconds:.2} s{waits}")
            }
            Self::Unknown(None) => {
                "nothing that the server shows: neither processors, memory, queues, webhooks nor etcd"
                    .to_owned()
            }
            Self::Unknown(Some(unseen)) => format!("unknown, as {unseen}"),
        }
    }
}

#[cfg(test)]
mod tests;
