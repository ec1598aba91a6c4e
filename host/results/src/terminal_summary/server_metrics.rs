//! Renders the server-side metrics, whose names start with `server_`.

use std::collections::HashMap;

use kperf_report as report;

use super::{
    findings::listed_findings,
    layout::{Field, Layout, Row, Table, Tone},
    number_format::{self, NO_VALUE},
};
use crate::{
    compare::own_traffic::is_own_request_type,
    lower_bound::BOUND_LABEL,
    names::{code, metric},
};

/// Maximum number of lines about instances, priority levels, webhooks or watches.
const MAX_LINES: usize = 3;
const QUANTILES: [f64; 3] = [0.5, 0.9, 0.99];

/// True for a server-side metric.
pub(super) fn is_server_metric(metric: &report::Metric) -> bool {
    metric.name.starts_with("server_")
}

fn label<'a>(metric: &'a report::Metric, key: &str) -> &'a str {
    metric.label(key).unwrap_or_default()
}

fn has_labels(metric: &report::Metric, labels: &[(&str, &str)]) -> bool {
    labels
        .iter()
        .all(|(key, value)| label(metric, key) == *value)
}

/// Looks the server-side metrics up by name and labels.
struct Metrics<'a> {
    report: &'a report::Report,
    by_name: HashMap<&'a str, Vec<&'a report::Metric>>,
    /// The key is the metric's name, and the name and value of one of its labels.
    by_label: HashMap<[&'a str; 3], Vec<&'a report::Metric>>,
}

impl<'a> Metrics<'a> {
    fn new(report: &'a report::Report) -> Self {
        let mut index = Self {
            report,
            by_name: HashMap::new(),
            by_label: HashMap::new(),
        };
        for metric in report
            .metrics
            .iter()
            .filter(|metric| is_server_metric(metric))
        {
            let name = metric.name.as_str();
            index.by_name.entry(name).or_default().push(metric);
            for (label, value) in &metric.labels {
                let key = [name, label.as_str(), value.as_str()];
                index.by_label.entry(key).or_default().push(metric);
            }
        }
        index
    }

    fn named(&self, name: &'a str) -> impl Iterator<Item = &'a report::Metric> {
        self.matching(name, &[])
    }

    /// Scans only the metrics that have the rarest of the labels. An empty value also matches an absent label.
    fn matching<'s>(
        &'s self,
        name: &'s str,
        labels: &'s [(&'s str, &'s str)],
    ) -> impl Iterator<Item = &'a report::Metric> {
        let candidates = labels
            .iter()
            .filter(|(_, value)| !value.is_empty())
            .map(|&(label, value)| self.by_label.get(&[name, label, value]))
            .min_by_key(|metrics| metrics.map_or(0, Vec::len))
            .unwrap_or_else(|| self.by_name.get(name));
        let candidates = candidates.into_iter().flatten().copied();
        candidates.filter(move |metric| has_labels(metric, labels))
    }

    fn find(&self, name: &'a str, labels: &[(&str, &str)]) -> Option<&'a report::Metric> {
        self.matching(name, labels).next()
    }

    fn value(&self, name: &'a str, labels: &[(&str, &str)]) -> Option<f64> {
        self.find(name, labels).map(|metric| metric.value)
    }

    /// A merged report may have the latencies once per run, and their quantiles cannot be combined.
    fn is_per_run(&self) -> bool {
        let mut rows = self
            .named(metric::SERVER_REQUESTS)
            .chain(self.named(metric::SERVER_LATENCY));
        rows.any(|metric| run_result::run_of(metric).is_some())
    }

    fn latency_cells(
        &self,
        name: &'a str,
        labels: &[(&str, &str)],
        quantiles: &[f64],
    ) -> Vec<String> {
        let cell = |q: &f64| {
            let q = q.to_string();
            let labels = [labels, &[("quantile", q.as_str())]].concat();
            self.find(name, &labels)
                .map_or_else(|| NO_VALUE.to_owned(), |metric| self.format(metric))
        };
        quantiles.iter().map(cell).collect()
    }

    fn format(&self, metric: &report::Metric) -> String {
        run_result::format_metric(metric, self.report, number_format::value)
    }
}

fn format_number(value: f64) -> String {
    number_format::value(value, "")
}

fn request_labels(metric: &report::Metric) -> [(&str, &str); 2] {
    ["verb", "resource"].map(|name| (name, label(metric, name)))
}

/// True if API Priority and Fairness (APF) rejected requests during the run.
pub(super) fn has_rejections(report: &report::Report) -> bool {
    report.metric(metric::SERVER_REJECTED).is_some()
}

/// Returns the server-side latency, if the server saw only one type of request, and the run sent that type. The quantiles
/// of several types cannot be combined.
pub(super) fn single_latency(report: &report::Report, quantiles: &[f64]) -> Option<Vec<String>> {
    let metrics = Metrics::new(report);
    let mut types = metrics.named(metric::SERVER_REQUESTS);
    let (Some(only), None) = (types.next(), types.next()) else {
        return None;
    };
    if !is_own_request_type(report, only) || metrics.is_per_run() {
        return None;
    }
    let cells = metrics.latency_cells(metric::SERVER_LATENCY, &request_labels(only), quantiles);
    cells.iter().any(|cell| cell != NO_VALUE).then_some(cells)
}

/// Writes the server-side latencies by request type, and those of etcd, in a verbose summary.
pub(super) fn write_tables(report: &report::Report, out: &mut Layout) {
    let metrics = Metrics::new(report);
    if !out.is_verbose() || metrics.is_per_run() {
        return;
    }
    let rows = metrics.named(metric::SERVER_REQUESTS).map(|requests| {
        let labels = request_labels(requests);
        let failed = metrics.matching(metric::SERVER_REQUESTS_FAILED, &labels);
        let failed = failed.map(|metric| metric.value).sum();
        let counts = [requests.value, failed].map(format_number);
        let latencies = metrics.latency_cells(metric::SERVER_LATENCY, &labels, &QUANTILES);
        Row::new(
            labels.map(|(_, value)| value).join(" "),
            counts.into_iter().chain(latencies),
        )
    });
    let table = Table::new(
        "Server-side",
        &["requests", "failed", "p50", "p90", "p99"],
        rows,
    );
    out.table(&table);
    out.end_block();
    let rows = metrics.named(metric::SERVER_ETCD_REQUESTS).map(|requests| {
        let labels = ["operation", "type"].map(|name| (name, label(requests, name)));
        let mut cells = vec![format_number(requests.value)];
        cells.extend(metrics.latency_cells(metric::SERVER_ETCD_LATENCY, &labels, &QUANTILES));
        Row::new(labels.map(|(_, value)| value).join(" "), cells)
    });
    out.table(&Table::new(
        "etcd",
        &["requests", "p50", "p90", "p99"],
        rows,
    ));
    out.end_block();
}

/// Describes the resource usage of the API servers, and any signs of overload.
pub(super) fn fields(report: &report::Report, out: &Layout) -> Vec<Field> {
    let metrics = Metrics::new(report);
    let storage = metrics
        .value(metric::SERVER_STORAGE_SIZE, &[])
        .filter(|_| out.is_verbose());
    let storage = storage.map(|size| {
        format!(
            "{} (etcd database size)",
            number_format::value(size, "bytes")
        )
    });
    let replicas = replicas(&metrics, report.phases.len());
    // The line about the replicas has their total.
    let is_total_enough = replicas.is_some() && run_result::is_check(report) && !out.is_verbose();
    let instances = match is_total_enough {
        true => Vec::new(),
        false => instances(&metrics, out.is_verbose()),
    };
    let mut fields = Vec::from_iter(forbidden_field(report, out));
    for (name, lines, tone) in [
        ("Replicas", Vec::from_iter(replicas), Tone::Plain),
        ("API server", instances, Tone::Plain),
        ("APF rejected", rejections(&metrics), Tone::Caution),
        ("APF wait", queue_waits(&metrics), Tone::Plain),
        ("APF seats", priority_levels(&metrics), Tone::Plain),
        ("Webhooks", webhooks(&metrics), Tone::Plain),
        ("Watches", terminated_watches(&metrics), Tone::Caution),
        ("Storage", Vec::from_iter(storage), Tone::Plain),
    ] {
        for (index, line) in out.abridge(lines, MAX_LINES).into_iter().enumerate() {
            fields.push(Field::new(if index == 0 { name } else { "" }, line).with_tone(tone));
        }
    }
    fields
}

/// Stands for the finding about a forbidden scrape, unless the summary lists that finding.
fn forbidden_field(report: &report::Report, out: &Layout) -> Option<Field> {
    let is_forbidden = |finding: &report::Finding| finding.code == code::SERVER_METRICS_FORBIDDEN;
    let is_listed = || listed_findings(report, out).into_iter().any(is_forbidden);
    let text = "no metrics: needs the permission to get /metrics (see -v)";
    (report.findings.iter().any(is_forbidden) && !is_listed())
        .then(|| Field::new("API server", text))
}

/// Describes where the load went, if there are several API servers.
fn replicas(metrics: &Metrics<'_>, phases: usize) -> Option<String> {
    let instances: Vec<_> = metrics.named(metric::SERVER_OBSERVED_TIME).collect();
    let unscraped = metrics.value(metric::SERVER_UNSCRAPED_SHARE, &[]);
    let unscraped = unscraped.filter(|share| *share > 0.0);
    let is_merged = instances
        .iter()
        .any(|instance| run_result::run_of(instance).is_some());
    let known = metrics
        .named(metric::SERVER_ANSWERED)
        .count()
        .max(instances.len());
    if is_merged || known < 2 && unscraped.is_none() {
        return None;
    }
    let mut parts = vec![kperf_text::count(known, "API server")];
    if known > instances.len() {
        parts.push(format!("{} without metrics", known - instances.len()));
    }
    let shares: Vec<_> = metrics
        .named(metric::SERVER_LOAD_SHARE)
        .map(|share| share.value)
        .collect();
    if !shares.is_empty() {
        // Each phase of a benchmark has its own connections, and may have had other shares.
        let period = if phases > 1 { " overall" } else { "" };
        parts.push(format!("load {}{period}", format_shares(&shares)));
    }
    // A restart loses the CPU time since the last scrape.
    let has_restarted = metrics.named(metric::SERVER_RESTARTED).next().is_some();
    let cores = metrics.value(metric::SERVER_TOTAL_CORES_USED, &[]);
    let cores = cores.filter(|_| !has_restarted && known == instances.len());
    parts.extend(match unscraped {
        Some(share) => Some(format!("{} on unscraped servers", format_shares(&[share]))),
        None => cores.map(|cores| format!("{cores:.2} CPU cores used in total")),
    });
    Some(parts.join(", "))
}

/// Formats ratios as `100 / 0 / 0 %`.
pub fn format_shares(shares: &[f64]) -> String {
    let percentages: Vec<_> = shares
        .iter()
        .map(|share| format!("{:.0}", share * 100.0))
        .collect();
    format!("{} %", percentages.join(" / "))
}

fn instances(metrics: &Metrics<'_>, verbose: bool) -> Vec<String> {
    let is_named = verbose || metrics.named(metric::SERVER_OBSERVED_TIME).count() > 1;
    let describe = |observed: &report::Metric| {
        let instance = label(observed, "instance");
        let run = run_result::run_of(observed);
        let find = |name: &'static str, when: &str| {
            let labels = [("instance", instance), ("when", when)];
            let mut matching = metrics.matching(name, &labels);
            matching.find(|metric| run_result::applies_to_run(metric, run))
        };
        let value = |name| Some(find(name, "")?.value);
        let memory = |when| {
            Some(number_format::value(
                find(metric::SERVER_MEMORY, when)?.value,
                "bytes",
            ))
        };
        // The mean covers the whole run, but a restart loses the CPU time since the last scrape.
        let sign = value(metric::SERVER_RESTARTED).map_or("", |_| "≥ ");
        let cpu = value(metric::SERVER_CORES_USED).map(|used| match value(metric::SERVER_CORES) {
            Some(cores) => format!("{sign}{used:.2} of {} CPU cores used", format_number(cores)),
            None => format!("{sign}{used:.2} CPU cores used"),
        });
        let memory = match (memory("before"), memory("after")) {
            (Some(before), Some(after)) => Some(format!("memory {before} to {after}")),
            (before, after) => before.or(after).map(|bytes| format!("memory {bytes}")),
        };
        let mut parts: Vec<String> = cpu.into_iter().chain(memory).collect();
        let peak = find(metric::SERVER_MEMORY, "max");
        // Without scrapes during the run, the peak only repeats one of the two values.
        if let Some(peak) = peak.filter(|_| value(metric::SERVER_INTERVAL_MEMORY).is_some()) {
            parts.push(format!("peak {}", metrics.format(peak)));
        }
        if verbose || parts.is_empty() {
            parts.extend(
                value(metric::SERVER_CPU)
                    .map(|cpu| format!("CPU time {}", number_format::seconds(cpu))),
            );
            let requests = format_number(value(metric::SERVER_ANSWERED).unwrap_or(0.0));
            let requests = kperf_text::count(requests, "request");
            parts.push(format!(
                "{requests} in {}",
                number_format::seconds(observed.value)
            ));
        }
        match (parts.join(", "), run) {
            (usage, Some(run)) => format!("{instance} ({run}): {usage}"),
            (usage, None) if is_named => format!("{instance}: {usage}"),
            (usage, None) => usage,
        }
    };
    metrics
        .named(metric::SERVER_OBSERVED_TIME)
        .map(describe)
        .collect()
}

fn rejections(metrics: &Metrics<'_>) -> Vec<String> {
    let describe = |rejected: &report::Metric| {
        format!(
            "{} in flow schema {}, priority level {}: {}",
            format_number(rejected.value),
            label(rejected, "flow_schema"),
            label(rejected, "priority_level"),
            label(rejected, "reason"),
        )
    };
    metrics
        .named(metric::SERVER_REJECTED)
        .map(describe)
        .collect()
}

/// Describes long waits in the APF queues. Short waits are omitted, because every request passes through a queue.
fn queue_waits(metrics: &Metrics<'_>) -> Vec<String> {
    const MIN_WAIT_SECONDS: f64 = 0.005;
    metrics
        .named(metric::SERVER_QUEUE_WAIT)
        .filter(|metric| label(metric, "quantile") == "0.99" && metric.value >= MIN_WAIT_SECONDS)
        .filter(|metric| label(metric, BOUND_LABEL) != "at-most")
        .map(|wait| {
            format!(
                "p99 {} in the queues of priority level {}{}",
                metrics.format(wait),
                label(wait, "priority_level"),
                match label(wait, "executed") {
                    "true" => "",
                    _ => " (requests that were not executed)",
                },
            )
        })
        .collect()
}

/// Describes the priority levels with a high average seat utilisation during the run.
fn priority_levels(metrics: &Metrics<'_>) -> Vec<String> {
    const MIN_UTILISATION: f64 = 0.1;
    let busy = metrics.named(metric::SERVER_SEATS_USED);
    let mut busy: Vec<_> = busy.filter(|used| used.value >= MIN_UTILISATION).collect();
    busy.sort_by(|a, b| b.value.total_cmp(&a.value));
    let describe = |used: &report::Metric| {
        let level = label(used, "priority_level");
        let [seats, queue_length] =
            [metric::SERVER_SEATS, metric::SERVER_QUEUE_LENGTH].map(|name| {
                let value = metrics.value(name, &[("priority_level", level)]);
                value.map_or_else(|| "?".to_owned(), format_number)
            });
        let used = number_format::value(used.value, "ratio");
        format!("{used} of {seats} in use at priority level {level}, queue length {queue_length}")
    };
    busy.into_iter().map(describe).collect()
}

fn webhooks(metrics: &Metrics<'_>) -> Vec<String> {
    let describe = |time: &report::Metric| {
        let selector = ["webhook", "type"].map(|name| (name, label(time, name)));
        let calls = metrics.value(metric::SERVER_WEBHOOK_CALLS, &selector);
        let calls = calls.unwrap_or(0.0);
        // The mean is exact, whereas the server's buckets are too wide for a p99.
        format!(
            "{}: mean {} in {} (all clients)",
            label(time, "webhook"),
            number_format::seconds(time.value / calls.max(1.0)),
            kperf_text::count(format_number(calls), "call"),
        )
    };
    metrics
        .named(metric::SERVER_WEBHOOK_TIME)
        .map(describe)
        .collect()
}

fn terminated_watches(metrics: &Metrics<'_>) -> Vec<String> {
    let describe = |terminated: &report::Metric| {
        let (count, resource) = (
            format_number(terminated.value),
            label(terminated, "resource"),
        );
        format!("{count} terminated on {resource} for falling behind (all clients)")
    };
    metrics
        .named(metric::SERVER_TERMINATED_WATCHERS)
        .map(describe)
        .collect()
}
