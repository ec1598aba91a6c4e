//! Runner groups that coordinate through the Kubernetes API. The group is created in the simulator, which runs no
//! processes, so the test acts as the kubelet.

use std::{
    fs,
    path::{Path, PathBuf},
};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use kperf_control_plane::Client;
use kperf_tests::{
    ChildProcess, Kperf, ProcessOutput, SimServer, eventually, kperf,
    report_assertions::{finding, metric},
    runner_group_fixtures::{assert_start_offsets, write_mixed_example},
    send_signal,
};
use serde_json::Value;

pub(super) const NAMESPACE: &str = "/api/v1/namespaces/runnergroups-kperf-io";

pub(super) fn get(client: &Client, path: &str) -> Value {
    eventually("the server accepts the request", || {
        client
            .get(path)
            .unwrap()
            .error_for_status()
            .map_err(|error| error.to_string())
    })
    .json()
}

/// Writes the files of a runner pod's projected volume to a directory, and returns its path.
pub(super) fn mount_projected_volume(kperf: &Kperf, client: &Client, group: &str) -> PathBuf {
    let job = get(
        client,
        &format!("/apis/batch/v1/namespaces/runnergroups-kperf-io/jobs/{group}"),
    );
    let directory = kperf.path("mounted");
    fs::create_dir_all(&directory).unwrap();
    let volumes = &job["spec"]["template"]["spec"]["volumes"];
    for source in volumes[0]["projected"]["sources"].as_array().unwrap() {
        let name = source["secret"]["name"].as_str().unwrap();
        let secret = get(client, &format!("{NAMESPACE}/secrets/{name}"));
        for (key, text) in secret["data"].as_object().unwrap() {
            let bytes = STANDARD.decode(text.as_str().unwrap()).unwrap();
            fs::write(directory.join(key), bytes).unwrap();
        }
    }
    directory
}

/// Starts a runner with the arguments and environment that it would have in its pod.
pub(super) fn start_runner(
    kperf: &Kperf,
    server: &SimServer,
    plan_dir: &Path,
    group: &str,
    index: u32,
) -> ChildProcess {
    let work = kperf.path(&format!("work-{index}"));
    let mut command = kperf.command(&["runner", "pod", "-v=2", "--from"]);
    command
        .arg(plan_dir)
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
    ChildProcess::start(command)
}

pub(super) fn rg(kperf: &Kperf, server: &SimServer, args: &[&str]) -> ProcessOutput {
    let prefix = ["rg", "--kubeconfig", server.kubeconfig()];
    kperf.run(&[&prefix, args].concat())
}

/// A pod that never starts blocks neither the other runners nor `rg result`.
#[test]
fn pending_runner_does_not_block_the_group() {
    let kperf = kperf!();
    let server = kperf.start_sim(&["--kubernetes-version", "1.28"]);
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    write_mixed_example(&kperf, |text| {
        text.replace("name: mixed", "name: pending")
            .replace("count: 5", "count: 2")
            .replace("readyTimeout: 60", "readyTimeout: 2")
            .replace("total: 200", "total: 40")
    });
    let rg = |args: &[&str]| rg(&kperf, &server, args);
    // No node matches the affinity, so the simulator leaves the pods pending.
    let run = [
        "run",
        "--runner-image=x",
        "--affinity=no=node",
        "--runnergroup=mixed.yaml",
    ];
    rg(&run)
        .assert_exit_code(0)
        .assert_stderr_contains(&["Kubernetes 1.28; before 1.29, a failed runner is restarted"]);
    // No report exists when the timeout expires: the command reports this instead of hanging.
    rg(&["result", "pending", "--timeout=1s"])
        .assert_exit_code(1)
        .assert_stderr_contains(&[
            "merging the reports received so far",
            "no runner of group pending delivered a report",
        ]);
    let plan_dir = mount_projected_volume(&kperf, &client, "pending");
    let mut only_runner = start_runner(&kperf, &server, &plan_dir, "pending", 1);
    let _ = only_runner.wait().assert_exit_code(0);
    let result = rg(&["result", "--timeout=0", "--output", "json=merged.json"]).assert_exit_code(1);
    result.assert_stderr_contains(&[
        "the result of runner group pending is incomplete: no report from 1 of 2 runners",
    ]);
    assert_eq!(kperf.json("merged.json")["overall"]["sent"], 40);
    let findings = kperf.json("merged.json")["findings"].to_string();
    assert!(
        findings.contains("is missing: never became ready"),
        "{findings}"
    );
    rg(&["result", "--raw-data"])
        .assert_exit_code(1)
        .assert_stderr_contains(&["ran without --raw-data"]);
}

#[test]
fn output_does_not_replace_the_kubeconfig() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    write_mixed_example(&kperf, |text| text);
    let run = ["run", "--runner-image=x", "--runnergroup=mixed.yaml"];
    let _ = rg(&kperf, &server, &run).assert_exit_code(0);
    let before = fs::read(&server.kubeconfig).unwrap();
    let output = format!("--output=json={}", server.kubeconfig());
    for command in [
        ["run", "--local", "--runnergroup=mixed.yaml", &output],
        ["result", "mixed", "--timeout=0", &output],
    ] {
        rg(&kperf, &server, &command)
            .assert_exit_code(2)
            .assert_stderr_contains(&["would overwrite the input file"]);
        assert_eq!(fs::read(&server.kubeconfig).unwrap(), before);
    }
}

/// The errors delay the group's first object, so the namespace is still empty when it is deleted.
#[test]
fn group_survives_the_deletion_of_the_shared_namespace_by_another_group() {
    let kperf = kperf!();
    let server = kperf.start_sim(&["--faults=respond=503:create:configmaps:3"]);
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    write_mixed_example(&kperf, |text| text);
    let mut launcher = kperf.start(&[
        "rg",
        "run",
        "--runner-image=x",
        "--runnergroup=mixed.yaml",
        "--kubeconfig",
        server.kubeconfig(),
    ]);
    get(&client, NAMESPACE);
    client.delete(NAMESPACE).unwrap();
    launcher
        .wait()
        .assert_exit_code(0)
        .assert_stderr_contains(&["created runner group mixed"]);
}

#[test]
fn command_of_a_forced_exit_deletes_the_group_of_a_run_in_an_existing_namespace() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let list = "{request: {verb: list, manifest: {apiVersion: v1, kind: ConfigMap}}}";
    let profile = format!("{{version: 1, specs: [{{total: 1, requests: [{list}]}}]}}");
    kperf.write("load.yaml", &profile);
    let mut launcher = kperf.start(&[
        "run",
        "load.yaml",
        "--namespace=default",
        "--runners=1",
        "--runner-image=x",
        "--kubeconfig",
        server.kubeconfig(),
    ]);
    launcher.wait_for_stderr("created runner group");
    send_signal(server.id(), "STOP");
    let stderr = launcher.force_exit().stderr;
    send_signal(server.id(), "CONT");
    let advice = stderr.split_once("cleanup was interrupted").expect(&stderr);
    let mut commands = advice.1.split('`').skip(1).step_by(2);
    let (command, for_tenant) = (commands.next().unwrap(), commands.next().unwrap());
    let namespaces = "--namespace default --namespace runnergroups-kperf-io";
    assert!(for_tenant.contains(namespaces), "{for_tenant}");
    let arguments: Vec<_> = command.split(' ').skip(1).collect();
    let _ = kperf.run(&arguments).assert_exit_code(0);
    kperf.assert_no_leftovers(server.kubeconfig(), None);
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    assert_eq!(client.get(NAMESPACE).unwrap().status, 404);
}

#[test]
fn runners_synchronise_and_report_through_the_kubernetes_api() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    write_mixed_example(&kperf, |text| {
        text.replace("name: mixed", "name: carried")
            .replace("count: 5", "count: 3")
            .replace("total: 200", "total: 80")
    });
    let rg = |args: &[&str]| rg(&kperf, &server, args);
    rg(&["run", "--runner-image=x", "--runnergroup=mixed.yaml"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["created runner group carried"]);
    rg(&["run", "--runner-image=x", "--runnergroup=mixed.yaml"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["runner group carried already exists"]);
    rg(&["result", "carried", "--wait=false"])
        .assert_exit_code(1)
        .assert_stderr_contains(&["carried-0", ": has no report yet"]);

    let plan_dir = mount_projected_volume(&kperf, &client, "carried");
    let mut running: Vec<_> = (0..3)
        .map(|index| start_runner(&kperf, &server, &plan_dir, "carried", index))
        .collect();
    for runner in &mut running {
        runner
            .wait()
            .assert_exit_code(0)
            .assert_stderr_contains(&["3 of 3 runners start in"]);
    }
    let result = rg(&["result", "--output", "json=merged.json"]).assert_exit_code(0);
    assert!(
        result.stdout.contains("3 runners, start skew"),
        "{}",
        result.stdout
    );
    let merged = kperf.json("merged.json");
    assert_eq!(merged["overall"]["sent"], 240);
    assert_eq!(merged["overall"]["failed"], 0, "{merged:#}");
    assert_start_offsets(&merged, 3);
    for index in 0..3 {
        let mailbox = get(
            &client,
            &format!("{NAMESPACE}/configmaps/carried.report-{index}"),
        );
        let mail: Value = serde_json::from_str(mailbox["data"]["mail"].as_str().unwrap()).unwrap();
        // All runners share one clock.
        let clock_offset_ms = mail["clock_ahead_ms"].as_i64().unwrap();
        assert!(clock_offset_ms.abs() < 60_000, "{mail}");
    }
    let status = rg(&["status", "-o", "json"]).assert_exit_code(0);
    let status: Value = serde_json::from_str(&status.stdout).unwrap();
    assert_eq!(status[0]["reported"], 3, "{status:#}");

    // A component that was corrupted in transit is not run.
    let part = fs::read_dir(&plan_dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .find(|path| path.to_str().unwrap().contains(".wasm.gz."))
        .unwrap();
    let bytes = fs::read(&part).unwrap();
    fs::write(&part, &bytes[..bytes.len() / 2]).unwrap();
    let mut damaged = start_runner(&kperf, &server, &plan_dir, "carried", 1);
    assert_ne!(damaged.wait().code, Some(0));
    let _ = rg(&["result", "--output", "json=merged.json"]).assert_exit_code(1);
    let findings = kperf.json("merged.json")["findings"].to_string();
    for part in [
        "runner carried-1-abcde on here is missing: ",
        "is corrupt: ",
    ] {
        assert!(findings.contains(part), "{findings}");
    }

    let deletion = rg(&["delete"]).assert_exit_code(0);
    let leftovers = get(
        &client,
        "/api/v1/configmaps?labelSelector=kperf-host.io%2Frunner-group",
    );
    assert_eq!(leftovers["items"].as_array().unwrap().len(), 0);
    assert!(deletion.stderr.contains("secret"), "{}", deletion.stderr);
    assert_eq!(client.get(NAMESPACE).unwrap().status, 404);
    rg(&["status"]).assert_exit_code(0);
}

/// The check makes the launcher's simulation end after the first step, so only templates reveal the later steps.
#[test]
fn runners_get_the_files_and_permissions_of_all_steps() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    kperf.write("maps/map.yaml", "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: m-$index, namespace: default}\ndata: {owner: default}\n");
    kperf.write(
        "flow.yaml",
        "count: 1
loadProfile:
  version: 1
  specs:
    - total: 3
      requests:
        - name: flow
          steps:
            - name: create
              verb: create
              file: maps/map.yaml
              capture: {name: /metadata/name, owner: /data/owner}
              check: {owner: {equals: default}}
            - {name: delete, method: DELETE, path: /api/v1/namespaces/default/configmaps/$name}
            - {name: list, path: /api/v1/namespaces/$owner/pods}
",
    );
    let mut launcher = kperf.start(&[
        "rg",
        "run",
        "--wait",
        "--runner-image=x",
        "--affinity=no=node",
        "--runnergroup=flow.yaml",
        "--output=json=merged.json",
        "--kubeconfig",
        server.kubeconfig(),
    ]);
    kperf_tests::eventually("the group's Job", || {
        let job = client
            .get("/apis/batch/v1/namespaces/runnergroups-kperf-io/jobs/flow")
            .unwrap();
        job.error_for_status()
            .map(drop)
            .map_err(|error| error.to_string())
    });
    let plan_dir = mount_projected_volume(&kperf, &client, "flow");
    fs::remove_dir_all(kperf.path("maps")).unwrap();
    let _ = start_runner(&kperf, &server, &plan_dir, "flow", 0)
        .wait()
        .assert_exit_code(0);
    launcher
        .wait()
        .assert_exit_code(0)
        .assert_stderr_contains(&[
            "create:configmaps@default",
            "delete:configmaps@default",
            "list:pods",
        ]);
    assert_eq!(kperf.json("merged.json")["overall"]["succeeded"], 9);
}

#[test]
fn delete_accepts_a_group_that_was_removed_after_its_failure() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let cli = kperf_tests::ClusterCli {
        kperf: &kperf,
        kubeconfig: server.kubeconfig(),
    };
    let profile = "{version: 1, specs: [{total: 1, requests: [{request: {path: /api/v1/nodes}}]}]}";
    kperf.write("failing.yaml", &format!("count: 1\nloadProfile: {profile}"));
    // The simulator's pods end without a report.
    let failed = cli.run("rg run --wait --runner-image=x --runnergroup=failing.yaml");
    assert_ne!(failed.code, Some(0));
    cli.run("rg delete failing")
        .assert_exit_code(0)
        .assert_stderr_contains(&["already deleted"]);
    cli.run("rg delete misspelt").assert_exit_code(2);
}

/// Starts a load of one hour in two pods. Returns the launcher and the runners.
fn start_split_load(
    kperf: &Kperf,
    server: &SimServer,
    threshold: &str,
) -> (ChildProcess, [ChildProcess; 2]) {
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    kperf.write("p.yaml", "{version: 1, specs: [{rate: 10, duration: 1h, requests: [{request: {path: /api/v1/nodes}}]}]}");
    let launcher = kperf.start(&[
        "run",
        "p.yaml",
        "--runners=2",
        "--runner-image=x",
        "--rg-affinity=no=node",
        "--output=json=r.json",
        "--threshold",
        threshold,
        "--kubeconfig",
        server.kubeconfig(),
    ]);
    let group = eventually("the Job exists", || {
        let jobs = get(&client, "/apis/batch/v1/jobs");
        let name = jobs["items"][0]["metadata"]["name"].as_str();
        name.map(str::to_owned).ok_or_else(|| jobs.to_string())
    });
    let plan_dir = mount_projected_volume(kperf, &client, &group);
    (
        launcher,
        [0, 1].map(|index| start_runner(kperf, server, &plan_dir, &group, index)),
    )
}

#[test]
fn abort_stops_and_deletes_the_pods() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let (mut launcher, _runners) = start_split_load(&kperf, &server, "sent < 5 abort");
    let _ = launcher.wait().assert_exit_code(3);
    let report = kperf.json("r.json");
    assert!(
        finding(&report, "threshold/aborted").is_some(),
        "{report:#}"
    );
    assert_start_offsets(&report, 2);
    kperf.assert_no_leftovers(server.kubeconfig(), None);

    write_mixed_example(&kperf, |text| text);
    let detached = [
        "run",
        "--runner-image=x",
        "--runnergroup=mixed.yaml",
        "--threshold=sent < 5 abort",
    ];
    rg(&kperf, &server, &detached)
        .assert_exit_code(2)
        .assert_stderr_contains(&["requires --wait or --local"]);
}

#[test]
fn pods_abort_by_themselves_while_the_server_is_stalled() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let (mut launcher, mut runners) = start_split_load(&kperf, &server, "response max < 4s abort");
    for runner in &mut runners {
        runner.wait_for_stderr("2 of 2 runners start in");
    }
    send_signal(server.id(), "STOP");
    for runner in &mut runners {
        runner.wait_for_stderr("the launcher is unreachable: aborting the load");
    }
    send_signal(server.id(), "CONT");
    let _ = launcher.wait().assert_exit_code(3);
    let report = kperf.json("r.json");
    assert!(
        finding(&report, "threshold/aborted").is_some(),
        "{report:#}"
    );
}

#[test]
fn reports_are_fetched_from_an_overloaded_server_after_a_signal() {
    let kperf = kperf!();
    let server = kperf.start_sim(&["--faults=429=0.2:0s"]);
    let (mut launcher, mut runners) = start_split_load(&kperf, &server, "sent > 0");
    for runner in &mut runners {
        runner.wait_for_stderr("2 of 2 runners start in");
    }
    // The simulator's pods have no grace period, so the runners must report first.
    send_signal(launcher.id(), "STOP");
    for runner in &mut runners {
        send_signal(runner.id(), "TERM");
        let _ = runner.wait();
    }
    send_signal(launcher.id(), "TERM");
    send_signal(launcher.id(), "CONT");
    let _ = launcher.wait().assert_exit_code(130);
    assert_eq!(metric(&kperf.json("r.json"), "runners", &[]), Some(2.0));
}

#[test]
fn pods_stop_posting_to_an_unread_queue() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    let (launcher, [mut runner, _other]) = start_split_load(&kperf, &server, "sent < 5 abort");
    send_signal(launcher.id(), "KILL");
    let jobs = get(&client, "/apis/batch/v1/jobs");
    let group = jobs["items"][0]["metadata"]["name"].as_str().unwrap();
    let unread: Value = (1000..1200)
        .map(|number| (number.to_string(), "AAAA"))
        .collect();
    let path = format!("{NAMESPACE}/configmaps/{group}.queue-0");
    let patch = serde_json::json!({"binaryData": unread});
    client
        .merge_patch(&path, &patch)
        .unwrap()
        .error_for_status()
        .unwrap();
    runner.wait_for_stderr("no further intervals are sent");
    runner.wait_for_stderr("aborting the load");
}

#[test]
fn pods_of_a_disruption_wait_on_standby() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    let load = "rate: 10, requests: [{request: {path: /api/v1/nodes}}]";
    let incident = format!(
        "incident: test\nperiods: {{before: 8s, during: 10m}}\nloads: [{{name: reads, {load}}}]\n\
         disruptions: [{{name: storm, thresholds: [sent < 5 abort], {load}}}]"
    );
    kperf.write("i.yaml", &incident);
    let mut launcher = kperf.start(&[
        "run",
        "i.yaml",
        "--runner-image=x",
        "--rg-affinity=no=node",
        "--output=json=r.json",
        "--kubeconfig",
        server.kubeconfig(),
    ]);
    let jobs = eventually("both Jobs exist", || {
        let jobs = get(&client, "/apis/batch/v1/jobs");
        jobs["items"][1]
            .is_object()
            .then(|| jobs.clone())
            .ok_or_else(|| jobs.to_string())
    });
    let _runners = [0, 1].map(|index| {
        let (pod, group) = (
            kperf!(),
            jobs["items"][index]["metadata"]["name"].as_str().unwrap(),
        );
        let plan_dir = mount_projected_volume(&pod, &client, group);
        (start_runner(&pod, &server, &plan_dir, group, 0), pod)
    });
    let _ = launcher.wait().assert_exit_code(3);
    let report = kperf.json("r.json");
    assert_eq!(report["phases"][0]["name"], "reads before");
    assert_eq!(report["phases"][0]["ended"], "completed");
    assert!(
        finding(&report, "threshold/aborted").is_some(),
        "{report:#}"
    );
    kperf.assert_no_leftovers(server.kubeconfig(), None);
}

#[test]
fn profile_of_runners_omits_unused_variables() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[]);
    let client = Client::from_kubeconfig(&server.kubeconfig).unwrap();
    kperf.write("body.yaml", "metadata: {name: $object}");
    kperf.write(
        "group.yaml",
        "
name: group
count: 1
variables: {object: used-value, password: unused-value}
loadProfile:
  version: 1
  specs:
    - total: 1
      requests: [{request: {method: POST, path: /api/v1/namespaces/default/configmaps, file: body.yaml}}]
",
    );
    let run = [
        "run",
        "--runner-image=x",
        "--affinity=no=node",
        "--runnergroup=group.yaml",
    ];
    let mut command = kperf.command(&["rg", "--kubeconfig", server.kubeconfig()]);
    command.args(run).arg("--wait");
    let _launcher = ChildProcess::start(command);
    let mounted = mount_projected_volume(&kperf, &client, "group");
    let stored = fs::read_to_string(mounted.join("profile.yaml")).unwrap();
    assert!(stored.contains("object: used-value"), "{stored}");
    assert!(!stored.contains("unused-value"), "{stored}");
}
