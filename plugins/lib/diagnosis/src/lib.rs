//! Identifies the bottleneck of an API server from its own metrics and from client-side metrics.

pub mod threshold_evaluation;

use std::{fmt::Write as _, mem::discriminant};

use kperf_sdk::benchmark::servers::Measure;

/// A load generator thread is saturated if it uses or waits for this fraction of a core.
const THREAD_SATURATION_RATIO: f64 = 0.9;
/// A send lag of at least this many seconds indicates that the load generator is saturated.
const MIN_SEND_LAG_SECONDS: f64 = 0.01;
/// A client-side delay below this fraction of the latency does not explain a failed threshold.
const MIN_DELAY_RATIO: f64 = 0.1;
/// With fewer requests, the p99 send lag is a single sample, which may be an outlier.
const MIN_LAG_SAMPLES: f64 = 100.0;
/// Shorter waits for an HTTP/2 stream are ignored, in seconds.
const MIN_STREAM_WAIT: f64 = 0.001;
/// A server is saturated if it uses or waits for this fraction of all cores.
const SERVER_SATURATION_RATIO: f64 = 0.85;
/// A p99 scheduling latency of at least this many seconds indicates too few cores. On an idle server it is a thousandth
/// of this.
const MIN_CORE_WAIT_SECONDS: f64 = 0.01;
/// A CPU limit is the bottleneck if the server is throttled in this fraction of the periods.
const MIN_THROTTLED_RATIO: f64 = 0.1;
/// APF queues, webhooks or etcd are the bottleneck if they account for this fraction of the latency.
const DOMINANT_LATENCY_RATIO: f64 = 0.5;
/// The servers' histograms cannot resolve shorter durations, in seconds.
const HISTOGRAM_RESOLUTION_SECONDS: f64 = 0.005;
/// The largest ratio between adjacent bucket bounds in the servers' webhook histograms. Within this factor of the p99,
/// the mean is the more accurate figure.
const WEBHOOK_BUCKET_FACTOR: f64 = 5.0;
/// A lower ratio of rejected requests is treated as noise.
const MIN_REJECTED_RATIO: f64 = 0.001;
/// If the baseline already had rejections, their ratio must grow by this factor to count as the cause.
const MIN_REJECTION_GROWTH: f64 = 2.0;

/// The metric expressions that are evaluated for each step, in the order that [`Metrics::new`] expects.
pub const METRIC_EXPRESSIONS: [&str; 17] = [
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
pub struct Metrics {
    requests: f64,
    /// The p99 latency to explain: the response latency or the pod startup latency.
    latency_p99: Option<f64>,
    thread_cpu: Option<f64>,
    /// The delay between the scheduled and the actual send time, in seconds.
    send_lag: Option<f64>,
    cores: Option<f64>,
    cores_used: Option<f64>,
    /// The average number of server threads that were runnable but waiting for a core. Known only if the server runs on
    /// this machine.
    runnable_threads: Option<f64>,
    core_wait_p99: Option<f64>,
    throttled: Option<f64>,
    rejected: Option<f64>,
    queue_p99: Option<f64>,
    etcd_p99: Option<f64>,
    etcd_cores_used: Option<f64>,
    etcd_runnable_threads: Option<f64>,
    webhooks_p99: Option<f64>,
    /// The number of API servers that were slowed down by their memory limit.
    memory_limited: Option<f64>,
    restarted: Option<f64>,
    /// The APF priority level with the most rejections or the longest queue wait.
    priority_level: Option<String>,
    /// The webhook that took the most time.
    webhook: Option<Webhook>,
    /// The client count that the user fixed, if all those clients were waiting for responses.
    busy_clients: Option<u64>,
    stream_wait_p99: Option<f64>,
    /// The reason why the server metrics could not be scraped.
    scrape_error: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Webhook {
    /// The name of the webhook, or the name of the CRD for a conversion webhook.
    pub name: String,
    is_conversion: bool,
    /// The mean latency of a call, in seconds.
    mean: Option<f64>,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Cause {
    /// The load generator was saturated, so the server's capacity is unknown. True if the server runs on the same
    /// machine.
    LoadGenerator(bool),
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

impl Metrics {
    /// Creates the metrics from the values of [`METRIC_EXPRESSIONS`] and the number of requests.
    pub fn new(values: &[Option<f64>], requests: f64) -> Self {
        let value = |index: usize| values.get(index).copied().flatten();
        Self {
            requests,
            latency_p99: value(0),
            thread_cpu: value(1).map(|used| used + value(2).unwrap_or(0.0)),
            send_lag: value(3).filter(|_| requests >= MIN_LAG_SAMPLES),
            cores: value(4),
            cores_used: value(5),
            runnable_threads: value(6),
            core_wait_p99: value(7),
            throttled: value(8),
            rejected: value(9),
            queue_p99: value(10),
            etcd_p99: value(11),
            etcd_cores_used: value(12),
            etcd_runnable_threads: value(13),
            webhooks_p99: value(14),
            memory_limited: value(15),
            restarted: value(16),
            priority_level: None,
            webhook: None,
            busy_clients: None,
            stream_wait_p99: None,
            scrape_error: None,
        }
    }

    /// Sets the reason why the server metrics are missing, if they are.
    pub fn with_scrape_error(mut self, error: Option<String>) -> Self {
        self.scrape_error = error;
        self
    }

    /// Sets the priority level and the webhook to blame, from the labels of the server metrics.
    pub fn with_labels(mut self, measures: &[Measure]) -> Self {
        let largest = |name: &str| {
            let rows = measures.iter().filter(|measure| measure.name == name);
            rows.max_by(|left, right| left.value.total_cmp(&right.value))
        };
        let label = |row: &Measure, label: &str| {
            let mut labels = row.labels.iter().filter(|pair| !pair.value.is_empty());
            Some(labels.find(|pair| pair.key == label)?.value.clone())
        };
        let level = |name: &str| label(largest(name)?, "priority_level");
        let (rejecting, waiting) = (level("server_rejected"), level("server_queue_wait"));
        self.priority_level = match self.rejected_ratio() > MIN_REJECTED_RATIO {
            true => rejecting.or(waiting),
            false => waiting.or(rejecting),
        };
        let webhook_times = measures
            .iter()
            .filter(|measure| measure.name == "server_webhook_time");
        let webhooks = webhook_times.filter_map(|time| {
            let mut calls = measures.iter().filter(|measure| {
                measure.name == "server_webhook_calls"
                    && label(measure, "webhook") == label(time, "webhook")
                    && label(measure, "type") == label(time, "type")
            });
            let mean = calls.next().map(|calls| time.value / calls.value);
            let webhook = Webhook {
                name: label(time, "webhook")?,
                is_conversion: label(time, "type").as_deref() == Some("conversion"),
                mean: mean.filter(|mean| mean.is_finite() && *mean > 0.0),
            };
            Some((time.value, webhook))
        });
        // Many fast calls may add up to more time than the few slow calls that delay requests.
        let wait = self.webhooks_p99.unwrap_or(0.0);
        let is_slow = |webhook: &Webhook| {
            webhook
                .mean
                .is_some_and(|mean| wait <= mean * WEBHOOK_BUCKET_FACTOR)
        };
        let slowest = webhooks.max_by(|(left_time, left), (right_time, right)| {
            let by_time = left_time.total_cmp(right_time);
            is_slow(left).cmp(&is_slow(right)).then(by_time)
        });
        self.webhook = slowest.map(|(_, webhook)| webhook);
        self
    }

    /// Sets the number of requests that the servers handled for all clients, because rejections are counted across all
    /// clients.
    #[must_use]
    pub fn with_total_requests(mut self, requests: f64) -> Self {
        self.requests = self.requests.max(requests);
        self
    }

    /// Sets the client count that the user fixed, if all those clients were waiting for responses.
    pub fn with_busy_clients(mut self, clients: Option<u64>) -> Self {
        self.busy_clients = clients;
        self
    }

    /// Sets the value of [`STREAM_WAIT`].
    pub fn with_stream_wait(mut self, seconds: Option<f64>) -> Self {
        self.stream_wait_p99 = seconds;
        self
    }

    /// Sets the send lag, for steps in which no load measured it.
    pub fn with_send_lag(mut self, seconds: Option<f64>) -> Self {
        self.send_lag = seconds;
        self
    }

    /// Overrides the latency to explain, for steps in which it is not the response latency.
    pub fn with_latency(mut self, seconds: Option<f64>) -> Self {
        self.latency_p99 = seconds.or(self.latency_p99);
        self
    }

    /// Returns true if there is any latency sample.
    pub fn has_latency(&self) -> bool {
        self.latency_p99.is_some()
    }

    fn rejected_ratio(&self) -> f64 {
        self.rejected.unwrap_or(0.0) / self.requests.max(1.0)
    }

    /// Returns the most likely bottleneck. `baseline` is the step with the highest passing rate, or the period before
    /// an incident.
    ///
    /// Causes closer to the client are checked first, because they mask those behind them. CPU starvation delays
    /// everything else, so CPU is checked before APF queues and etcd. Memory is checked before CPU, because garbage
    /// collection uses up the cores. Webhooks are checked before queues, because requests hold their APF seats during
    /// webhook calls.
    pub fn cause(&self, baseline: &Self) -> Cause {
        let dominates = |seconds: Option<f64>| {
            seconds
                .zip(self.latency_p99)
                .is_some_and(|(part, latency)| {
                    part > HISTOGRAM_RESOLUTION_SECONDS && part >= latency * DOMINANT_LATENCY_RATIO
                })
        };
        let is_positive = |count: Option<f64>| count.is_some_and(|count| count > 0.0);
        if is_positive(self.restarted) {
            return Cause::Restart;
        }
        let is_busy = self
            .thread_cpu
            .is_some_and(|share| share >= THREAD_SATURATION_RATIO);
        let latency = self.latency_p99.unwrap_or(0.0);
        let is_late = |lag: f64| lag >= MIN_SEND_LAG_SECONDS && lag >= latency * MIN_DELAY_RATIO;
        if is_busy || self.send_lag.is_some_and(is_late) {
            return Cause::LoadGenerator(self.runnable_threads.is_some());
        }
        if is_positive(self.memory_limited) {
            return Cause::Memory;
        }
        if let Some(cause) = self.cpu_cause() {
            return cause;
        }
        // Clients that wait for a stream are busy too, and more clients would not help.
        let is_significant = |wait: &f64| {
            *wait >= MIN_STREAM_WAIT
                && (*wait >= latency * MIN_DELAY_RATIO || self.busy_clients.is_some())
        };
        if let Some(wait) = self.stream_wait_p99.filter(is_significant) {
            return Cause::Streams(wait);
        }
        if let Some(clients) = self.busy_clients {
            return Cause::Clients(clients);
        }
        if let Some(seconds) = self.webhooks_p99.filter(|_| dominates(self.webhooks_p99)) {
            let level = self.priority_level.clone();
            let level = level.filter(|_| dominates(self.queue_p99));
            return Cause::Webhooks(seconds, self.webhook.clone(), level);
        }
        let rejected = self.rejected_ratio();
        let has_grown = rejected > MIN_REJECTED_RATIO
            && rejected > baseline.rejected_ratio() * MIN_REJECTION_GROWTH;
        if has_grown || dominates(self.queue_p99) {
            let level = self.priority_level.clone();
            return Cause::Fairness(rejected, self.queue_p99.unwrap_or(0.0), level);
        }
        match self.etcd_p99 {
            Some(seconds) if dominates(self.etcd_p99) => {
                let waits = self.etcd_runnable_threads.zip(self.etcd_cores_used);
                Cause::Etcd(
                    seconds,
                    waits.is_some_and(|(waiting, running)| waiting > running),
                )
            }
            _ => Cause::Unknown(self.missing_metrics()),
        }
    }

    fn cpu_cause(&self) -> Option<Cause> {
        if let Some((used, total)) = self.cores_used.zip(self.cores)
            && used >= total * SERVER_SATURATION_RATIO
        {
            return Some(Cause::ServerCpu(used, total));
        }
        if let Some(share) = self.throttled.filter(|share| *share >= MIN_THROTTLED_RATIO) {
            return Some(Cause::Throttled(share));
        }
        if let Some((used, total)) = self.cores_used.zip(self.cores)
            && used + self.runnable_threads.unwrap_or(0.0) >= total * SERVER_SATURATION_RATIO
        {
            return Some(Cause::SharedCores(used, total));
        }
        let wait = self
            .core_wait_p99
            .filter(|wait| *wait >= MIN_CORE_WAIT_SECONDS);
        wait.map(Cause::CoreWait)
    }

    /// Describes the missing server metrics that could have identified the cause.
    fn missing_metrics(&self) -> Option<String> {
        if self.cores_used.is_none() {
            let reason = self
                .scrape_error
                .as_deref()
                .unwrap_or("`/metrics` has no `process_cpu_seconds_total`");
            return Some(format!("server metrics are unavailable: {reason}"));
        }
        let core_wait = self.core_wait_p99.or(self.runnable_threads);
        let missing: Vec<String> = [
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
        .map(|(_, description, metric)| format!("{description} (`/metrics` has no `{metric}`)"))
        .collect();
        (!missing.is_empty())
            .then(|| format!("the server does not report {}", missing.join(" or ")))
    }
}

/// Returns the index of the attempt that best explains why a rate failed: the last attempt with the most frequent
/// cause. Any single attempt may be an outlier, for example because of send lag.
pub fn most_representative(attempts: &[&Metrics], baseline: &Metrics) -> Option<usize> {
    let causes: Vec<_> = attempts
        .iter()
        .map(|metrics| discriminant(&metrics.cause(baseline)))
        .collect();
    let frequency = |cause| causes.iter().filter(|other| **other == cause).count();
    let counted = causes.iter().map(|cause| frequency(*cause)).enumerate();
    counted
        .max_by_key(|(_, count)| *count)
        .map(|(index, _)| index)
}

impl Cause {
    /// Describes the cause as a phrase that can follow a colon.
    pub fn describe(&self) -> String {
        match self {
            Self::LoadGenerator(false) => {
                "the load generator is saturated: distribute the load with --local or --runner-image"
                    .to_owned()
            }
            Self::LoadGenerator(true) => {
                "the load generator is saturated and shares its CPU cores with the server: run the search from another machine"
                    .to_owned()
            }
            Self::ServerCpu(used, total) => {
                format!("API server CPU ({used:.1} of {total:.0} cores used)")
            }
            Self::SharedCores(used, total) => format!(
                "API server CPU contention ({used:.1} of {total:.0} cores used; the server waited for cores that other processes occupied)"
            ),
            Self::Throttled(share) => format!(
                "the API server's CPU limit (throttled in {:.0}% of CFS periods)",
                share.min(1.0) * 100.0
            ),
            Self::CoreWait(seconds) => format!(
                "API server CPU (p99 goroutine scheduling latency {seconds:.2} s)"
            ),
            Self::Clients(clients) => format!(
                "the number of clients (all {clients} were waiting for responses): raise --client, or omit it"
            ),
            Self::Streams(seconds) => format!(
                "requests waited for an HTTP/2 stream (p99 {}): raise --conns",
                kperf_text::seconds(*seconds)
            ),
            Self::Restart => "the API server restarted: check its log and its host's kernel log for an out-of-memory kill"
                .to_owned(),
            Self::Memory => "the API server's memory limit (GOMEMLIMIT), which made the server spend its time on garbage collection"
                .to_owned(),
            Self::Webhooks(seconds, webhook, level) => {
                let mut text = match webhook {
                    Some(webhook) if webhook.is_conversion => format!("the conversion webhook of `{}`", webhook.name),
                    Some(webhook) => format!("the admission webhook `{}`", webhook.name),
                    None => "an admission webhook".to_owned(),
                };
                let mean = webhook.as_ref().and_then(|webhook| webhook.mean);
                match mean.filter(|mean| *seconds <= mean * WEBHOOK_BUCKET_FACTOR) {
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
                if *rejected > MIN_REJECTED_RATIO {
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
            Self::Etcd(seconds, is_cpu_starved) => {
                let cpu_note = if *is_cpu_starved {
                    ", which spent more time waiting for CPU than running"
                } else {
                    ""
                };
                format!("etcd (p99 latency {seconds:.2} s){cpu_note}")
            }
            Self::Unknown(None) => {
                "unknown: the server metrics show no saturation of CPU, memory, APF queues, webhooks or etcd"
                    .to_owned()
            }
            Self::Unknown(Some(missing)) => format!("unknown, because {missing}"),
        }
    }
}

#[cfg(test)]
mod tests;
