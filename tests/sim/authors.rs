//! Diagnostics for plugin authors, and generators that schedule their own requests.

use std::fs;

use kperf_tests::{Kperf, Ran, kperf, plugin, repository};
use serde_json::Value;

fn run(kperf: &Kperf, words: &str) -> Ran {
    kperf.run(&words.split(' ').collect::<Vec<_>>())
}

/// Creates a test directory with the plugins `bursts.wasm` and `bursts_shared.wasm`.
fn with_bursts() -> Kperf {
    let kperf = kperf!();
    for name in ["bursts", "bursts_shared"] {
        let built = plugin::build(&repository().join("tests/components"), name);
        fs::copy(built, kperf.path(&format!("{name}.wasm"))).unwrap();
    }
    kperf
}

#[test]
fn a_schedule_is_sent_once_by_any_number_of_threads() {
    let kperf = with_bursts();
    for (plugin, shards) in [
        ("bursts.wasm", "1"),
        ("bursts_shared.wasm --set divide=true", "2"),
    ] {
        let words = format!("run --sim --shards 2 --output json=r.json --plugin {plugin}");
        run(&kperf, &words).expect(0);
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
fn shards_that_each_send_the_whole_schedule_fail_the_test() {
    let kperf = with_bursts();
    let tested = run(&kperf, "plugin test bursts_shared.wasm").expect(5);
    let words = "two threads send 2000 requests while one thread sends 1000; make each";
    assert!(tested.stdout.contains(words), "{}", tested.stdout);
    run(&kperf, "plugin test bursts_shared.wasm --set divide=true").expect(0);
}

#[test]
fn only_plugins_with_a_speed_are_told_of_it() {
    let kperf = with_bursts();
    let refused = run(&kperf, "run --sim --rate 5 --plugin bursts.wasm").expect(2);
    refused.says(&["bursts.wasm schedules its own requests", "plugin inspect"]);
    assert!(!refused.stderr.contains("--speed"), "{}", refused.stderr);
    run(
        &kperf,
        "run --sim --rate 5 --plugin replay --set log=audit.log",
    )
    .expect(2)
    .says(&["--speed 0.1"]);
}

#[test]
fn validate_refuses_what_run_refuses() {
    let kperf = with_bursts();
    fs::copy(plugin::hostile("generator"), kperf.path("hostile.wasm")).unwrap();
    let own_times = "{shares: 1, plugin: ./bursts.wasm}";
    let list = "{shares: 1, staleList: {version: v1, resource: nodes}}";
    let panics = "{shares: 1, plugin: ./hostile.wasm, config: {misbehave: panic}}";
    let mixed = format!("{list}, {own_times}");
    for (thresholds, requests, code, words) in [
        ("", &*mixed, 2, "move it to a separate spec"),
        ("", panics, 5, "the moon is not full"),
        ("'response p99 <='", list, 2, "response p99 <="),
    ] {
        let profile = format!(
            "version: 1\nthresholds: [{thresholds}]\nspecs:\n- {{total: 2000, requests: [{requests}]}}\n"
        );
        kperf.write("load.yaml", &profile);
        for command in ["run load.yaml --sim", "validate load.yaml"] {
            let ran = run(&kperf, command).expect(code);
            let said = ran.stderr + &ran.stdout;
            assert!(said.contains(words), "{command}: {said}");
        }
    }

    // `validate` only warns, because a run may have queries that provide the metric.
    let profile = format!(
        "version: 1\nthresholds: ['respnse p99 <= 1s']\nspecs:\n- {{requests: [{list}]}}\n"
    );
    kperf.write("load.yaml", &profile);
    for (command, code) in [
        ("run --sim", 2),
        ("run --sim --dry-run", 2),
        ("validate", 0),
    ] {
        let ran = run(&kperf, &format!("{command} load.yaml")).expect(code);
        ran.says(&["can never pass"]);
    }

    let profile = format!("version: 1\nspecs:\n- {{requests: [{own_times}]}}\n");
    kperf.write("load.yaml", &profile);
    run(&kperf, "validate load.yaml")
        .expect(0)
        .says(&["warning: ", "--grant 'get:pods"]);
}

#[test]
fn a_missing_file_suggests_the_component_that_was_built() {
    let kperf = kperf!();
    let by_cargo = "hot-pods/target/wasm32-wasip2/release/hot_pods.wasm";
    for built in [by_cargo, "in-go/in-go.wasm", "mine.wasm"] {
        fs::create_dir_all(kperf.path(built).parent().unwrap()).unwrap();
        kperf.write(built, "");
    }
    for (asked, meant) in [
        ("hot-pods/hot-pods.wasm", by_cargo),
        (
            "hot-pods/target/wasm32-wasip2/release/hot-pods.wasm",
            by_cargo,
        ),
        ("hot-pods", by_cargo),
        ("in-go/in_go.wasm", "in-go/in-go.wasm"),
        ("./in-go", "in-go/in-go.wasm"),
        ("mien.wasm", "mine.wasm"),
    ] {
        kperf
            .run(&["plugin", "inspect", asked])
            .expect(5)
            .says(&[&format!("did you mean ./{meant}?")]);
    }
    let other = run(&kperf, "plugin inspect ./other.wasm").expect(5);
    assert!(!other.stderr.contains("mean"), "{}", other.stderr);
}

#[test]
fn a_large_plugin_is_compiled_once_and_with_a_word() {
    let kperf = with_bursts();
    // A custom section of 2 MiB, with the name `x`.
    let mut large = fs::read(kperf.path("bursts.wasm")).unwrap();
    large.extend([0, 0x80, 0x80, 0x80, 0x01, 1, b'x']);
    large.resize(large.len() + (2 << 20) - 2, 0);
    fs::write(kperf.path("large.wasm"), large).unwrap();
    for is_first in [true, false] {
        let mut command = kperf.command(&["plugin", "test", "large.wasm"]);
        command.env("KPERF_CACHE_DIR", kperf.path("cache"));
        let tested = kperf_tests::Program::start(command).end().expect(0);
        let is_said = tested.stderr.contains("compiling plugin large.wasm");
        assert_eq!(is_said, is_first, "{}", tested.stderr);
    }
}

#[test]
fn published_and_bundled_plugins_are_found_by_words() {
    let kperf = kperf!();
    let digest = "0".repeat(64);
    let list = format!(
        "- {{name: hot-pods, version: 1.0.0, world: generator, summary: \"Gets \\e[2J hot\\nPODS\", sha256: '{digest}',\n   \
         reference: 'oci://127.0.0.1:1/hot-pods@sha256:{digest}', grants: ['get:pods']}}\n"
    );
    kperf.write("list.yaml", &list);
    let found = run(&kperf, "plugin search pods hot_ --list list.yaml").expect(0);
    for part in [
        "published  hot-pods 1.0.0, generator\n",
        " hot PODS\n",
        "requires   get:pods",
    ] {
        assert!(found.stdout.contains(part), "{}", found.stdout);
    }
    assert!(!found.stdout.contains(['\x1b']) && !found.stdout.contains("built-in"));

    let found = run(&kperf, "plugin search spreadsheets --output json").expect(0);
    let found: Value = serde_json::from_str(&found.stdout).unwrap();
    assert_eq!(found["bundled"][0]["name"], "csv");

    kperf.write(
        "list.yaml",
        &list.replace(&format!("@sha256:{digest}"), ":1.0"),
    );
    run(&kperf, "plugin search --list list.yaml")
        .expect(2)
        .says(&["list.yaml", "hot-pods: the reference has no digest"]);
}
