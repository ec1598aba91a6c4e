use super::*;
use crate::report_store::DirectoryStore;

fn fixture(count: u32, timeout_ms: u64) -> (tempfile::TempDir, DirectoryStore, Plan) {
    let directory = tempfile::tempdir().unwrap();
    let store = DirectoryStore::new(directory.path());
    let mut plan = Plan::new("g", "r", count, 1);
    plan.ready_timeout_ms = timeout_ms;
    (directory, store, plan)
}

fn ready_status() -> StatusMessage {
    StatusMessage::new(PodState::Ready, "r", "n")
}

fn agreed_start(start_unix_us: u64, margin_ms: u64) -> AgreedStart {
    AgreedStart {
        start_unix_us,
        margin_ms,
        ready: 1,
        missing: Vec::new(),
        leader: 0,
    }
}

#[test]
fn every_runner_can_become_leader_before_timeout() {
    for count in [1, 2, 31, 32, 1_000, 10_000, 100_000] {
        let plan = Plan::new("g", "r", count, 1);
        let (poll_interval, leader_timeout) = (
            Duration::from_secs_f64((f64::from(count) / 500.0).max(0.25)),
            Duration::from_secs(3),
        );
        let delay_for =
            |runner| leader_takeover_delay(&plan, runner, poll_interval, leader_timeout);
        let delays: Vec<Duration> = (0..count).map(delay_for).collect();
        assert!(delays.is_sorted(), "{count}");
        assert_eq!(delays[0], Duration::ZERO);
        let deadline = plan.ready_timeout() + START_GRACE_PERIOD;
        assert!(delays.iter().all(|delay| *delay < deadline), "{count}");
    }
    let plan = Plan::new("g", "r", 5, 1);
    let second =
        leader_takeover_delay(&plan, 1, Duration::from_millis(250), Duration::from_secs(3));
    assert!(second < Duration::from_secs(10), "{second:?}");
}

async fn run_barrier(
    store: &DirectoryStore,
    plan: &Plan,
    runners: impl IntoIterator<Item = u32>,
) -> Vec<Result<AgreedStart, BarrierError>> {
    let mut tasks = tokio::task::JoinSet::new();
    for runner in runners {
        let (store, plan) = (Store::Directory(store.clone()), plan.clone());
        tasks.spawn(async move {
            agree_on_start(
                &store,
                &plan,
                runner,
                &ready_status(),
                None,
                &StopSignal::new(),
            )
            .await
        });
    }
    tasks.join_all().await
}

#[tokio::test]
async fn all_runners_agree_on_one_future_start_time() {
    let (_directory, store, plan) = fixture(5, 10_000);
    let before = now_us();
    let starts = run_barrier(&store, &plan, 0..5).await;
    let first = starts[0].as_ref().unwrap();
    assert!(first.start_unix_us > before && first.missing.is_empty());
    assert_eq!((first.ready, first.leader), (5, 0));
    assert!(starts.iter().all(|start| start.as_ref().unwrap() == first));
}

#[tokio::test]
async fn next_runner_takes_over_from_dead_leader() {
    let (_directory, store, plan) = fixture(4, 10_000);
    store.mark_dead(0).unwrap();
    let starts = run_barrier(&store, &plan, 1..4).await;
    for start in starts {
        let start = start.unwrap();
        assert_eq!((start.ready, start.missing, start.leader), (3, vec![0], 1));
    }
}

#[tokio::test]
async fn late_runner_is_excluded_after_ready_timeout() {
    let (_directory, store, plan) = fixture(3, 1_500);
    let starts = run_barrier(&store, &plan, [0, 2]).await;
    for start in starts {
        let start = start.unwrap();
        assert_eq!((start.ready, start.missing), (2, vec![1]));
    }
}

#[tokio::test]
async fn late_runner_starts_unless_its_load_is_too_short() {
    let (_directory, store, plan) = fixture(2, 10_000);
    let store = Store::Directory(store);
    let start = agreed_start(now_us() - 5_000_000, 0);
    store.propose_start(&start, Duration::MAX).await.unwrap();
    let (status, stop) = (ready_status(), StopSignal::new());
    let join = |seconds| {
        let phase = Some(Duration::from_secs(seconds));
        agree_on_start(&store, &plan, 1, &status, phase, &stop)
    };
    assert_eq!(join(3_600).await.unwrap(), start);
    let late = join(20).await;
    assert!(matches!(late, Err(BarrierError::Late { .. })), "{late:?}");
}

#[tokio::test]
async fn margin_covers_round_trip_of_slowest_runner() {
    let (_directory, store, plan) = fixture(2, 10_000);
    let slow = StatusMessage {
        round_trip_ms: 1_500,
        ..ready_status()
    };
    let as_store = Store::Directory(store.clone());
    as_store.post_status(1, &slow).await.unwrap();
    let before = now_us();
    let start = run_barrier(&store, &plan, [0]).await.remove(0).unwrap();
    assert!(start.margin_ms >= 9_000, "{start:?}");
    assert!(start.start_unix_us >= before + 9_000_000, "{start:?}");
}

#[test]
fn reads_messages_without_margin_and_round_trip() {
    let start = r#"{"start_unix_us": 7, "ready": 1, "missing": [], "by": 0}"#;
    let start: AgreedStart = serde_json::from_str(start).unwrap();
    assert_eq!(start, agreed_start(7, 0));
    let status = r#"{"state": "ready", "name": "r", "node": "n", "ready_unix_us": 0, "message": "",
        "parts": 0, "bytes": 0, "sha256": ""}"#;
    let status: StatusMessage = serde_json::from_str(status).unwrap();
    assert_eq!(status, ready_status());
}

#[tokio::test]
async fn barrier_does_not_wait_for_failed_runner() {
    let (_directory, store, plan) = fixture(3, 60_000);
    let failed = StatusMessage::new(PodState::Failed, "r", "n");
    let as_store = Store::Directory(store.clone());
    as_store.post_status(1, &failed).await.unwrap();
    let later = tokio::spawn({
        let (store, plan) = (as_store, plan.clone());
        async move {
            // Become ready after the leader, so that the leader has to wait for this runner.
            while store.read_status(0).await.unwrap().is_none() {
                tokio::task::yield_now().await;
            }
            agree_on_start(&store, &plan, 2, &ready_status(), None, &StopSignal::new()).await
        }
    });
    let starts = run_barrier(&store, &plan, [0]).await;
    assert_eq!(starts[0].as_ref().unwrap().missing, [1]);
    assert_eq!(later.await.unwrap().unwrap().ready, 2);
}

#[test]
fn detects_clock_skew_from_start_time() {
    let now_us = 1_000_000_000_u64;
    let validate = |ahead_ms: i64, margin_ms| {
        let start = agreed_start(now_us.saturating_add_signed(ahead_ms * 1000), margin_ms);
        let tolerance = lateness_tolerance(None);
        validate_start_time(start, now_us, Duration::from_secs(2), tolerance)
    };
    for (ahead_ms, margin_ms) in [(-400, 2_000), (6_000, 0), (6_000, 2_000), (19_000, 15_000)] {
        validate(ahead_ms, margin_ms).unwrap();
    }
    for (ahead_ms, margin_ms, expected) in [
        (6_001, 0, "clock is behind"),
        (19_001, 15_000, "clock is behind"),
        (-1_001, 2_000, "clock is ahead"),
    ] {
        let error = validate(ahead_ms, margin_ms).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn runner_with_corrupt_status_counts_as_not_ready() {
    let (directory, store, plan) = fixture(2, 600);
    std::fs::write(directory.path().join("runner-1.json"), "{").unwrap();
    let starts = run_barrier(&store, &plan, [0]).await;
    let start = starts[0].as_ref().unwrap();
    assert_eq!((start.ready, &start.missing), (1, &vec![1]));
}

#[tokio::test]
async fn stop_cancels_barrier_wait() {
    let (_directory, store, plan) = fixture(2, 60_000);
    let stop = StopSignal::new();
    stop.stop();
    let result = agree_on_start(
        &Store::Directory(store),
        &plan,
        0,
        &ready_status(),
        None,
        &stop,
    )
    .await;
    assert!(matches!(result, Err(BarrierError::Stopped)), "{result:?}");
}

/// A server with one ConfigMap. It delays each response, and rejects patches with 429 for a while.
struct BusyServer {
    listener: tokio::net::TcpListener,
    started: Instant,
    busy_for: Duration,
    latency: Duration,
    data: serde_json::Value,
    version: u32,
}

impl BusyServer {
    async fn serve(mut self) {
        use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _};
        loop {
            let (stream, _) = self.listener.accept().await.unwrap();
            let mut stream = tokio::io::BufReader::new(stream);
            let (mut head, mut length) = (String::new(), 0);
            loop {
                let mut line = String::new();
                stream.read_line(&mut line).await.unwrap();
                let lower = line.to_ascii_lowercase();
                if let Some(text) = lower.strip_prefix("content-length:") {
                    length = text.trim().parse().unwrap();
                }
                if line.trim().is_empty() {
                    break;
                }
                head.push_str(&line);
            }
            let mut body = vec![0; length];
            stream.read_exact(&mut body).await.unwrap();
            sleep(self.latency).await;
            let (status, response_body) = self.respond(&head, &body);
            let text = response_body.to_string();
            let response = format!(
                "HTTP/1.1 {status}\r\nContent-Type: application/json\r\nRetry-After: 1\r\n\
                 Connection: close\r\nContent-Length: {}\r\n\r\n{text}",
                text.len()
            );
            // The client may have timed out.
            stream.write_all(response.as_bytes()).await.ok();
            stream.shutdown().await.ok();
        }
    }

    fn respond(&mut self, head: &str, body: &[u8]) -> (&'static str, serde_json::Value) {
        use serde_json::json;
        for (path, version, plural, kind) in [
            ("GET /api/v1 ", "v1", "configmaps", "ConfigMap"),
            ("GET /apis/batch/v1 ", "batch/v1", "jobs", "Job"),
        ] {
            if head.starts_with(path) {
                let resources = json!([{
                    "name": plural, "singularName": "", "namespaced": true, "kind": kind,
                    "verbs": ["get", "patch"],
                }]);
                let list = json!({
                    "kind": "APIResourceList", "groupVersion": version, "resources": resources,
                });
                return ("200 OK", list);
            }
        }
        if head.starts_with("PATCH ") {
            if self.started.elapsed() < self.busy_for {
                let status = json!({"kind": "Status", "status": "Failure", "code": 429});
                return ("429 Too Many Requests", status);
            }
            let patch: serde_json::Value = serde_json::from_slice(body).unwrap();
            self.data = patch["data"].clone();
            self.version += 1;
        }
        let object = json!({
            "metadata": {"name": "g.start", "resourceVersion": self.version.to_string()},
            "data": self.data,
        });
        ("200 OK", object)
    }
}

/// Returns the start time of a single runner whose store is a [`BusyServer`].
async fn start_time_with_server(busy_for: Duration, latency: Duration) -> AgreedStart {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = BusyServer {
        listener,
        started: Instant::now(),
        busy_for,
        latency,
        data: serde_json::json!({}),
        version: 1,
    };
    let text = format!(
        "{{current-context: c, contexts: [{{name: c, context: {{cluster: c}}}}], \
         clusters: [{{name: c, cluster: {{server: '{url}'}}}}]}}"
    );
    let source = kperf_cluster::TargetSource::from_kubeconfig_text(&text).unwrap();
    let resolved = kperf_cluster::resolve(&source).await.unwrap();
    let cluster = kperf_cluster::api::Cluster::new(&resolved.target).unwrap();
    let store = crate::report_store::ClusterStore::new(cluster, "n", "g", StopSignal::new());
    let plan = Plan::new("g", "r", 1, 1);
    let serving = tokio::spawn(server.serve());
    let store = Store::Cluster(store);
    let margin = StartMargin::new(store.min_start_margin(1), store.poll_interval(1));
    let start = wait_for_start_time(&store, &plan, 0, margin).await;
    serving.abort();
    start.unwrap()
}

#[tokio::test]
async fn start_time_stays_in_future_after_429_retries() {
    let longer_than_margin = Duration::from_millis(2_500);
    let start = start_time_with_server(longer_than_margin, Duration::ZERO).await;
    assert!(start.start_unix_us > now_us(), "{start:?}");
}

/// With this latency, a proposal cannot be confirmed within half of the minimum margin.
#[tokio::test]
async fn margin_grows_with_server_latency() {
    let latency = Duration::from_millis(600);
    let start = start_time_with_server(Duration::ZERO, latency).await;
    // A runner that has just missed the write needs the rest of that read, one poll interval, and another read.
    let needed = latency * 2 + Duration::from_millis(250);
    assert!(
        start.start_unix_us > now_us() + to_micros(needed),
        "{start:?}"
    );
}
