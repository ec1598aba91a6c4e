//! Replays a run from the API server's audit log.

use std::{collections::BTreeMap, fs};

use kperf_control_plane::{ControlPlane, Options, Seed};
use kperf_tests::{kperf, repository};
use serde_json::Value;

use super::{run, text};

const POLICY: &str = "
apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
rules:
- level: Request
";

/// Returns the audit events of completed load requests.
fn of_loads(log: &str) -> impl Iterator<Item = &str> {
    let is_load = |line: &&str| {
        line.contains(r#""userAgent":"kperf-host/"#)
            && !line.contains("(server-metrics)")
            && line.contains(r#""stage":"ResponseComplete""#)
    };
    log.lines().filter(is_load)
}

/// Counts the requests by verb, resource and subresource.
fn counts(log: &str) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for line in of_loads(log) {
        let event: Value = serde_json::from_str(line).unwrap();
        let object = &event["objectRef"];
        let what = format!(
            "{} {} {}",
            event["verb"], object["resource"], object["subresource"]
        );
        // Exclude the one request that the replay sends on its own behalf.
        let is_own = event["requestURI"] == "/api/v1/namespaces?limit=1";
        *counts.entry(what).or_default() += u64::from(!is_own);
    }
    counts.retain(|_, count| *count > 0);
    counts
}

#[test]
fn a_recorded_run_is_sent_again() {
    let kperf = kperf!();
    let policy = kperf.write("policy.yaml", POLICY);
    let log = kperf.path("audit.log");
    let options = Options::api_server()
        .api_server_flag(format!("--audit-policy-file={}", text(&policy)))
        .api_server_flag(format!("--audit-log-path={}", text(&log)))
        .seed(Seed {
            namespaces: 2,
            pods: 5,
            configmaps: 5,
        });
    let Some(plane) = ControlPlane::start_or_skip(options).unwrap() else {
        return;
    };
    let kubeconfig = plane.kubeconfig();
    let target = ["--kubeconfig", text(&kubeconfig)];
    let profile = repository().join("examples/profiles/nine-kinds.yaml");
    let profile = [&["run", text(&profile), "--total", "600"], &target[..]].concat();
    kperf.run(&profile).expect(0);
    let whole = fs::read_to_string(&log).unwrap();
    let recorded: String = of_loads(&whole).flat_map(|line| [line, "\n"]).collect();
    let recorded_file = kperf.write("recorded.log", &recorded);

    let setting = format!("replay log={} writes=true", "recorded.log");
    let folder = recorded_file.parent().unwrap();
    let files = ["--files", text(folder)];
    let report = run(
        &kperf,
        &setting,
        &[&target[..], &files].concat(),
        "--total 600 --client 200 --conns 4",
    );
    assert_eq!(report["overall"]["sent"], 600, "{report:#}");
    let again = fs::read_to_string(&log).unwrap();
    let again = again
        .strip_prefix(&whole)
        .expect("the audit log is append-only");
    let (recorded, again) = (counts(&recorded), counts(again));
    assert!(recorded.len() >= 8, "{recorded:?}");
    assert_eq!(again, recorded);

    // Impersonate the original senders. Here, the original sender is the replaying user.
    let words = ["run", "recorded.log", "--set", "impersonate=true"];
    let words = [&words[..], &target].concat();
    kperf
        .run(&words)
        .expect(2)
        .says(&["add --grant 'impersonate:users'"]);
    let before = fs::read_to_string(&log).unwrap();
    let _ = kperf
        .run(&[&words[..], &["--grant", "impersonate:users"]].concat())
        .expect(0);
    let whole = fs::read_to_string(&log).unwrap();
    let named = of_loads(
        whole
            .strip_prefix(&before)
            .expect("the audit log is append-only"),
    )
    .map(|line| serde_json::from_str::<Value>(line).unwrap())
    .filter(|event| event["requestURI"] != "/api/v1/namespaces?limit=1")
    .inspect(|event| {
        let (of, by) = (
            &event["impersonatedUser"]["username"],
            &event["user"]["username"],
        );
        assert!(of == by && of.is_string(), "{event:#}");
    })
    .count();
    assert!(named > 100, "{named}");
}
