//! Experiments: variants, commands and results.

mod resume;

use std::{collections::BTreeMap, fs, io::Write as _, os::unix::fs::PermissionsExt as _};

use flate2::{Compression, write::GzEncoder};
use kperf_tests::{
    Kperf, ProcessOutput, eventually, kperf,
    metrics_endpoint::{MetricsEndpoint, Response},
    repo_root,
};
use serde_json::{Value, json};

const LOAD: &str = "specs: [{total: 2, requests: [{request: {path: /api/v1/nodes/node-1}}]}]";
const SETUP: &str =
    "setup: [{manifest: {apiVersion: v1, kind: ConfigMap, metadata: {name: data}}}]";
const SIM: &str = "--sim=nodes=2,pods=0,configmaps=0";
const OBJECTS: &str = "--objects=nodes=2,pods=0,configmaps=0";

fn write_profile(kperf: &Kperf, keys: &str) {
    kperf.write("load.yaml", &format!("version: 1\n{LOAD}\n{keys}\n"));
}

fn write_hook(kperf: &Kperf, script: &str) {
    let path = kperf.write("hook", &format!("#!/bin/sh\n{script}\n"));
    fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
}

fn arguments<'a>(flags: &[&'a str]) -> Vec<&'a str> {
    [
        &[
            "run",
            "load.yaml",
            "--results-dir=out",
            "--allow=./hook",
            "-o",
            "table.json",
        ],
        flags,
    ]
    .concat()
}

fn run(kperf: &Kperf, flags: &[&str]) -> ProcessOutput {
    kperf.run(&arguments(flags))
}

fn read(kperf: &Kperf, name: &str) -> String {
    fs::read_to_string(kperf.path(name)).unwrap_or_default()
}

/// The reports by file name, and so in the order of their runs.
fn reports(kperf: &Kperf, directory: &str) -> BTreeMap<String, Value> {
    let entries = fs::read_dir(kperf.path(directory)).unwrap();
    let names = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    names
        .filter(|name| name.ends_with(".json"))
        .map(|name| (name.clone(), kperf.json(&format!("{directory}/{name}"))))
        .collect()
}

fn table(kperf: &Kperf) -> Value {
    serde_json::from_str(
        kperf.json("table.json")["documents"][0]["text"]
            .as_str()
            .unwrap(),
    )
    .unwrap()
}

#[test]
fn runs_all_combinations_in_a_seeded_order() {
    let kperf = kperf!();
    kperf.write("load.yaml", "version: 1
variables: {tag: none, release: '1.29'}
experiment:
  vary:
    size: {small: {total: 2, tag: s}, large: {total: 5, tag: l}}
    release: [1.30, 1.31]
  repeat: 2
specs: [{total: 1, requests: [{request: {path: /api/v1/nodes/node-1, query: {id: $tag-$release}}}]}]");
    let server = kperf.start_sim(&[OBJECTS, "--audit-log=audit.log"]);
    let command = [
        "run",
        "load.yaml",
        "--kubeconfig",
        server.kubeconfig(),
        "--seed=7",
        "-o",
        "table.json",
    ];
    kperf
        .run(&command)
        .assert_exit_code(0)
        .assert_stderr_contains(&["4 variants, 2 repetitions, 8 runs", "run 8 of 8", " s left"]);
    let first = reports(&kperf, "kperf-results/load-1");
    for (position, report) in first.values().enumerate() {
        assert_eq!(
            report["labels"]["repetition"],
            (position / 4 + 1).to_string()
        );
        assert_eq!(
            report["overall"]["sent"],
            if report["labels"]["size"] == "small" {
                2
            } else {
                5
            }
        );
    }
    let audit_log = read(&kperf, "audit.log");
    let count = |id| audit_log.matches(id).count();
    assert_eq!(
        [
            count("id=l-1.30") - count("id=s-1.30"),
            count("id=l-1.31") - count("id=s-1.31")
        ],
        [6, 6]
    );
    assert_eq!(table(&kperf)["rows"][0]["levels"], json!(["small", "1.30"]));

    let _ = kperf.run(&command).assert_exit_code(0);
    assert!(
        first
            .keys()
            .eq(reports(&kperf, "kperf-results/load-2").keys())
    );

    let pinned = [
        "--set=size=large",
        "--vary=release=2",
        "--repeat=1",
        "--total=3",
    ];
    let _ = kperf
        .run(&[&command[..], &pinned].concat())
        .assert_exit_code(0);
    let pinned = reports(&kperf, "kperf-results/load-3");
    assert_eq!(
        (
            pinned.len(),
            &pinned["001-size=large-release=2.json"]["overall"]["sent"]
        ),
        (1, &json!(3))
    );
}

#[test]
fn objects_that_a_run_leaves_behind_are_reported() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[OBJECTS]);
    let manifest = "{apiVersion: v1, kind: ConfigMap, metadata: {name: $verb-$run-$index, namespace: default}}";
    for (verb, flag, message) in [
        ("apply", "--keep", "the load left 2 configmaps behind"),
        ("create", "--keep", "the load left 2 configmaps behind"),
    ] {
        let request = format!(
            "{{verb: {verb}, manifest: {}}}",
            manifest.replace("$verb", verb)
        );
        let profile =
            format!("{{version: 1, specs: [{{total: 2, requests: [{{request: {request}}}]}}]}}");
        kperf.write("load.yaml", &profile);
        let output = kperf.run(&[
            "run",
            "load.yaml",
            "--repeat=2",
            "--kubeconfig",
            server.kubeconfig(),
            flag,
        ]);
        assert_eq!(
            output.stderr.matches(message).count(),
            2,
            "{}",
            output.stderr
        );
    }
}

#[test]
fn varied_flag_leaves_the_other_flags_unchanged() {
    let kperf = kperf!();
    write_profile(&kperf, "");
    let _ = run(
        &kperf,
        &[
            SIM,
            "--raw-data",
            "--deadline=7s",
            "--vary=contentType=json,protobuf",
            "--vary=disable-compression=true",
        ],
    );
    for report in reports(&kperf, "out").values() {
        assert!(!report["phases"][0]["raw"].is_null());
        let phases = report["phases"].to_string() + &report["environment"].to_string();
        assert_eq!(
            phases.contains("protobuf"),
            report["labels"]["contentType"] == "protobuf"
        );
    }
}

#[test]
fn invalid_experiments_are_rejected_before_the_first_run() {
    let kperf = kperf!();
    write_hook(&kperf, "touch ran");
    for (keys, expected) in [
        ("vary: {rate: [10, fast]}", "variant rate=fast"),
        ("vary: {object: [1, 2]}", "did you mean `objects`"),
        ("vary: {objects: [1, 1]}", "listed twice"),
        ("vary: {max-retries: [1], maxRetries: [2]}", "varies twice"),
        (
            "vary: {objects: [1], variables.objects: [2]}",
            "varies twice",
        ),
        ("vary: {objects: []}", "load.yaml:4:"),
        ("vary: {objects: [1, 2]}, repeat: 5001", "at most 10000"),
        ("vary: {kubeconfig: [a, b]}", "a file cannot select"),
        ("vary: {context: [a, b]}", "conflicts with the target"),
        ("repeats: 2", "did you mean `repeat`"),
        (
            "columns: [respnse p99]",
            "the column `respnse p99` would be empty",
        ),
        ("after: [sh, -c, exit]", "--allow sh"),
        ("after: ./hook stop", "no shell"),
        ("after: [./hook, $undefined]", "undefined variable"),
    ] {
        write_profile(
            &kperf,
            &format!("variables: {{objects: 1}}\nexperiment: {{before: [./hook], {keys}}}"),
        );
        run(&kperf, &[SIM])
            .assert_exit_code(2)
            .assert_stderr_contains(&[expected]);
    }
    assert!(!kperf.path("ran").exists() && !kperf.path("out").exists());
}

#[test]
fn dry_run_and_validate_list_the_variants_and_run_nothing() {
    let kperf = kperf!();
    write_hook(&kperf, "touch ran");
    write_profile(
        &kperf,
        "experiment: {vary: {rate: [0.1, 0.2], gate: [on]}, repeat: 10, before: [./hook, --gate=$gate]}",
    );
    run(&kperf, &[SIM, "--dry-run"])
        .assert_exit_code(0)
        .assert_stderr_contains(&[
            "rate=0.2 gate=on",
            "before: ./hook --gate=on",
            "at least 5 min",
        ]);
    kperf
        .run(&["validate", "load.yaml"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["an experiment with 2 variants"]);
    kperf
        .run(&["runner", "run", "--config=load.yaml", SIM])
        .assert_exit_code(2)
        .assert_stderr_contains(&["an experiment needs `run`"]);
    assert!(!kperf.path("ran").exists() && !kperf.path("out").exists());
}

#[test]
fn commands_get_values_without_a_shell_and_provide_the_target() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[OBJECTS]);
    write_hook(
        &kperf,
        &format!(
            r#"echo "$1|$2|$KPERF_VAR_mode|$KPERF_REPETITION" >>calls
if [ "$1" = start ]; then cp {} "$KUBECONFIG"; else rm "$KUBECONFIG"; fi"#,
            server.kubeconfig()
        ),
    );
    write_profile(
        &kperf,
        "experiment: {vary: {mode: ['a b; *']}, before: [./hook, start, $mode], after: [./hook, stop]}",
    );
    let _ = run(&kperf, &["--kubeconfig=later"]).assert_exit_code(0);
    assert_eq!(
        read(&kperf, "calls"),
        "start|a b; *|a b; *|1\nstop||a b; *|1\n"
    );

    // The context is known only after `before`.
    fs::remove_dir_all(kperf.path("out")).unwrap();
    let mut command = kperf.command(&arguments(&["--kubeconfig=later"]));
    let output = command
        .env("KPERF_PROTECTED_CONTEXTS", "kperf-*")
        .output()
        .unwrap();
    assert!(
        !output.status.success()
            && String::from_utf8_lossy(&output.stderr).contains("is protected")
    );
    assert!(reports(&kperf, "out").is_empty());
}

#[test]
fn commands_use_the_varied_context() {
    let kperf = kperf!();
    let server = kperf.start_sim(&[OBJECTS]);
    let config = fs::read_to_string(server.kubeconfig()).unwrap();
    kperf.write(
        "config",
        &config.replace("current-context: kperf-sim", "current-context: other"),
    );
    write_hook(
        &kperf,
        r#"grep current-context "${KUBECONFIG%%:*}" >context"#,
    );
    write_profile(&kperf, "");
    let _ = run(
        &kperf,
        &[
            "--kubeconfig=config",
            "--vary=context=kperf-sim",
            "--before=./hook",
        ],
    )
    .assert_exit_code(0);
    assert!(read(&kperf, "context").contains(r#""current-context":"kperf-sim""#));
}

#[test]
fn failed_command_prints_the_end_of_its_output() {
    let kperf = kperf!();
    write_hook(
        &kperf,
        "seq 101 120; echo \"no chart: $2 $KPERF_VAR_password\" >&2; exit 1",
    );
    write_profile(
        &kperf,
        "variables: {password: hidden1}\nexperiment: {before: [[echo, earlier], [./hook, --token, hidden2]]}",
    );
    let text = run(&kperf, &[SIM, "--allow=echo"])
        .assert_exit_code(1)
        .text();
    for expected in ["ends with: 112 113", "120 no chart: [redacted] [redacted]"] {
        assert!(text.contains(expected), "{text}");
    }
    assert!(
        !text.contains("hidden") && !text.contains("earlier"),
        "{text}"
    );
    let stored = read(&kperf, "table.json") + &read(&kperf, "out/experiment.jsonl");
    assert!(!stored.contains("no chart"), "{stored}");
}

#[test]
fn output_of_a_command_hides_the_variables_that_reports_hash() {
    let kperf = kperf!();
    write_hook(
        &kperf,
        "echo fail $KPERF_VAR_auth $KPERF_VAR_tag $KPERF_VAR_node; exit 1",
    );
    kperf.write(
        "load.yaml",
        "version: 1
variables: {auth: x, tag: a, node: node-1}
experiment: {before: [./hook]}
specs: [{total: 1, requests: [{request: {path: /api/v1/nodes/$node, query: {id: $tag}, headers: {X-Auth: $auth}}}]}]",
    );
    let text = run(&kperf, &[SIM, "--set=auth=hidden1"])
        .assert_exit_code(1)
        .text();
    assert!(text.contains("fail [redacted] [redacted] node-1"), "{text}");
    assert!(!text.contains("hidden"), "{text}");
}

#[test]
fn disabled_experiment_accepts_the_programs_of_its_commands() {
    let kperf = kperf!();
    write_hook(&kperf, "touch ran");
    write_profile(&kperf, "experiment: {repeat: 2, before: [./hook]}");
    let command = [
        "run",
        "load.yaml",
        SIM,
        "--allow=./hook",
        "--set=experiment=null",
        "-o",
        "run.json",
    ];
    let _ = kperf.run(&command).assert_exit_code(0);
    assert_eq!(kperf.json("run.json")["overall"]["sent"], 2);
    assert!(!kperf.path("ran").exists());
}

#[test]
fn each_run_is_pushed_to_its_own_group() {
    let kperf = kperf!();
    write_profile(&kperf, "experiment: {vary: {total: [1, 2]}, repeat: 2}");
    let gateway = MetricsEndpoint::start(|request| {
        let is_failing = request.path.ends_with("/2/experiment_variant/total%3D2");
        Response::new(if is_failing { 400 } else { 200 }, "")
    });
    let output = format!("--output=pushgateway=http://127.0.0.1:{}", gateway.port());
    let _ = run(&kperf, &[SIM, &output]).assert_exit_code(6);
    let mut paths = Vec::from_iter(gateway.requests().into_iter().map(|request| request.path));
    paths.sort();
    let expected = [(1, 1), (1, 2), (2, 1), (2, 2)].map(|(repetition, total)| {
        format!("/metrics/job/kperf/experiment_repetition/{repetition}/experiment_variant/total%3D{total}")
    });
    assert_eq!(paths, expected);
    let _ = run(&kperf, &[SIM, &output, "--resume"]).assert_exit_code(6);
    let healthy = MetricsEndpoint::start(|_| Response::new(200, ""));
    let output = format!("--output=pushgateway=http://127.0.0.1:{}", healthy.port());
    for _ in 0..2 {
        let _ = run(&kperf, &[SIM, &output, "--resume"]).assert_exit_code(0);
    }
    let pushed = || Vec::from_iter(healthy.requests().into_iter().map(|request| request.path));
    assert_eq!(pushed(), expected[3..]);
    // Stored runs keep their groups.
    for entry in fs::read_dir(kperf.path("out")).unwrap() {
        let _ = kperf.run(&["report", entry.unwrap().path().to_str().unwrap(), &output]);
    }
    let mut paths = pushed().split_off(1);
    paths.sort();
    assert_eq!(paths, expected);
    kperf
        .run(&["compare", "out", "--", "table.json"])
        .assert_exit_code(2)
        .assert_stderr_contains(&["several variants"]);
    // The failed push loses no run.
    assert_eq!(kperf.json("table.json")["answer"]["outcome"], "measured");
}

#[test]
fn compressed_results_can_be_tabulated_and_resumed() {
    let kperf = kperf!();
    write_profile(&kperf, "experiment: {vary: {total: [1, 2]}}");
    let _ = run(&kperf, &[SIM]).assert_exit_code(0);
    let rows = table(&kperf)["rows"].clone();
    for entry in Vec::from_iter(fs::read_dir(kperf.path("out")).unwrap()) {
        let path = entry.unwrap().path();
        let file = fs::File::create(format!("{}.gz", path.display())).unwrap();
        let mut encoder = GzEncoder::new(file, Compression::fast());
        encoder.write_all(&fs::read(&path).unwrap()).unwrap();
        encoder.finish().unwrap();
        fs::remove_file(path).unwrap();
    }
    let _ = kperf
        .run(&["report", "out", "-o", "table.json"])
        .assert_exit_code(0);
    assert_eq!(table(&kperf)["rows"], rows);
    run(&kperf, &[SIM])
        .assert_exit_code(2)
        .assert_stderr_contains(&["already has an experiment"]);
    run(&kperf, &[SIM, "--resume", "--repeat=2"])
        .assert_exit_code(0)
        .assert_stderr_contains(&["run 4 of 4"]);
    assert_eq!(
        reports(&kperf, "out").len(),
        2,
        "only the new runs are uncompressed"
    );
}

#[test]
fn secrets_stay_out_of_the_results() {
    let kperf = kperf!();
    write_hook(&kperf, "true");
    write_profile(&kperf, "# hidden0
variables: {pin: hidden1, code: hidden2, copies: 1234}
setup: [{manifest: {apiVersion: v1, kind: Secret, metadata: {name: visible}, stringData: {a: $pin, b: $code, name: hidden3}}}]
experiment: {vary: {pin: [hidden4, hidden5]}, before: [./hook, --token, hidden6, db.password=hidden7, $pin]}");
    let flags = [
        SIM,
        "--set",
        "code=hidden8",
        "--lenient",
        "--vary=variables.code=hidden10",
        "--vary=setup.0.manifest.stringData.c=hidden11",
        "--after=./hook --token hidden9 https://me:hidden@127.0.0.1/",
    ];
    let preview = run(&kperf, &[&flags[..], &["--dry-run"]].concat()).assert_exit_code(0);
    let output = run(&kperf, &flags).assert_exit_code(0);
    let all = [
        preview.text(),
        output.text(),
        read(&kperf, "table.json"),
        read(&kperf, "out/experiment.jsonl"),
        json!(reports(&kperf, "out")).to_string(),
    ]
    .concat();
    assert!(!all.contains("hidden"), "{all}");
    let file = table(&kperf)["provenance"]["file_text"].to_string();
    assert!(
        file.contains("name: visible") && file.contains("copies: 1234"),
        "{file}"
    );
}

#[test]
fn files_of_other_tools_and_scenarios_vary() {
    let kperf = kperf!();
    let config = repo_root().join("examples/workloads/clusterloader2/config.yaml");
    kperf.write(
        "sizes.yaml",
        "experiment: {vary: {CL2_REPLICAS: [1, 3], CL2_TYPO: [1]}}",
    );
    let command = [
        "run",
        config.to_str().unwrap(),
        SIM,
        "--experiment=sizes.yaml",
        "--results-dir=out",
        "--lenient",
    ];
    kperf
        .run(&command)
        .assert_exit_code(0)
        .assert_stderr_contains(&["no file of the workload uses `CL2_TYPO`"]);
    for report in reports(&kperf, "out").values() {
        let mut distributions = report["distributions"].as_array().unwrap().iter();
        let startup = distributions
            .find(|distribution| distribution["name"] == "pod_startup")
            .unwrap();
        assert!(
            startup.to_string().contains(&format!(
                r#""count":{},"#,
                report["labels"]["CL2_REPLICAS"].as_str().unwrap()
            )),
            "{startup}"
        );
    }
    let command = [
        "bench",
        "list_configmaps",
        SIM,
        "--vary=size=1,x",
        "--dry-run",
    ];
    kperf
        .run(&command)
        .assert_exit_code(2)
        .assert_stderr_contains(&["variant size=x"]);
}

#[test]
fn columns_do_not_excuse_failed_requests() {
    for placement in [&[][..], &["--runners=2", "--local"]] {
        let kperf = kperf!();
        kperf.write("load.yaml", "version: 1
thresholds: [response p99 < 1h]
experiment: {columns: [errors ratio]}
specs: [{total: 60, requests: [{request: {path: /api/v1/nodes/node-1}}, {request: {path: /api/v1/nodes/missing}}]}]");
        let _ = run(&kperf, &[&[SIM], placement].concat()).assert_exit_code(3);
        let thresholds = &kperf.json("out/001.json")["thresholds"];
        let own = thresholds.as_array().unwrap().iter();
        let own = Vec::from_iter(own.filter(|threshold| threshold["implicit"] != true));
        assert_eq!(own.len(), 1);
        assert_eq!(own[0]["passed"], false);
    }
}

#[test]
fn overrides_pin_factors_and_define_experiments() {
    let kperf = kperf!();
    let preview = |command: &str| {
        let arguments: Vec<_> = command.split(' ').chain([SIM, "--dry-run"]).collect();
        kperf.run(&arguments).assert_exit_code(0)
    };
    write_profile(&kperf, "variables: {size: 1}");
    kperf.write("sizes.yaml", "experiment: {vary: {size: [1, 2]}}");
    preview("run load.yaml --experiment=sizes.yaml --set=variables.size=7 --lenient")
        .assert_stderr_contains(&["1 variant,", "size=7"]);
    preview("bench list_configmaps --experiment=sizes.yaml --size=7")
        .assert_stderr_contains(&["1 variant,", "size=7"]);
    preview("run load.yaml --vary=variables.size=7 --before=./hook-$size")
        .assert_stderr_contains(&["before: ./hook-7"]);
    preview("run load.yaml --set=experiment.repeat=3").assert_stderr_contains(&["3 repetitions"]);
}
