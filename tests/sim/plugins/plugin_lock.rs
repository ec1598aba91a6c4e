//! `kperf-plugins.lock` applies to plugins on the command line.

use std::{fs, io::Write as _};

use kperf_tests::{Kperf, ProcessOutput, kperf, plugin_build};

const MISMATCH: [&str; 2] = ["does not match the lock file", "kperf-plugins.lock"];

fn run(kperf: &Kperf, line: &str) -> ProcessOutput {
    kperf.run(&line.split(' ').collect::<Vec<_>>())
}

/// Appends an empty custom section: the digest changes, and the behaviour does not.
fn modify(kperf: &Kperf, name: &str) {
    let file = fs::OpenOptions::new().append(true).open(kperf.path(name));
    file.unwrap().write_all(b"\0\x04\x03new").unwrap();
}

#[test]
fn commands_reject_plugin_that_differs_from_lock_file() {
    for (kind, commands) in [
        (
            "generator",
            &[
                "run --sim --plugin ./p.wasm",
                "search --sim --plugin ./p.wasm",
                "plugin test ./p.wasm",
            ][..],
        ),
        (
            "benchmark",
            &["run --sim --plugin ./p.wasm", "bench ./p.wasm --sim"],
        ),
        (
            "exporter",
            &["run --sim --plugin quorum_list --total 1 --output ./p.wasm=out"],
        ),
        ("tool", &["net run --benchmark ./p.wasm"]),
    ] {
        let kperf = kperf!();
        fs::copy(plugin_build::scripted(kind), kperf.path("p.wasm")).unwrap();
        run(&kperf, "plugin lock --plugin ./p.wasm").assert_exit_code(0);
        modify(&kperf, "p.wasm");
        for command in commands {
            let output = run(&kperf, command).assert_exit_code(5);
            let printed = output.stdout + &output.stderr;
            assert!(
                MISMATCH.iter().all(|part| printed.contains(part)),
                "{command}: {printed}"
            );
        }
        run(&kperf, "plugin inspect ./p.wasm")
            .assert_exit_code(0)
            .assert_stderr_contains(&MISMATCH);
    }
}

#[test]
fn lock_applies_to_equivalent_plugin_paths() {
    let kperf = kperf!();
    let profile = "version: 1\nspecs:\n- {total: 1, requests: [{shares: 1, plugin: p.wasm}]}\n";
    kperf.write("sub/load.yaml", profile);
    fs::copy(
        plugin_build::scripted("generator"),
        kperf.path("sub/p.wasm"),
    )
    .unwrap();
    run(&kperf, "plugin lock sub/load.yaml").assert_exit_code(0);
    let load = |name: &str| {
        let requests = r#"requests=[{"path":"/version"}]"#;
        kperf.run(&[
            "run", "--sim", "--total", "1", "--set", requests, "--plugin", name,
        ])
    };
    load("sub/p.wasm").assert_exit_code(0);
    modify(&kperf, "sub/p.wasm");
    let absolute = kperf.path("sub/p.wasm");
    for name in [
        "sub/p.wasm",
        "./sub/../sub/p.wasm",
        absolute.to_str().unwrap(),
    ] {
        load(name)
            .assert_exit_code(5)
            .assert_stderr_contains(&MISMATCH);
    }

    // A plugin that is not in the lock file is allowed to run.
    fs::copy(&absolute, kperf.path("sub/other.wasm")).unwrap();
    load("sub/other.wasm").assert_exit_code(0);
    run(&kperf, "plugin lock sub/load.yaml").assert_exit_code(0);
    load("sub/p.wasm").assert_exit_code(0);
}

#[test]
fn lock_pins_the_plugins_of_all_variants() {
    let kperf = kperf!();
    for name in ["a.wasm", "b.wasm"] {
        fs::copy(plugin_build::scripted("generator"), kperf.path(name)).unwrap();
    }
    for default in ["./a.wasm", "''"] {
        let profile = "version: 1
experiment: {vary: {generator: [./a.wasm, ./b.wasm]}}
specs: [{total: 1, requests: [{shares: 1, plugin: $generator, config: {requests: [path: /version]}}]}]";
        kperf.write(
            "load.yaml",
            &format!("{profile}\nvariables: {{generator: {default}}}"),
        );
        run(&kperf, "plugin lock load.yaml").assert_exit_code(0);
        // Two copies of one plugin give the same test.
        run(&kperf, "validate load.yaml --lenient").assert_exit_code(0);
        modify(&kperf, "b.wasm");
        run(&kperf, "validate load.yaml")
            .assert_exit_code(5)
            .assert_stderr_contains(&MISMATCH);
    }
}
