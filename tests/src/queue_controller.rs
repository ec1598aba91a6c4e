//! A controller for Widgets with a work queue, whose metrics are measured like client-go's.

use std::{
    io::{BufRead as _, BufReader},
    iter,
    path::Path,
    sync::{Arc, Mutex, mpsc},
    thread,
    time::{Duration, Instant},
};

use kperf_control_plane::Client;
use serde_json::{Value, json};

use crate::metrics_endpoint::MetricsEndpoint;

const API: &str = "/apis/example.com/v1";

#[derive(Clone, Copy, Debug, Default)]
pub struct Settings {
    /// How long each reconcile waits for the rate limiter.
    pub limiter_wait: Duration,
    pub has_limiter_metric: bool,
    /// If set, only this many reconciles wait for the rate limiter.
    pub throttled_reconciles: Option<usize>,
    /// The number of workers besides the first.
    pub spare_workers: usize,
    /// How long a terminating Widget keeps its finalizers. This time is in no queue.
    pub grace_period: Duration,
    /// Precedes the name of each metric.
    pub prefix: &'static str,
}

struct Item {
    /// The URL path of the Widget.
    path: String,
    added: Instant,
    limiter_wait: Duration,
}

#[derive(Default)]
struct Counters {
    reconciles: u32,
    queued: Duration,
    working: Duration,
    limited: Duration,
}

/// Makes each new Widget ready, until the API server ends its watch.
pub struct QueueController {
    pub endpoint: MetricsEndpoint,
}

impl QueueController {
    #[must_use]
    pub fn start(kubeconfig: &Path, settings: Settings) -> Self {
        let client = Arc::new(Client::from_kubeconfig(kubeconfig).unwrap());
        let (sender, queue) = mpsc::channel();
        watch(Arc::clone(&client), settings, sender);
        let queue = Arc::new(Mutex::new(queue));
        let served = Arc::new(Mutex::new(Counters::default()));
        for _ in 0..=settings.spare_workers {
            let (client, queue) = (Arc::clone(&client), Arc::clone(&queue));
            let counters = Arc::clone(&served);
            thread::spawn(move || {
                let next_item = || queue.lock().unwrap().recv();
                while let Ok(item) = next_item() {
                    reconcile(&client, &item, &counters);
                }
            });
        }
        let endpoint = MetricsEndpoint::start(move |_| served.lock().unwrap().render(settings));
        Self { endpoint }
    }
}

/// Returns once the watch is open.
fn watch(client: Arc<Client>, settings: Settings, queue: mpsc::Sender<Item>) {
    let path = format!("{API}/widgets?watch=true");
    let watch = client.open("GET", &path, &[], None, Duration::from_secs(300));
    let events = BufReader::new(watch.unwrap().body).lines();
    let throttled_reconciles = settings.throttled_reconciles.unwrap_or(usize::MAX);
    let mut waits = iter::repeat_n(settings.limiter_wait, throttled_reconciles);
    thread::spawn(move || {
        for line in events.map_while(Result::ok) {
            let event: Value = serde_json::from_str(&line).unwrap_or_default();
            let metadata = &event["object"]["metadata"];
            let [namespace, name] =
                ["namespace", "name"].map(|key| metadata[key].as_str().unwrap_or_default());
            let path = format!("{API}/namespaces/{namespace}/widgets/{name}");
            if event["type"] == "ADDED" {
                let item = Item {
                    path,
                    added: Instant::now(),
                    limiter_wait: waits.next().unwrap_or_default(),
                };
                queue.send(item).ok();
            } else if event["type"] == "MODIFIED" && metadata["deletionTimestamp"].is_string() {
                let client = Arc::clone(&client);
                thread::spawn(move || {
                    thread::sleep(settings.grace_period);
                    let patch = json!({"metadata": {"finalizers": null}});
                    client.merge_patch(&path, &patch).ok();
                });
            }
        }
    });
}

fn reconcile(client: &Client, item: &Item, counters: &Mutex<Counters>) {
    let started = Instant::now();
    thread::sleep(item.limiter_wait);
    let limited = started.elapsed();
    let path = format!("{}/status", item.path);
    let patch = json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}});
    client.merge_patch(&path, &patch).ok();
    let mut counters = counters.lock().unwrap();
    counters.reconciles += 1;
    counters.queued += started - item.added;
    counters.working += started.elapsed();
    counters.limited += limited;
}

impl Counters {
    /// A queue named `unused` has series too.
    fn render(&self, settings: Settings) -> String {
        let count = self.reconciles;
        let [queued, working, limited] =
            [self.queued, self.working, self.limited].map(|time| time.as_secs_f64());
        let mut lines = vec![format!(
            r#"rest_client_requests_total{{code="200",method="PATCH"}} {count}"#
        )];
        for (name, count, queued, working) in
            [("widget", count, queued, working), ("unused", 7, 9.0, 9.0)]
        {
            lines.extend([
                format!(r#"workqueue_adds_total{{name="{name}"}} {count}"#),
                format!(r#"workqueue_queue_duration_seconds_sum{{name="{name}"}} {queued}"#),
                format!(r#"workqueue_queue_duration_seconds_count{{name="{name}"}} {count}"#),
                format!(r#"workqueue_work_duration_seconds_sum{{name="{name}"}} {working}"#),
                format!(r#"workqueue_work_duration_seconds_count{{name="{name}"}} {count}"#),
            ]);
        }
        let limiter = format!("rest_client_rate_limiter_duration_seconds_sum {limited}");
        lines.extend(settings.has_limiter_metric.then_some(limiter));
        let lines = Vec::from_iter(
            lines
                .iter()
                .map(|line| format!("{}{line}\n", settings.prefix)),
        );
        format!(
            "process_cpu_seconds_total 1\nprocess_resident_memory_bytes 1e6\n{}",
            lines.concat()
        )
    }
}
