//! `kperf-plugins.lock` applies to plugins on the command line.

use std::{fs, io::Write as _};

use kperf_tests::{Kperf, Ran, kperf, plugin};

const MISMATCH: [&str; 2] = ["does not match the lock file", "kperf-plugins.lock"];

fn run(kperf: &Kperf, line: &str) -> Ran {
    kperf.run(&line.split(' ').collect::<Vec<_>>())
}

/// Appends an empty custom section: the digest changes, and the behaviour does not.
fn modify(kperf: &Kperf, name: &str) {
    let file = fs::OpenOptions::new().append(true).open(kperf.path(name));
    file.unwrap().write_all(b"\0\x04\x03new").unwrap();
}

#[test]
fn rejects_a_changed_plugin_in_every_command() {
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
        fs::copy(plugin::scripted(kind), kperf.path("p.wasm")).unwrap();
        run(&kperf, "plugin lock --plugin ./p.wasm").expect(0);
        modify(&kperf, "p.wasm");
        for command in commands {
            let ran = run(&kperf, command).expect(5);
            let output = ran.stdout + &ran.stderr;
            assert!(
                MISMATCH.iter().all(|part| output.contains(part)),
                "{command}: {output}"
            );
        }
        run(&kperf, "plugin inspect ./p.wasm")
            .expect(0)
            .says(&MISMATCH);
    }
}

#[test]
fn matches_the_file_however_its_path_is_spelt() {
    let kperf = kperf!();
    let profile = "version: 1\nspecs:\n- {total: 1, requests: [{shares: 1, plugin: p.wasm}]}\n";
    kperf.write("sub/load.yaml", profile);
    fs::copy(plugin::scripted("generator"), kperf.path("sub/p.wasm")).unwrap();
    run(&kperf, "plugin lock sub/load.yaml").expect(0);
    let load = |name: &str| {
        let requests = r#"requests=[{"path":"/version"}]"#;
        kperf.run(&[
            "run", "--sim", "--total", "1", "--set", requests, "--plugin", name,
        ])
    };
    load("sub/p.wasm").expect(0);
    modify(&kperf, "sub/p.wasm");
    let absolute = kperf.path("sub/p.wasm");
    for name in [
        "sub/p.wasm",
        "./sub/../sub/p.wasm",
        absolute.to_str().unwrap(),
    ] {
        load(name).expect(5).says(&MISMATCH);
    }

    // A plugin that is not in the lock file is allowed to run.
    fs::copy(&absolute, kperf.path("sub/other.wasm")).unwrap();
    load("sub/other.wasm").expect(0);
    run(&kperf, "plugin lock sub/load.yaml").expect(0);
    load("sub/p.wasm").expect(0);
}
