//! Diagnostics for plugin authors, and generators that schedule their own requests.

use std::{fs, process::Command};

use kperf_tests::{ChildProcess, Kperf, ProcessOutput, kperf, plugin_build, repo_root};
use serde_json::Value;

fn run(kperf: &Kperf, args: &str) -> ProcessOutput {
    kperf.run(&args.split(' ').collect::<Vec<_>>())
}

/// Creates a test directory with the plugins `bursts.wasm` and `bursts_shared.wasm`.
fn with_bursts() -> Kperf {
    let kperf = kperf!();
    for name in ["bursts", "bursts_shared"] {
        let built = plugin_build::build(&repo_root().join("tests/fixture-plugins"), name);
        fs::copy(built, kperf.path(&format!("{name}.wasm"))).unwrap();
    }
    kperf
}

#[test]
fn url_of_a_plugin_gets_advice_without_its_credentials() {
    let output = run(
        &kperf!(),
        "plugin install https://me:secret@127.0.0.1:1/a.wasm",
    )
    .assert_exit_code(5);
    output.assert_stderr_contains(&["download the file", "oci://HOST/NAME:TAG"]);
    assert!(!output.stderr.contains("secret"), "{}", output.stderr);
}

#[test]
fn advice_for_a_low_address_space_limit_works() {
    let kperf = kperf!();
    let run_after = |shell_commands: &str| {
        let command = kperf.command(&["run", "--plugin=stale_get", "--sim=pods=0", "--total=2"]);
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("{shell_commands} && exec \"$@\""), "sh"]);
        shell.arg(command.get_program()).args(command.get_args());
        shell.envs(
            command
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        );
        ChildProcess::start(shell).wait()
    };
    // The shell lowers the hard limit too, so it cannot raise the limit again.
    run_after("ulimit -v 4000000")
        .assert_exit_code(5)
        .assert_stderr_contains(&["out of address space", "from a shell without `ulimit -v`"]);
    let _ = run_after("true").assert_exit_code(0);
}

#[test]
fn requests_scheduled_by_generator_are_not_duplicated_across_threads() {
    let kperf = with_bursts();
    for (plugin, shards) in [
        ("bursts.wasm", "1"),
        ("bursts_shared.wasm --set divide=true", "2"),
    ] {
        let args = format!("run --sim= --shards 2 --output json=r.json --plugin {plugin}");
        run(&kperf, &args).assert_exit_code(0);
        let report = kperf.json("r.json");
        assert_eq!(report["overall"]["succeeded"], 1000, "{plugin}");
        let phase = &report["phases"][0];
        assert_eq!(phase["settings"]["shards"], shards, "{plugin}");
        // The bursts take 62 generator calls. Only slow calls are counted, and a few are slow on a busy machine.
        let starved = phase["counters"]["feed_starved"].as_u64();
        assert!(starved.unwrap_or(0) < 30, "{plugin}: {starved:?}");
    }
}

#[test]
fn plugin_test_detects_requests_duplicated_across_threads() {
    let kperf = with_bursts();
    let output = run(&kperf, "plugin test bursts_shared.wasm").assert_exit_code(5);
    let expected = "the generator sends 2000 requests on two threads, but 1000 on one thread; make the generator on each thread";
    assert!(output.stdout.contains(expected), "{}", output.stdout);
    run(&kperf, "plugin test bursts_shared.wasm --set divide=true").assert_exit_code(0);
}

#[test]
fn suggests_speed_flag_only_if_plugin_supports_it() {
    let kperf = with_bursts();
    let rejected = run(&kperf, "run --sim --rate 5 --plugin bursts.wasm").assert_exit_code(2);
    rejected.assert_stderr_contains(&["bursts.wasm schedules its own requests", "plugin inspect"]);
    assert!(!rejected.stderr.contains("--speed"), "{}", rejected.stderr);
    run(
        &kperf,
        "run --sim --rate 5 --plugin replay --set log=audit.log",
    )
    .assert_exit_code(2)
    .assert_stderr_contains(&["--speed 0.1"]);
}

#[test]
fn validate_and_run_reject_the_same_profiles() {
    let kperf = with_bursts();
    fs::copy(
        plugin_build::hostile("generator"),
        kperf.path("hostile.wasm"),
    )
    .unwrap();
    let self_scheduling = "{shares: 1, plugin: ./bursts.wasm}";
    let list = "{shares: 1, staleList: {version: v1, resource: nodes}}";
    let panics = "{shares: 1, plugin: ./hostile.wasm, config: {misbehave: panic}}";
    let mixed = format!("{list}, {self_scheduling}");
    for (thresholds, requests, code, expected) in [
        ("", &*mixed, 2, "move the plugin to a separate spec"),
        ("", panics, 5, "the moon is not full"),
        ("'response p99 <='", list, 2, "response p99 <="),
    ] {
        let profile = format!(
            "version: 1\nthresholds: [{thresholds}]\nspecs:\n- {{total: 2000, requests: [{requests}]}}\n"
        );
        kperf.write("load.yaml", &profile);
        for command in ["run load.yaml --sim", "validate load.yaml"] {
            let output = run(&kperf, command).assert_exit_code(code);
            let text = output.stderr + &output.stdout;
            assert!(text.contains(expected), "{command}: {text}");
        }
    }

    let profile = format!(
        "version: 1\nthresholds: ['respnse p99 <= 1s']\nspecs:\n- {{requests: [{list}]}}\n"
    );
    kperf.write("load.yaml", &profile);
    for command in ["run --sim", "run --sim --dry-run", "validate"] {
        let output = run(&kperf, &format!("{command} load.yaml")).assert_exit_code(2);
        output.assert_stderr_contains(&["can never pass"]);
    }

    let profile = format!("version: 1\nspecs:\n- {{requests: [{self_scheduling}]}}\n");
    kperf.write("load.yaml", &profile);
    run(&kperf, "validate load.yaml")
        .assert_exit_code(0)
        .assert_stderr_contains(&["warning: ", "--grant 'get:pods"]);
}

#[test]
fn missing_plugin_file_error_suggests_similar_wasm_file() {
    let kperf = kperf!();
    let cargo_artifact = "hot-pods/target/wasm32-wasip2/release/hot_pods.wasm";
    for built in [cargo_artifact, "in-go/in-go.wasm", "mine.wasm"] {
        fs::create_dir_all(kperf.path(built).parent().unwrap()).unwrap();
        kperf.write(built, "");
    }
    for (requested, suggestion) in [
        ("hot-pods/hot-pods.wasm", cargo_artifact),
        (
            "hot-pods/target/wasm32-wasip2/release/hot-pods.wasm",
            cargo_artifact,
        ),
        ("hot-pods", cargo_artifact),
        ("in-go/in_go.wasm", "in-go/in-go.wasm"),
        ("./in-go", "in-go/in-go.wasm"),
        ("mien.wasm", "mine.wasm"),
    ] {
        kperf
            .run(&["plugin", "inspect", requested])
            .assert_exit_code(5)
            .assert_stderr_contains(&[&format!("did you mean ./{suggestion}?")]);
    }
    let other = run(&kperf, "plugin inspect ./other.wasm").assert_exit_code(5);
    assert!(!other.stderr.contains("mean"), "{}", other.stderr);
}

#[test]
fn plugin_search_finds_published_and_built_in_plugins() {
    let kperf = kperf!();
    let digest = "0".repeat(64);
    let list = format!(
        "- {{name: hot-pods, version: 1.0.0, world: generator, summary: \"Gets \\e[2J hot\\nPODS\", sha256: '{digest}',\n   \
         reference: 'oci://127.0.0.1:1/hot-pods@sha256:{digest}', grants: ['get:pods']}}\n"
    );
    kperf.write("list.yaml", &list);
    let output = run(&kperf, "plugin search pods hot_ --list list.yaml").assert_exit_code(0);
    for part in [
        "published  hot-pods 1.0.0, generator\n",
        " hot PODS\n",
        "requires   get:pods",
    ] {
        assert!(output.stdout.contains(part), "{}", output.stdout);
    }
    assert!(!output.stdout.contains(['\x1b']) && !output.stdout.contains("built-in"));

    let output = run(&kperf, "plugin search intervals --output json").assert_exit_code(0);
    let results: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(results["bundled"][0]["name"], "csv");

    kperf.write(
        "list.yaml",
        &list.replace(&format!("@sha256:{digest}"), ":1.0"),
    );
    run(&kperf, "plugin search --list list.yaml")
        .assert_exit_code(2)
        .assert_stderr_contains(&["list.yaml", "hot-pods: the reference has no digest"]);
}

#[test]
fn rejects_plugins_that_do_not_match_the_interface() {
    let kperf = kperf!();
    let function = r#"
        (core module $m (memory (export "memory") 1) (func (export "f") (result i32) unreachable))
        (core instance $i (instantiate $m))
        (func $f (result string) (canon lift (core func $i "f") (memory (core memory $i "memory"))))
        (instance $exports (export "describe" (func $f)))
        (export "kperf:core/identity@0.1.0" (instance $exports))"#;
    let import = |name: &str| {
        format!(r#"(import "kperf:{name}@0.1.0" (instance (export "emit" (func (param "a" u8)))))"#)
    };
    for (imports, world) in [
        (String::new(), "tool/tool"),
        (import("core/logging"), "workload/generator"),
        (import("report/measures"), "report/exporter"),
    ] {
        let export = format!(r#"(export "kperf:{world}@0.1.0" (instance $exports))"#);
        let component = wat::parse_str(format!("(component {imports} {function} {export})"));
        fs::write(kperf.path("other.wasm"), component.unwrap()).unwrap();
        kperf
            .run(&["plugin", "inspect", "other.wasm"])
            .assert_exit_code(5)
            .assert_stderr_contains(&["interface", "rebuild the plugin"]);
    }
}
