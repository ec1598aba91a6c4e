//! Experiments: how varied values reach a run, typical mistakes, and the dry run.

use kperf_tests::{Kperf, ProcessOutput, kperf, plugin_build, repo_root};

const REQUESTS: &str = "requests: [{staleList: {version: v1, resource: nodes}, shares: 1}]";

fn run(kperf: &Kperf, keys: &str, flags: &[&str]) -> ProcessOutput {
    kperf.write("load.yaml", &format!("version: 1\n{keys}\n"));
    kperf.run(
        &[
            &[
                "run",
                "load.yaml",
                "--sim=nodes=1,pods=0,configmaps=0",
                "--results-dir=out",
            ],
            flags,
        ]
        .concat(),
    )
}

#[test]
fn named_values_use_the_values_of_their_variant() {
    let kperf = kperf!();
    let profile = |settings: &str| {
        format!(
            "variables: {{objects: 1, copies: 1}}
experiment: {{vary: {{kind: {{a: {{{settings}}}}}, objects: [3]}}}}
specs: [{{{REQUESTS}}}]"
        )
    };
    let _ = run(&kperf, &profile("copies: $objects, total: $copies"), &[]).assert_exit_code(0);
    assert_eq!(
        kperf.json("out/001-kind=a-objects=3.json")["overall"]["sent"],
        3
    );
    run(&kperf, &profile("total: $copies, copies: $objects"), &[])
        .assert_exit_code(2)
        .assert_stderr_contains(&["`copies` is used before it is set"]);
}

#[test]
fn content_type_applies_to_all_specs_and_loads() {
    let spec = format!("total: 1, conns: 1, client: 1, contentType: json, {REQUESTS}");
    for key in ["specs", "loads"] {
        let kperf = kperf!();
        let profile = format!("{key}: [{{name: a, {spec}}}, {{name: b, {spec}}}]");
        let _ = run(&kperf, &profile, &["--vary=contentType=protobuf"]).assert_exit_code(0);
        let report = kperf.json("out/001-contentType=protobuf.json");
        for index in 0..2 {
            let phase = report["phases"][index].to_string();
            assert!(phase.contains("protobuf"), "{phase}");
        }
    }
}

#[test]
fn mistakes_are_reported_before_the_first_run() {
    let kperf = kperf!();
    let profile = format!("variables: {{qps: 1, unused: 1}}\nspecs: [{{rate: $qps, {REQUESTS}}}]");
    for (flags, exit_code, expected) in [
        (["--vary=qps=1,2", "--rate=5"], 2, "--rate overrides"),
        (
            ["--vary=specs.0.total=1,2", "--vary=total=3,4"],
            2,
            "--total overrides",
        ),
        (["--vary=unused=1,2", "--rate=5"], 2, "uses `unused`"),
        (
            ["--vary=qps=1,2", "--tolerance=5%"],
            0,
            "3 to 20 repetitions",
        ),
        (["--repeat=2", "--before=true && false"], 2, "no shell"),
        (["--repeat=2", "--before=true; false"], 2, "no shell"),
        (
            ["--repeat=2", "--before=sh -c 'true && false'"],
            0,
            "2 runs",
        ),
        (["--repeat=2", "--column=p99"], 2, "like `response p99`;"),
    ] {
        run(&kperf, &profile, &[&flags[..], &["--dry-run"]].concat())
            .assert_exit_code(exit_code)
            .assert_stderr_contains(&[expected]);
    }
}

#[test]
fn dry_run_prints_common_lines_once() {
    let profile = format!("variables: {{maps: 1}}
setup: [{{count: $maps, manifest: {{apiVersion: v1, kind: ConfigMap, metadata: {{name: m-$index}}}}}}]
specs: [{{{REQUESTS}}}]");
    let text = run(&kperf!(), &profile, &["--vary=maps=2,3", "--dry-run"])
        .assert_exit_code(0)
        .text();
    for line in ["create namespace", "plan:", "setup: create 3 ×"] {
        assert_eq!(text.matches(line).count(), 1, "{line}: {text}");
    }
    assert!(!text.contains("uses `maps`"), "{text}");
}

#[test]
fn benchmark_without_dry_run_support_causes_no_warning() {
    let kperf = kperf!();
    kperf.write(
        "steady.yaml",
        &format!("steadyLoad: {{total: 1, {REQUESTS}}}"),
    );
    let plugin = plugin_build::build(&repo_root().join("tests/fixture-plugins"), "steady_load");
    let plugin = format!("--plugin={}", plugin.display());
    let command = [
        "run",
        &plugin,
        "--config=steady.yaml",
        "--sim",
        "--grant=list:nodes",
        "--repeat=1",
    ];
    let text = kperf.run(&command).assert_exit_code(0).text();
    assert!(!text.contains("dry run"), "{text}");
}
