//! Runner groups that coordinate through the Kubernetes API. The group is created in the simulator, which runs no
//! processes, so the test acts as the kubelet.

use std::{
    fs,
    path::{Path, PathBuf},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_control_plane::Client;
use kperf_tests::{
    Kperf, Program, Ran, SimServer, kperf,
    runner_group::{mixed, starts},
};
use serde_json::Value;

const NAMESPACE: &str = "/api/v1/namespaces/runnergroups-kperf-io";

fn get(client: &Client, path: &str) -> Value {
    client.get(path).unwrap().success().unwrap().json()
}

/// Writes the files of a runner pod's projected volume to a directory, and returns its path.
fn mounted(kperf: &Kperf, client: &Client, group: &str) -> PathBuf {
    let job = get(
        client,
        &format!("/apis/batch/v1/namespaces/runnergroups-kperf-io/jobs/{group}"),
    );
    let folder = kperf.path("mounted");
    fs::create_dir_all(&folder).unwrap();
    let volumes = &job["spec"]["template"]["spec"]["volumes"];
    for source in volumes[0]["projected"]["sources"].as_array().unwrap() {
        let name = source["configMap"]["name"].as_str().unwrap();
        let config_map = get(client, &format!("{NAMESPACE}/configmaps/{name}"));
        for (key, text) in config_map["data"].as_object().into_iter().flatten() {
            fs::write(folder.join(key), text.as_str().unwrap()).unwrap();
        }
        for (key, text) in config_map["binaryData"].as_object().into_iter().flatten() {
            let bytes = STANDARD.decode(text.as_str().unwrap()).unwrap();
            fs::write(folder.join(key), bytes).unwrap();
        }
    }
    folder
}

/// Starts a runner with the arguments and environment that it would have in its pod.
fn runner(kperf: &Kperf, server: &SimServer, from: &Path, group: &str, index: u32) -> Program {
    let work = kperf.path(&format!("work-{index}"));
    let mut command = kperf.command(&["runner", "pod", "-v=2", "--from"]);
    command
        .arg(from)
        .arg("--work")
        .arg(work)
        .args(["--store", &format!("kube:runnergroups-kperf-io/{group}")])
        .args([
            "--name",
            &format!("{group}-{index}-abcde"),
            "--node",
            "here",
        ])
        .args(["--kubeconfig", server.kubeconfig()])
        .env("JOB_COMPLETION_INDEX", index.to_string());
    Program::start(command)
}

fn rg(kperf: &Kperf, server: &SimServer, words: &[&str]) -> Ran {
    let head = ["rg", "--kubeconfig", server.kubeconfig()];
    kperf.run(&[&head, words].concat())
}

/// A pod that never starts blocks neither the other runners nor `rg result`.
#[test]
fn a_runner_that_never_comes_is_not_waited_for() {
    let kperf = kperf!();
    let server = kperf.sim(&["--kubernetes-version", "1.28"]);
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    mixed(&kperf, |text| {
        text.replace("name: mixed", "name: pending")
            .replace("count: 5", "count: 2")
            .replace("readyTimeout: 60", "readyTimeout: 2")
            .replace("total: 200", "total: 40")
    });
    let rg = |words: &[&str]| rg(&kperf, &server, words);
    // No node matches the affinity, so the simulator leaves the pods pending.
    let run = [
        "run",
        "--runner-image=x",
        "--affinity=no=node",
        "--runnergroup=mixed.yaml",
    ];
    rg(&run)
        .expect(0)
        .says(&["Kubernetes 1.28; before 1.29, a failed runner is restarted"]);
    // No report exists when the timeout expires: the command reports this instead of hanging.
    rg(&["result", "pending", "--timeout=1s"]).expect(1).says(&[
        "merging the reports received so far",
        "no runner of group pending delivered a report",
    ]);
    let from = mounted(&kperf, &client, "pending");
    let mut only = runner(&kperf, &server, &from, "pending", 1);
    let _ = only.end().expect(0);
    let result = rg(&["result", "--timeout=0", "--output", "json=merged.json"]).expect(1);
    result.says(&[
        "runner pending-0 is missing: never became ready",
        "the result of runner group pending is missing 1 of 2 runners",
    ]);
    assert_eq!(kperf.json("merged.json")["overall"]["sent"], 40);
    rg(&["result", "--raw-data"])
        .expect(1)
        .says(&["ran without --raw-data"]);
}

#[test]
fn runners_meet_and_report_through_the_api() {
    let kperf = kperf!();
    let server = kperf.sim(&[]);
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    mixed(&kperf, |text| {
        text.replace("name: mixed", "name: carried")
            .replace("count: 5", "count: 3")
            .replace("total: 200", "total: 80")
    });
    let rg = |words: &[&str]| rg(&kperf, &server, words);
    rg(&["run", "--runner-image=x", "--runnergroup=mixed.yaml"])
        .expect(0)
        .says(&["created runner group carried"]);
    rg(&["run", "--runner-image=x", "--runnergroup=mixed.yaml"])
        .expect(2)
        .says(&["runner group carried already exists"]);
    rg(&["result", "carried", "--wait=false"])
        .expect(1)
        .says(&["runner carried-0 is missing: has no report yet"]);

    let from = mounted(&kperf, &client, "carried");
    let mut running: Vec<_> = (0..3)
        .map(|index| runner(&kperf, &server, &from, "carried", index))
        .collect();
    for runner in &mut running {
        runner.end().expect(0).says(&["3 of 3 runners start in"]);
    }
    let result = rg(&["result", "--output", "json=merged.json"]).expect(0);
    assert!(
        result.stdout.contains("3 runners, start skew"),
        "{}",
        result.stdout
    );
    let whole = kperf.json("merged.json");
    assert_eq!(whole["overall"]["sent"], 240);
    assert_eq!(whole["overall"]["failed"], 0, "{whole:#}");
    starts(&whole, 3);
    for index in 0..3 {
        let mailbox = get(
            &client,
            &format!("{NAMESPACE}/configmaps/carried.report-{index}"),
        );
        let mail: Value = serde_json::from_str(mailbox["data"]["mail"].as_str().unwrap()).unwrap();
        // All runners share one clock.
        let ahead = mail["clock_ahead_ms"].as_i64().unwrap();
        assert!(ahead.abs() < 60_000, "{mail}");
    }
    let status = rg(&["status", "-o", "json"]).expect(0);
    let status: Value = serde_json::from_str(&status.stdout).unwrap();
    assert_eq!(status[0]["reported"], 3, "{status:#}");

    // A component that was corrupted in transit is not run.
    let part = fs::read_dir(&from)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .find(|path| path.to_str().unwrap().contains(".wasm.gz."))
        .unwrap();
    let bytes = fs::read(&part).unwrap();
    fs::write(&part, &bytes[..bytes.len() / 2]).unwrap();
    let mut damaged = runner(&kperf, &server, &from, "carried", 1);
    assert_ne!(damaged.end().code, Some(0));
    rg(&["result"]).expect(1).says(&[
        "runner carried-1-abcde on here is missing: ",
        "is corrupt: ",
    ]);

    rg(&["delete"]).expect(0);
    let left = get(
        &client,
        "/api/v1/configmaps?labelSelector=kperf-host.io%2Frunner-group",
    );
    assert_eq!(left["items"].as_array().unwrap().len(), 0);
    assert_eq!(client.get(NAMESPACE).unwrap().status, 404);
    rg(&["status"]).expect(0);
}
