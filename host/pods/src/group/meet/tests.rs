use super::*;
use crate::store::DirectoryStore;

fn world(count: u32, timeout_ms: u64) -> (tempfile::TempDir, DirectoryStore, Plan) {
    let folder = tempfile::tempdir().unwrap();
    let store = DirectoryStore::new(folder.path());
    let mut plan = Plan::new("g", "r", count, 1);
    plan.ready_timeout_ms = timeout_ms;
    (folder, store, plan)
}

fn mail() -> Mail {
    Mail::new(MailState::Ready, "r", "n")
}

#[test]
fn every_runner_would_lead_in_time() {
    for count in [1, 2, 31, 32, 1_000, 10_000, 100_000] {
        let plan = Plan::new("g", "r", count, 1);
        let (poll, patience) = (
            Duration::from_secs_f64((f64::from(count) / 500.0).max(0.25)),
            Duration::from_secs(3),
        );
        let after = |runner| leads_after(&plan, runner, poll, patience);
        let all: Vec<Duration> = (0..count).map(after).collect();
        assert!(all.is_sorted(), "{count}");
        assert_eq!(all[0], Duration::ZERO);
        let ends = plan.ready_timeout() + LAST_WAIT;
        assert!(all.iter().all(|after| *after < ends), "{count}");
    }
    let plan = Plan::new("g", "r", 5, 1);
    let second = leads_after(&plan, 1, Duration::from_millis(250), Duration::from_secs(3));
    assert!(second < Duration::from_secs(10), "{second:?}");
}

async fn all(
    store: &DirectoryStore,
    plan: &Plan,
    runners: impl IntoIterator<Item = u32>,
) -> Vec<Result<Start, MeetError>> {
    let mut met = tokio::task::JoinSet::new();
    for runner in runners {
        let (store, plan) = (Store::Directory(store.clone()), plan.clone());
        met.spawn(async move { meet(&store, &plan, runner, &mail(), &Stop::new()).await });
    }
    met.join_all().await
}

#[tokio::test]
async fn all_get_one_start_that_is_ahead() {
    let (_folder, store, plan) = world(5, 10_000);
    let before = now_us();
    let starts = all(&store, &plan, 0..5).await;
    let first = starts[0].as_ref().unwrap();
    assert!(first.start_unix_us > before && first.missing.is_empty());
    assert_eq!((first.ready, first.by), (5, 0));
    assert!(starts.iter().all(|start| start.as_ref().unwrap() == first));
}

#[tokio::test]
async fn the_next_leads_when_the_first_is_dead() {
    let (_folder, store, plan) = world(4, 10_000);
    store.note_dead(0).unwrap();
    let starts = all(&store, &plan, 1..4).await;
    for start in starts {
        let start = start.unwrap();
        assert_eq!((start.ready, start.missing, start.by), (3, vec![0], 1));
    }
}

#[tokio::test]
async fn who_does_not_come_is_left_behind_and_does_not_run() {
    let (_folder, store, plan) = world(3, 1_500);
    let starts = all(&store, &plan, [0, 2]).await;
    for start in starts {
        let start = start.unwrap();
        assert_eq!((start.ready, start.missing), (2, vec![1]));
    }
    let store = Store::Directory(store);
    sleep(store.margin(plan.count) + Duration::from_millis(100)).await;
    let late = meet(&store, &plan, 1, &mail(), &Stop::new()).await;
    assert!(matches!(late, Err(MeetError::Late(_))), "{late:?}");
}

#[tokio::test]
async fn one_that_failed_is_not_waited_for() {
    let (_folder, store, plan) = world(3, 60_000);
    let failed = Mail::new(MailState::Failed, "r", "n");
    let as_store = Store::Directory(store.clone());
    as_store.post(1, &failed).await.unwrap();
    let later = tokio::spawn({
        let (store, plan) = (as_store, plan.clone());
        async move {
            sleep(Duration::from_millis(300)).await;
            meet(&store, &plan, 2, &mail(), &Stop::new()).await
        }
    });
    let starts = all(&store, &plan, [0]).await;
    assert_eq!(starts[0].as_ref().unwrap().missing, [1]);
    assert_eq!(later.await.unwrap().unwrap().ready, 2);
}

#[test]
fn a_start_far_ahead_is_another_clocks() {
    let start = |start_unix_us| Start {
        start_unix_us,
        ready: 1,
        missing: Vec::new(),
        by: 0,
    };
    let margin = Duration::from_secs(2);
    let at = |ms: u64| in_time(start(1_000_000_000 + ms * 1000), 1_000_000_000, margin);
    at(2_000).unwrap();
    at(5_000).unwrap();
    let error = at(3_600_000).unwrap_err().to_string();
    assert!(error.contains("clock is behind"), "{error}");
    let error = in_time(start(1), 2_000_001, margin).unwrap_err();
    assert!(error.to_string().contains("clock is ahead"), "{error}");
}

#[tokio::test]
async fn what_cannot_be_read_is_not_ready() {
    let (folder, store, plan) = world(2, 600);
    std::fs::write(folder.path().join("runner-1.json"), "{").unwrap();
    let starts = all(&store, &plan, [0]).await;
    let start = starts[0].as_ref().unwrap();
    assert_eq!((start.ready, &start.missing), (1, &vec![1]));
}

#[tokio::test]
async fn a_stop_ends_the_wait() {
    let (_folder, store, plan) = world(2, 60_000);
    let stop = Stop::new();
    stop.stop();
    let met = meet(&Store::Directory(store), &plan, 0, &mail(), &stop).await;
    assert!(matches!(met, Err(MeetError::Stopped)), "{met:?}");
}

/// A server with one ConfigMap. It rejects patches with 429 for a while before it accepts them.
struct BusyServer {
    listener: tokio::net::TcpListener,
    since: Instant,
    busy: Duration,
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
            let (status, answer) = self.answer(&head, &body);
            let text = answer.to_string();
            let answer = format!(
                "HTTP/1.1 {status}\r\nContent-Type: application/json\r\nRetry-After: 1\r\n\
                 Connection: close\r\nContent-Length: {}\r\n\r\n{text}",
                text.len()
            );
            stream.write_all(answer.as_bytes()).await.unwrap();
            stream.shutdown().await.ok();
        }
    }

    fn answer(&mut self, head: &str, body: &[u8]) -> (&'static str, serde_json::Value) {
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
            if self.since.elapsed() < self.busy {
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

#[tokio::test]
async fn a_start_that_is_written_late_is_still_ahead() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let server = BusyServer {
        listener,
        since: Instant::now(),
        // Longer than the start margin.
        busy: Duration::from_millis(2_500),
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
    let store = crate::store::ClusterStore::new(cluster, "n", "g", Stop::new());
    let plan = Plan::new("g", "r", 1, 1);
    let serving = tokio::spawn(server.serve());
    let start = wait(&Store::Cluster(store), &plan, 0).await.unwrap();
    assert_eq!((start.by, start.ready), (0, 1));
    serving.abort();
}
