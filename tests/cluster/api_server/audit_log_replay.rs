//! Replays a run from the API server's audit log.

use std::{collections::BTreeMap, fs};

use kperf_control_plane::{ControlPlane, Options, Seed};
use kperf_tests::{kperf, repo_root};
use serde_json::Value;

use super::{path_str, run};

const POLICY: &str = "
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: Request
";

/// Returns the audit events of completed load requests.
fn load_events(log: &str) -> impl Iterator<Item = &str> {
    let is_load = |line: &&str| {
        line.contains(r#""userAgent":"kperf-host/"#)
            && !line.contains("(server-metrics)")
            && !line.contains("(api-client)")
            && line.contains(r#""stage":"ResponseComplete""#)
    };
    log.lines().filter(is_load)
}

/// Counts the requests by verb, resource and subresource.
fn request_counts(log: &str) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for line in load_events(log) {
        let event: Value = serde_json::from_str(line).unwrap();
        let object = &event["objectRef"];
        let key = format!(
            "{} {} {}",
            event["verb"], object["resource"], object["subresource"]
        );
        // Exclude the one request that the replay sends on its own behalf.
        let is_internal = event["requestURI"] == "/api/v1/namespaces?limit=1";
        *counts.entry(key).or_default() += u64::from(!is_internal);
    }
    counts.retain(|_, count| *count > 0);
    counts
}

#[test]
#[ignore = "needs a control plane"]
fn replays_requests_from_audit_log() {
    let kperf = kperf!();
    let policy = kperf.write("policy.yaml", POLICY);
    let log = kperf.path("audit.log");
    let options = Options::api_server()
        .api_server_flag(format!("--audit-policy-file={}", path_str(&policy)))
        .api_server_flag(format!("--audit-log-path={}", path_str(&log)))
        .seed(Seed {
            namespaces: 2,
            pods: 5,
            configmaps: 5,
        });
    let plane = ControlPlane::start(options).unwrap();
    let kubeconfig = plane.kubeconfig();
    let target = ["--keep", "--yes", "--kubeconfig", path_str(&kubeconfig)];
    let profile = repo_root().join("examples/profiles/nine-kinds.yaml");
    // The cluster lacks some of the profile's objects, so the log has errors too.
    let profile = [&["run", path_str(&profile), "--total", "600"], &target[..]].concat();
    kperf.run(&profile).assert_exit_code(3);
    let full_log = fs::read_to_string(&log).unwrap();
    let recorded: String = load_events(&full_log)
        .flat_map(|line| [line, "\n"])
        .collect();
    let recorded_file = kperf.write("recorded.log", &recorded);

    let top = kperf.run(&["top", "recorded.log", "-o", "json"]);
    let top: Value = serde_json::from_str(&top.assert_exit_code(0).stdout).unwrap();
    assert_eq!(top["users"][0]["requests"], recorded.lines().count());
    let user_agent = top["user_agents"][0]["name"].as_str().unwrap();
    assert!(user_agent.starts_with("kperf-host/"), "{top:#}");

    // The recorded run has already created the pods, and a busy server closes some streaming lists.
    let target = [&target[..], &["--threshold=errors ratio < 50%"]].concat();
    let generator = format!("replay log={} writes=true", "recorded.log");
    let directory = recorded_file.parent().unwrap();
    let files = ["--files", path_str(directory)];
    let report = run(
        &kperf,
        &generator,
        &[&target[..], &files].concat(),
        "--total 600 --client 200 --conns 4",
    );
    assert_eq!(report["overall"]["sent"], 600, "{report:#}");
    let replayed = fs::read_to_string(&log).unwrap();
    let replayed = replayed
        .strip_prefix(&full_log)
        .expect("the audit log is append-only");
    let (recorded, replayed) = (request_counts(&recorded), request_counts(replayed));
    assert!(recorded.len() >= 8, "{recorded:?}");
    assert_eq!(replayed, recorded);

    // Impersonate the original senders. Here, the original sender is the replaying user.
    let args = ["run", "recorded.log", "--set", "impersonate=true"];
    let args = [&args[..], &target].concat();
    kperf
        .run(&args)
        .assert_exit_code(2)
        .assert_stderr_contains(&["add --grant 'impersonate:users'"]);
    let before = fs::read_to_string(&log).unwrap();
    let _ = kperf
        .run(&[&args[..], &["--grant", "impersonate:users"]].concat())
        .assert_exit_code(0);
    let full_log = fs::read_to_string(&log).unwrap();
    let impersonated_count = load_events(
        full_log
            .strip_prefix(&before)
            .expect("the audit log is append-only"),
    )
    .map(|line| serde_json::from_str::<Value>(line).unwrap())
    .filter(|event| event["requestURI"] != "/api/v1/namespaces?limit=1")
    .inspect(|event| {
        let (impersonated, authenticated) = (
            &event["impersonatedUser"]["username"],
            &event["user"]["username"],
        );
        assert!(
            impersonated == authenticated && impersonated.is_string(),
            "{event:#}"
        );
    })
    .count();
    assert!(impersonated_count > 100, "{impersonated_count}");
}
