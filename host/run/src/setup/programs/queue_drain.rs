//! Finds the time at which a program that has just started has drained its work queues.
//!
//! A queue is drained once it has been empty, and as many items have finished as it had received by then. Later items do not
//! count, so a steady flow does not hide the end of the initial backlog.

use std::{collections::BTreeMap, time::Duration};

use http_body_util::{BodyExt as _, Limited};
use kperf_cluster::observe::without_prefix;
use kperf_process::http_client::HttpsClient;
use prometheus_text::{Parser, Sample};
use tokio::time::timeout;

use super::start_times::Elapsed;

const DEPTH: &str = "workqueue_depth";
const ADDS: &str = "workqueue_adds_total";
const FINISHED: &str = "workqueue_work_duration_seconds_count";
/// Shows that the program uses client-go. Its queues may appear only once it has its caches and its lease.
const REQUESTS: &str = "rest_client_requests_total";
const SCRAPE_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_SCRAPE_BYTES: usize = 64 << 20;
/// The queue of another controller may fill this much later, when its cache has synced.
pub(super) const CONFIRMATION: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default)]
struct Queue {
    depth: f64,
    adds: f64,
    /// `None` if the program does not count them.
    finished: Option<f64>,
}

#[derive(Debug, Default)]
pub(super) struct Scrape {
    queues: BTreeMap<String, Queue>,
    uses_client_go: bool,
}

/// Returns `None` if the scrape has failed.
pub(super) async fn scrape(client: &HttpsClient, url: &str) -> Option<Scrape> {
    let fetch = async {
        let response = client.get(url.parse().ok()?).await.ok()?;
        let body = response
            .status()
            .is_success()
            .then(|| response.into_body())?;
        Limited::new(body, MAX_SCRAPE_BYTES).collect().await.ok()
    };
    parse(&timeout(SCRAPE_TIMEOUT, fetch).await.ok()??.to_bytes())
}

fn is_metric(name: &str, metric: &str) -> bool {
    without_prefix(name, metric) == Some(metric)
}

fn parse(text: &[u8]) -> Option<Scrape> {
    let mut scrape = Scrape::default();
    let mut is_wanted = |name: &str| {
        [DEPTH, ADDS, FINISHED, REQUESTS]
            .iter()
            .any(|wanted| is_metric(name, wanted))
    };
    let mut add = |sample: &Sample<'_>| {
        if is_metric(sample.name, REQUESTS) {
            scrape.uses_client_go = true;
            return;
        }
        let queue = scrape
            .queues
            .entry(sample.label("name").to_owned())
            .or_default();
        if is_metric(sample.name, DEPTH) {
            queue.depth += sample.value;
        } else if is_metric(sample.name, ADDS) {
            queue.adds += sample.value;
        } else {
            *queue.finished.get_or_insert(0.0) += sample.value;
        }
    };
    let mut parser = Parser::default();
    // Some exporters omit the last newline.
    for part in [text, b"\n"] {
        parser.feed(part, &mut is_wanted, &mut add).ok()?;
    }
    Some(scrape)
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Progress {
    Waiting,
    /// The queue has been empty after this many adds.
    Finishing(f64),
    Drained,
}

/// Times are relative to the start of the program.
#[derive(Debug, Default)]
pub(super) struct QueueDrain {
    /// Has the queues that have received an item.
    queues: BTreeMap<String, Progress>,
    /// When the latest queue was drained.
    drained_at: Option<Duration>,
    sampled_at: Duration,
    /// The latest scrape had no queue, and no sign of a later one.
    pub(super) lacks_queues: bool,
}

impl QueueDrain {
    pub(super) fn add(&mut self, at: Duration, scrape: Scrape) {
        self.sampled_at = at;
        self.lacks_queues = scrape.queues.is_empty() && !scrape.uses_client_go;
        for (name, queue) in scrape.queues {
            if queue.adds + queue.depth == 0.0 {
                continue;
            }
            let previous = self.queues.get(&name).copied();
            let items = match previous {
                Some(Progress::Drained) => continue,
                Some(Progress::Finishing(items)) => Some(items),
                Some(Progress::Waiting) | None => (queue.depth == 0.0).then_some(queue.adds),
            };
            let progress = match items {
                None => Progress::Waiting,
                Some(items) if queue.finished.is_some_and(|done| done < items) => {
                    Progress::Finishing(items)
                }
                Some(_) => Progress::Drained,
            };
            // A later queue that never had a backlog does not delay the result.
            if progress == Progress::Drained && (previous.is_some() || self.drained_at.is_none()) {
                self.drained_at = Some(at);
            }
            self.queues.insert(name, progress);
        }
    }

    pub(super) fn has_items(&self) -> bool {
        !self.queues.is_empty()
    }

    fn drained_at(&self) -> Option<Duration> {
        let is_drained = self
            .queues
            .values()
            .all(|progress| *progress == Progress::Drained);
        self.drained_at.filter(|_| is_drained)
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.drained_at()
            .is_some_and(|at| self.sampled_at >= at + CONFIRMATION)
    }

    /// Returns `None` if no queue has received an item.
    pub(super) fn result(&self) -> Option<Elapsed> {
        let drained = self.drained_at().map(Elapsed::Exact);
        drained.or(self
            .has_items()
            .then_some(Elapsed::AtLeast(self.sampled_at)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each sample is one second later, and has the depth, the adds and the finished items of each queue.
    fn drain(samples: &[&[[u32; 3]]]) -> Option<Elapsed> {
        let mut drain = QueueDrain::default();
        for (second, queues) in (0..).zip(samples) {
            let lines = queues.iter().enumerate().flat_map(|(queue, values)| {
                let series = [DEPTH, ADDS, FINISHED].into_iter().zip(values);
                series.map(move |(name, value)| {
                    format!("kubevirt_{name}{{name=\"{queue}\"}} {value}")
                })
            });
            let text = Vec::from_iter(lines).join("\n");
            drain.add(Duration::from_secs(second), parse(text.as_bytes()).unwrap());
        }
        drain.result()
    }

    #[test]
    fn expects_queues_only_from_client_go() {
        for (text, lacks_queues) in [
            ("process_cpu_seconds_total 1", true),
            ("rest_client_requests_total{code=\"200\"} 1", false),
            ("workqueue_depth{name=\"a\"} 0", false),
        ] {
            let mut drain = QueueDrain::default();
            drain.add(Duration::ZERO, parse(text.as_bytes()).unwrap());
            assert_eq!(drain.lacks_queues, lacks_queues, "{text}");
            assert_eq!(drain.result(), None, "{text}");
        }
    }

    #[test]
    fn finds_the_end_of_the_initial_backlog() {
        let exact = |seconds| Some(Elapsed::Exact(Duration::from_secs(seconds)));
        let cases: [(&str, &[&[[u32; 3]]], _); 7] = [
            ("no item", &[&[], &[[0, 0, 0]]], None),
            (
                "before the sync",
                &[&[[0, 0, 0]], &[[8, 9, 0]], &[[0, 9, 9]]],
                exact(2),
            ),
            (
                "in progress",
                &[&[[0, 9, 0]], &[[0, 9, 8]], &[[0, 9, 9]]],
                exact(2),
            ),
            (
                "steady flow",
                &[&[[0, 9, 8]], &[[1, 20, 18]], &[[2, 30, 27]]],
                exact(1),
            ),
            (
                "late backlog",
                &[
                    &[[0, 1, 1]],
                    &[[0, 1, 1], [5, 6, 0]],
                    &[[0, 1, 1], [0, 6, 6]],
                ],
                exact(2),
            ),
            (
                "late item",
                &[&[[0, 1, 1]], &[[0, 1, 1], [0, 1, 1]]],
                exact(0),
            ),
            (
                "never",
                &[&[[8, 9, 0]], &[[9, 20, 10]]],
                Some(Elapsed::AtLeast(Duration::from_secs(1))),
            ),
        ];
        for (name, samples, expected) in cases {
            assert_eq!(drain(samples), expected, "{name}");
        }
    }
}
