//! A controller for the Widget of `examples/operators/custom-resource.yaml`, with known delays and metrics. It shares no
//! code with kperf-host.

use std::{
    collections::HashSet,
    io::{self, BufRead as _, BufReader, Write as _},
    net::TcpStream,
    path::Path,
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
    thread,
    time::{Duration, Instant},
};

use kperf_control_plane::Client;
use serde_json::{Value, json};

use crate::fault_injection::tcp_server::TcpServer;

/// How long the controller waits before it reacts to a create, an update or a delete.
pub const DELAY: Duration = Duration::from_millis(50);
/// What each reconcile adds to the counters. A create also counts as one error.
pub const CPU_SECONDS_PER_RECONCILE: f64 = 0.25;
pub const QUEUE_SECONDS_PER_RECONCILE: f64 = 0.125;
pub const REQUESTS_PER_RECONCILE: u64 = 2;
/// The gauges have these values in the second scrape, and lower values in all others.
pub const PEAK_MEMORY_BYTES: u64 = 96 << 20;
pub const PEAK_QUEUE_DEPTH: u64 = 7;
pub const FINALIZER: &str = "example.com/cleanup";

const API: &str = "/apis/example.com/v1";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Behaviour {
    /// Writes `observedGeneration` into the status.
    GenerationInStatus,
    /// Writes `observedGeneration` into the condition `Ready`.
    GenerationInCondition,
    /// Sets `Ready` to `False`, with the reason `NoCapacity`.
    NeverReady,
    /// Makes objects ready, but reacts neither to updates nor to deletes.
    OnlyCreates,
    /// Like `GenerationInStatus`, but a slightly younger replica serves all scrapes after the first.
    TwoReplicas,
    /// Like `GenerationInStatus`, but a replica that is not the leader serves the scrapes.
    Standby,
    /// Writes `observedGeneration` as a string.
    GenerationAsString,
    /// Observes an update, but sets `Ready` to `False`.
    FailsUpdates,
    /// First creates a Widget with the same labels, which becomes ready before its parent.
    CreatesChildren,
    /// Never reconciles the Widget with the index 0.
    IgnoresFirstObject,
    /// Reconciles each Widget again after every [`DELAY`], and writes a new counter into its status.
    ReconcilesEndlessly,
    /// Follows the annotations of each Widget. It sets the condition `Scheduled` after `schedule-ms`, and `Ready` after a further
    /// `ready-ms`; with 0, in the same write. `fail`, `stall` and `slow` list the indices, separated by spaces, of the Widgets that
    /// fail after `Scheduled`, that stop there, and that take `slow-ms` longer. With `keep`, finalizers remain.
    Scripted,
    /// Like `GenerationInStatus`, with one worker that takes [`DELAY`] for each new Widget.
    OneWorker,
    /// Like `GenerationInStatus`, but each new Widget takes a token from a bucket that gains one every [`DELAY`].
    RateLimited { burst: u32 },
}

/// Reconciles all Widgets until it is dropped. The CRD may be created later.
pub struct WidgetController {
    state: Arc<State>,
    metrics_server: TcpServer,
}

struct State {
    client: Client,
    behaviour: Behaviour,
    reconciles: AtomicU64,
    creates: AtomicU64,
    /// When the worker of [`Behaviour::OneWorker`] has finished its queue.
    worker_free_at: Mutex<Instant>,
    /// When the bucket of [`Behaviour::RateLimited`] is full again.
    bucket_full_at: Mutex<Instant>,
    /// The header lines of each scrape.
    scrapes: Mutex<Vec<Vec<String>>>,
}

impl WidgetController {
    #[must_use]
    pub fn start(kubeconfig: &Path, behaviour: Behaviour) -> Self {
        let state = Arc::new(State {
            client: Client::from_kubeconfig(kubeconfig).unwrap(),
            behaviour,
            reconciles: AtomicU64::new(0),
            creates: AtomicU64::new(0),
            worker_free_at: Mutex::new(Instant::now()),
            bucket_full_at: Mutex::new(Instant::now()),
            scrapes: Mutex::default(),
        });
        let weak = Arc::downgrade(&state);
        thread::spawn(move || watch(&weak));
        let served = Arc::clone(&state);
        let metrics_server =
            TcpServer::start(move |stream, _| served.serve_metrics(&stream)).unwrap();
        Self {
            state,
            metrics_server,
        }
    }

    #[must_use]
    pub fn metrics_port(&self) -> u16 {
        self.metrics_server.port()
    }

    #[must_use]
    pub fn metrics_url(&self) -> String {
        format!("http://127.0.0.1:{}/metrics", self.metrics_port())
    }

    /// Returns the header lines of each scrape so far.
    #[must_use]
    pub fn scrapes(&self) -> Vec<Vec<String>> {
        self.state.scrapes.lock().unwrap().clone()
    }
}

fn watch(state: &Weak<State>) {
    let mut handled = HashSet::new();
    let path = format!("{API}/widgets?watch=true");
    while let Some(response) = state.upgrade().map(|state| {
        state
            .client
            .open("GET", &path, &[], None, Duration::from_secs(300))
    }) {
        let Some(response) = response.ok().filter(|response| response.status == 200) else {
            thread::sleep(DELAY);
            continue;
        };
        for line in BufReader::new(response.body).lines().map_while(Result::ok) {
            let event: Value = serde_json::from_str(&line).unwrap_or_default();
            let metadata = event["object"]["metadata"].clone();
            let change = json!([
                metadata["uid"],
                metadata["generation"],
                metadata["deletionTimestamp"]
            ]);
            if (event["type"] == "ADDED" || event["type"] == "MODIFIED")
                && handled.insert(change.to_string())
                && let Some(state) = state.upgrade()
            {
                thread::spawn(move || state.reconcile(&metadata));
            }
        }
    }
}

impl State {
    fn reconcile(&self, metadata: &Value) -> anyhow::Result<()> {
        let text = |key: &str| metadata[key].as_str().unwrap_or_default();
        let path = format!(
            "{API}/namespaces/{}/widgets/{}",
            text("namespace"),
            text("name")
        );
        let is_deleted = metadata["deletionTimestamp"].is_string();
        let is_new = metadata["generation"] == 1 && !is_deleted;
        if self.behaviour == Behaviour::Scripted && is_new {
            return self.follow_script(&path, metadata);
        }
        if self.behaviour == Behaviour::Scripted && metadata["annotations"]["keep"].is_string() {
            return Ok(());
        }
        if self.behaviour == Behaviour::OneWorker && is_new {
            let mut free_at = self.worker_free_at.lock().unwrap();
            let start = Instant::now().max(*free_at);
            *free_at = start + DELAY;
            drop(free_at);
            thread::sleep(start.saturating_duration_since(Instant::now()));
        }
        if let Behaviour::RateLimited { burst } = self.behaviour
            && is_new
        {
            let mut full_at = self.bucket_full_at.lock().unwrap();
            *full_at = Instant::now().max(*full_at) + DELAY;
            let wait = full_at.saturating_duration_since(Instant::now() + DELAY * burst);
            drop(full_at);
            thread::sleep(wait);
        }
        if (self.behaviour == Behaviour::OnlyCreates && !is_new)
            || (self.behaviour == Behaviour::IgnoresFirstObject && text("name").ends_with("-0"))
        {
            return Ok(());
        }
        if self.behaviour == Behaviour::CreatesChildren
            && is_new
            && !text("name").ends_with("-child")
        {
            let child = json!({"apiVersion": "example.com/v1", "kind": "Widget", "spec": {"size": 1},
                "metadata": {"name": format!("{}-child", text("name")), "labels": metadata["labels"]}});
            self.client
                .post(
                    &format!("{API}/namespaces/{}/widgets", text("namespace")),
                    &child,
                )?
                .error_for_status()?;
            thread::sleep(DELAY * 20);
        }
        thread::sleep(DELAY);
        self.reconciles.fetch_add(1, SeqCst);
        self.creates.fetch_add(u64::from(is_new), SeqCst);
        if is_deleted {
            self.client
                .merge_patch(&path, &json!({"metadata": {"finalizers": null}}))?;
            return Ok(());
        }
        if is_new {
            self.client
                .merge_patch(&path, &json!({"metadata": {"finalizers": [FINALIZER]}}))?;
        }
        let generation = &metadata["generation"];
        let status = match self.behaviour {
            Behaviour::NeverReady => {
                json!({"conditions": [{"type": "Ready", "status": "False", "reason": "NoCapacity"}]})
            }
            Behaviour::GenerationInCondition => {
                json!({"conditions": [{"type": "Ready", "status": "True", "observedGeneration": generation}]})
            }
            Behaviour::GenerationAsString => {
                json!({"observedGeneration": generation.to_string(), "conditions": [{"type": "Ready", "status": "True"}]})
            }
            Behaviour::FailsUpdates if !is_new => {
                json!({"observedGeneration": generation, "conditions": [{"type": "Ready", "status": "False", "reason": "UpgradeFailed"}]})
            }
            _ => {
                json!({
                    "phase": "Running",
                    "observedGeneration": generation,
                    "conditions": [{"type": "Ready", "status": "True"}],
                })
            }
        };
        self.client
            .merge_patch(&format!("{path}/status"), &json!({"status": status}))?;
        if self.behaviour == Behaviour::ReconcilesEndlessly && is_new {
            self.reconcile_until_gone(&path)?;
        }
        Ok(())
    }

    fn follow_script(&self, path: &str, metadata: &Value) -> anyhow::Result<()> {
        let script = |key: &str| metadata["annotations"][key].as_str().unwrap_or_default();
        let delay = |key| Duration::from_millis(script(key).parse().unwrap_or(0));
        let index = metadata["name"]
            .as_str()
            .and_then(|name| name.rsplit('-').next());
        let is_listed = |key| script(key).split(' ').any(|listed| Some(listed) == index);
        let write = |ready: Value| {
            let conditions = [json!({"type": "Scheduled", "status": "True"}), ready];
            let patch = json!({"status": {"observedGeneration": 1, "conditions": conditions}});
            self.client.merge_patch(&format!("{path}/status"), &patch)
        };
        thread::sleep(delay("schedule-ms") + delay("slow-ms") * u32::from(is_listed("slow")));
        if is_listed("stall") || !delay("ready-ms").is_zero() {
            write(
                json!({"type": "Ready", "status": "Unknown", "reason": "NoCapacity", "message": "the pool is full"}),
            )?;
            thread::sleep(delay("ready-ms"));
        }
        if is_listed("fail") {
            write(json!({"type": "Ready", "status": "False", "reason": "ImageMissing"}))?;
        } else if !is_listed("stall") {
            write(json!({"type": "Ready", "status": "True"}))?;
        }
        Ok(())
    }

    fn reconcile_until_gone(&self, path: &str) -> anyhow::Result<()> {
        loop {
            thread::sleep(DELAY);
            let patch = json!({"status": {"reconciles": self.reconciles.fetch_add(1, SeqCst)}});
            let response = self.client.merge_patch(&format!("{path}/status"), &patch)?;
            response.error_for_status()?;
        }
    }

    /// No counter starts at 0, and a controller named `other` has series too.
    fn serve_metrics(&self, mut stream: &TcpStream) -> io::Result<()> {
        let lines = BufReader::new(stream).lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let mut scrapes = self.scrapes.lock().unwrap();
        scrapes.push(head);
        let (memory, depth) = match scrapes.len() {
            2 => (PEAK_MEMORY_BYTES, PEAK_QUEUE_DEPTH),
            _ => (1 << 20, 0),
        };
        let is_second_replica = self.behaviour == Behaviour::TwoReplicas && scrapes.len() > 1;
        let start_time = if is_second_replica {
            "1700000007.9"
        } else {
            "1.7e+09"
        };
        let reconciles = 1000 + self.reconciles.load(SeqCst);
        let errors = 10 + self.creates.load(SeqCst);
        let cpu = reconciles as f64 * CPU_SECONDS_PER_RECONCILE;
        let wait = reconciles as f64 * QUEUE_SECONDS_PER_RECONCILE;
        let (successes, other_requests) = (
            reconciles - errors,
            reconciles * (REQUESTS_PER_RECONCILE - 1),
        );
        let is_leader = u8::from(self.behaviour != Behaviour::Standby);
        let body = format!(
            r#"# TYPE process_cpu_seconds_total counter
process_cpu_seconds_total {cpu}
process_resident_memory_bytes {memory}
process_start_time_seconds {start_time}
leader_election_master_status{{name="widget"}} {is_leader}
workqueue_depth{{controller="widget",name="widget"}} {depth}
workqueue_depth{{controller="other",name="other"}} 500
workqueue_queue_duration_seconds_sum{{controller="widget",name="widget"}} {wait}
workqueue_queue_duration_seconds_count{{controller="widget",name="widget"}} {reconciles}
controller_runtime_reconcile_total{{controller="widget",result="success"}} {successes}
controller_runtime_reconcile_total{{controller="widget",result="error"}} {errors}
controller_runtime_reconcile_errors_total{{controller="widget"}} {errors}
controller_runtime_reconcile_errors_total{{controller="other"}} {reconciles}
rest_client_requests_total{{code="200",method="GET"}} {reconciles}
rest_client_requests_total{{code="200",method="PATCH"}} {other_requests}
"#
        );
        let length = body.len();
        write!(
            stream,
            "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n{body}"
        )
    }
}
