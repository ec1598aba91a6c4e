//! kperf-host runs the workload files in `tests/data/originals` in the same way as the tools that they were written
//! for.

use std::{fs, path::Path, thread, time::Duration};

use kperf_control_plane::Client;
use kperf_sim::{Lifecycle, Seed, Sim, SimConfig};
use kperf_tests::{kperf, repo_root};
use kperf_upstream_parity::{
    AcceptedDifferences, Timing, Tool, Trace, differences, files, observe,
};

#[test]
fn workloads_match_recorded_traces_of_original_tools() {
    let files = files().unwrap();
    assert!(files.len() >= 20, "{files:?}");
    let accepted = AcceptedDifferences::read().unwrap();
    let all_differences: Vec<String> = thread::scope(|scope| {
        let handles: Vec<_> = files
            .iter()
            .map(|file| scope.spawn(|| compare(file)))
            .collect();
        let per_file = handles
            .into_iter()
            .flat_map(|handle| handle.join().unwrap());
        per_file.collect()
    });
    let is_accepted = |difference: &String| accepted.reason(difference).is_some();
    let unexpected: Vec<String> = all_differences
        .into_iter()
        .filter(|difference| !is_accepted(difference))
        .collect();
    assert!(
        unexpected.is_empty(),
        "unexpected differences (original | kperf-host):\n{}",
        unexpected.join("\n")
    );
}

/// Returns the differences from the original tool's recorded trace, each prefixed with the file name.
fn compare(file: &Path) -> Vec<String> {
    let recorded = fs::read_to_string(file.with_extension("trace")).unwrap();
    let recorded = Trace::parse(&recorded).unwrap();
    let kperf = kperf!();
    let (audit_log, results) = (kperf.path("audit.log"), kperf.path("results"));
    fs::create_dir(&results).unwrap();
    // The same objects that the `originals` program creates on a real server.
    let seed = Seed {
        nodes: 2,
        namespaces: 1,
        pods: 5,
        configmaps: 5,
        ..Seed::default()
    };
    let lifecycle = Lifecycle {
        start: Duration::from_secs(2),
        ..Lifecycle::default()
    };
    let config = SimConfig {
        seed_objects: seed,
        lifecycle,
        audit_log: Some(audit_log.clone()),
        ..SimConfig::default()
    };
    let sim = Sim::start(config).unwrap();
    let kubeconfig = kperf.write("kubeconfig", &sim.kubeconfig());
    let tool = Tool::detect(file).unwrap();
    let mut command = kperf.command(&[]);
    command.args(tool.arguments(file, &kubeconfig, &results, !recorded.leftovers.is_empty()));
    if tool.has_random_requests() {
        // With a random seed, the counts of a short load occasionally fall outside the tolerance.
        command.args(["--seed", "2"]);
    }
    let output = kperf_tests::ChildProcess::start(command).wait();
    let client = Client::from_kubeconfig(&kubeconfig).unwrap();
    let actual = Trace {
        exit_code: output.code.unwrap().to_string(),
        ..observe(&client, &audit_log, file).unwrap()
    };
    let trace_differences = differences(
        &recorded,
        &actual,
        tool.has_random_requests(),
        Timing::MayBeLate,
    );
    let name = file.file_stem().unwrap().to_string_lossy();
    trace_differences
        .into_iter()
        .map(|difference| format!("{name}: {difference}"))
        .collect()
}

#[test]
fn manual_lists_every_accepted_difference_from_original_tools() {
    let read_page = |name: &str| fs::read_to_string(repo_root().join("docs").join(name)).unwrap();
    let manual = read_page("migrating/kube-burner.md") + &read_page("migrating/clusterloader2.md");
    for reason in AcceptedDifferences::read().unwrap().reasons() {
        assert!(manual.contains(reason), "{reason}");
    }
}

#[test]
fn simulator_audit_log_can_be_replayed() {
    let kperf = kperf!();
    let server = kperf.start_sim(&["--audit-log", "audit.log"]);
    let load = "run --plugin stale_get --set name=node-1 --total 20 --kubeconfig";
    let load: Vec<&str> = load.split(' ').chain([server.kubeconfig()]).collect();
    let _ = kperf.run(&load).assert_exit_code(0);
    let replay = ["run", "audit.log", "--sim", "--output", "json=r.json"];
    let _ = kperf.run(&replay).assert_exit_code(0);
    let overall = &kperf.json("r.json")["phases"][0]["overall"];
    assert!(overall["succeeded"].as_u64().unwrap() >= 20, "{overall}");
}
