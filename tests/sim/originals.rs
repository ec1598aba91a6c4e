//! kperf-host runs the workload files in `tests/data/originals` in the same way as the tools that they were written
//! for.

use std::{fs, path::Path, thread, time::Duration};

use kperf_control_plane::Client;
use kperf_originals::{Accepted, Clock, Tool, Trace, differences, files, observe};
use kperf_sim::{Lifecycle, Seed, Sim, SimConfig};
use kperf_tests::{kperf, repository};

#[test]
fn files_mean_what_they_mean_to_the_original() {
    let files = files().unwrap();
    assert!(files.len() >= 20, "{files:?}");
    let accepted = Accepted::read().unwrap();
    let found: Vec<String> = thread::scope(|scope| {
        let compared = files.iter().map(|file| scope.spawn(|| compare(file)));
        let compared: Vec<_> = compared.collect();
        let found = compared.into_iter().flat_map(|one| one.join().unwrap());
        found.collect()
    });
    let is_meant = |difference: &String| accepted.reason(difference).is_some();
    let found: Vec<String> = found.into_iter().filter(|one| !is_meant(one)).collect();
    assert!(
        found.is_empty(),
        "unexpected differences (original | kperf-host):\n{}",
        found.join("\n")
    );
}

/// Returns the differences from the original tool's recorded trace, each prefixed with the file name.
fn compare(file: &Path) -> Vec<String> {
    let kept = fs::read_to_string(file.with_extension("trace")).unwrap();
    let kept = Trace::read(&kept).unwrap();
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
    let tool = Tool::of(file).unwrap();
    let mut command = kperf.command(&[]);
    command.args(tool.arguments(file, &kubeconfig, &results, !kept.left.is_empty()));
    let ran = kperf_tests::Program::start(command).end();
    let client = Client::from_kubeconfig(&kubeconfig).unwrap();
    let ours = Trace {
        exit_code: ran.code.unwrap().to_string(),
        ..observe(&client, &audit_log, file).unwrap()
    };
    let found = differences(&kept, &ours, tool.draws_lots(), Clock::MayBeLate);
    let name = file.file_stem().unwrap().to_string_lossy();
    found
        .into_iter()
        .map(|one| format!("{name}: {one}"))
        .collect()
}

#[test]
fn the_manual_names_the_differences_that_are_meant_to_be() {
    let page = |name: &str| fs::read_to_string(repository().join("docs").join(name)).unwrap();
    let manual = page("kube-burner.md") + &page("files.md");
    for reason in Accepted::read().unwrap().reasons() {
        assert!(manual.contains(reason), "{reason}");
    }
}

#[test]
fn what_a_simulator_was_asked_can_be_asked_again() {
    let kperf = kperf!();
    let server = kperf.sim(&["--audit-log", "audit.log"]);
    let load = "run --plugin stale_get --set name=node-1 --total 20 --kubeconfig";
    let load: Vec<&str> = load.split(' ').chain([server.kubeconfig()]).collect();
    let _ = kperf.run(&load).expect(0);
    let again = ["run", "audit.log", "--sim", "--output", "json=r.json"];
    let _ = kperf.run(&again).expect(0);
    let overall = &kperf.json("r.json")["phases"][0]["overall"];
    assert!(overall["succeeded"].as_u64().unwrap() >= 20, "{overall}");
}
