//! Compares the rows with the product's own lists, so that an addition needs a row or a reasoned exemption.

use std::collections::BTreeSet;

use kperf_tests::kperf;
use serde_json::Value;

use super::{
    any_ending::{self, SAMPLE},
    execution::items,
    scenario::{Event, Kind},
};

/// The kind that represents an item, or the reason why none does.
type Coverage = (&'static str, Result<Kind, &'static str>);

const SCENARIO: Result<Kind, &str> = Err("shares its lifecycle code with `list_configmaps`");
const GENERATOR_INPUT: Result<Kind, &str> = Err("runs as a load profile with one generator");

const BENCHMARKS: &[Coverage] = &[
    ("cilium_cr_list", SCENARIO),
    ("incident", Ok(Kind::Incident)),
    ("kube_burner", Ok(Kind::KubeBurner)),
    ("kubevirt_density", Ok(Kind::Perfscale)),
    ("list_configmaps", Ok(Kind::Bench)),
    ("node100_job10_pod10k", SCENARIO),
    ("node100_job1_pod3k", SCENARIO),
    ("node100_pod10k", SCENARIO),
    ("node10_job1_pod100", SCENARIO),
    ("node10_job1_pod1k", SCENARIO),
    ("operator", Ok(Kind::Operator)),
    ("pod_startup_latency", Ok(Kind::ClusterLoader2)),
    ("read_update", SCENARIO),
    ("search", Ok(Kind::Search)),
    ("timeseries_replay", SCENARIO),
    ("warmup", SCENARIO),
];

const FILE_TYPES: &[Coverage] = &[
    ("load profile", Ok(Kind::Profile)),
    ("runner group", Ok(Kind::RunnerGroup)),
    ("incident", Ok(Kind::Incident)),
    ("kube-burner configuration", Ok(Kind::KubeBurner)),
    (
        "kube-burner configuration without jobs",
        Err("sends no load"),
    ),
    ("perfscale-load-generator workload", Ok(Kind::Perfscale)),
    ("operator benchmark", Ok(Kind::Operator)),
    ("ClusterLoader2 test config", Ok(Kind::ClusterLoader2)),
    (
        "ClusterLoader2 test suite",
        Err("is a list of test configs"),
    ),
    ("request trace", GENERATOR_INPUT),
    ("Kubernetes audit log", GENERATOR_INPUT),
];

#[track_caller]
fn assert_covers<'a>(table: &[Coverage], names: impl Iterator<Item = &'a str>) {
    let mut names: Vec<_> = names.collect();
    let mut listed: Vec<_> = table.iter().map(|(name, _)| *name).collect();
    names.sort_unstable();
    names.dedup();
    listed.sort_unstable();
    assert_eq!(names, listed, "add a kind of run, or an exemption");
}

#[test]
fn every_built_in_benchmark_has_a_kind() {
    let output = kperf!().run(&["plugin", "list", "--output=json"]);
    let plugins: Value = serde_json::from_str(&output.stdout).unwrap();
    let benchmarks = items(&plugins).filter(|plugin| plugin["world"] == "benchmark");
    assert_covers(
        BENCHMARKS,
        benchmarks.map(|plugin| plugin["name"].as_str().unwrap()),
    );
}

#[test]
fn every_file_type_has_a_kind() {
    let kperf = kperf!();
    kperf.write("unknown.yaml", "hello: world\n");
    // The error lists the types as "`KEY` (NAME)" or as "a NAME".
    let error = kperf.run(&["validate", "unknown.yaml"]).stderr;
    let list = error.split_once("expected ").unwrap().1;
    let types = list.lines().next().unwrap().split(", ");
    let names = types.map(|item| match item.split_once('(') {
        Some((_, name)) => name.trim_end_matches(')'),
        None => item.split_once(' ').unwrap().1,
    });
    assert_covers(FILE_TYPES, names);
}

#[test]
fn every_exit_code_has_an_ending() {
    let help = kperf!().run(&["--help"]).stdout;
    let (_, table) = help.split_once("\nExit codes:\n").unwrap();
    // A code is right-aligned in the first five columns.
    let codes = table
        .lines()
        .filter_map(|line| line.get(..5)?.trim().parse().ok());
    // Only `net parse` exits with 8, and it runs nothing.
    let documented: BTreeSet<i32> = codes.filter(|code| *code != 8).collect();
    let caused: BTreeSet<i32> = Event::ALL
        .iter()
        .map(|event| any_ending::exit_code(*event) as i32)
        .collect();
    assert_eq!(documented, caused);
}

#[test]
fn sample_has_every_kind_and_every_event() {
    for kind in Kind::ALL {
        assert!(SAMPLE.iter().any(|row| row.0 == *kind), "{kind:?}");
    }
    for event in Event::ALL {
        assert!(SAMPLE.iter().any(|row| row.1.contains(event)), "{event:?}");
    }
}
