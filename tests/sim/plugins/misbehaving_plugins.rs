//! Misbehaving plugins, run through the real binary: the error message is clear, the exit code is correct, and the
//! report keeps the earlier measurements.

use kperf_tests::{kperf, plugin_build::hostile};

#[test]
fn misbehaving_generator_fails_run_but_partial_results_are_kept() {
    let kperf = kperf!();
    let component = hostile("generator");
    let component = component.to_str().unwrap();
    // Only requests that the guest produced before failing are sent, and only `trap-midway` produces any.
    for (misbehave, expected) in [
        ("loop", "timed out after 250 ms"),
        ("grow", "the limit is 16 MiB"),
        ("panic", "the moon is not full"),
        ("million", "1000000"),
        ("arena-short", "arena"),
        ("arena-long", "arena"),
        ("column", "tag"),
        ("fail", "the moon is not full"),
        ("open-loop", "the call timed out after"),
    ] {
        let set = format!("misbehave={misbehave}");
        // Use a low memory limit, so that the growing guest reaches it before the call times out.
        let memory = if misbehave == "grow" { "16" } else { "256" };
        let output = kperf
            .run(&[
                "run",
                "--plugin",
                component,
                "--set",
                &set,
                "--sim",
                "--total",
                "1000",
                "--plugin-memory",
                memory,
            ])
            .assert_exit_code(5);
        let printed = output.text();
        for part in [expected, "hostile"] {
            assert!(
                printed.contains(part),
                "{misbehave}: `{part}` not found in\n{printed}"
            );
        }
        // Plugins have no environment variables, so Rust's advice would be wrong.
        assert!(
            !printed.contains("RUST_BACKTRACE"),
            "{misbehave}: {printed}"
        );
    }
    kperf
        .run(&[
            "run",
            "--plugin",
            component,
            "--set",
            "misbehave=trap-midway",
            "--sim",
            "--total",
            "100000",
            "--client",
            "4",
            "--output",
            "json=r.json",
        ])
        .assert_exit_code(5);
    let summary = kperf.run(&["report", "r.json"]).stdout;
    assert!(summary.contains("generator plugin failed"), "{summary}");
    assert!(!summary.contains("saturated"), "{summary}");
    let report = kperf.json("r.json");
    assert_eq!(report["ended"], "failed");
    assert!(
        report["overall"]["sent"].as_u64().unwrap() > 0,
        "{report:#}"
    );
    assert!(
        report["findings"]
            .as_array()
            .unwrap()
            .iter()
            .any(|finding| finding["code"] == "plugin/trap"
                && finding["message"].as_str().unwrap().contains("next")),
        "{}",
        report["findings"]
    );
}

/// A plugin that generates random object names must not collide with its own objects in the next phase.
#[test]
fn plugin_randomness_differs_per_phase_and_follows_seed() {
    let kperf = kperf!();
    let component = hostile("generator");
    let spec = format!(
        "{{total: 10, conns: 1, client: 1, contentType: json, requests: [{{shares: 1, plugin: {component:?}, config: {{misbehave: random-series}}}}]}}"
    );
    kperf.write(
        "profile.yaml",
        &format!("version: 1\nspecs:\n- {spec}\n- {spec}\n"),
    );
    let series = |seed: &str| {
        let args = ["run", "--profile", "profile.yaml", "--sim=", "--seed", seed];
        kperf
            .run(
                &[
                    &args[..],
                    &["--output=json=r.json", "--threshold=status_404 <= 20"],
                ]
                .concat(),
            )
            .assert_exit_code(0);
        let phases = kperf.json("r.json")["phases"].take();
        let name = |phase: &serde_json::Value| phase["series"][0]["name"].to_string();
        phases
            .as_array()
            .unwrap()
            .iter()
            .map(name)
            .collect::<Vec<_>>()
    };
    let first = series("1");
    assert_eq!(first.len(), 2);
    assert_ne!(first[0], first[1]);
    assert_eq!(series("1"), first);
    assert_ne!(series("2"), first);
}

#[test]
fn misbehaving_exporter_does_not_affect_other_outputs() {
    let kperf = kperf!();
    let component = hostile("exporter");
    for misbehave in ["trap", "huge-chunk"] {
        let output_spec = format!("{}=bad.txt", component.display());
        let set = format!("{}.misbehave={misbehave}", component.display());
        let output = kperf
            .run(&[
                "run",
                "--plugin",
                "stale_get",
                "--sim",
                "--total",
                "20",
                "--output",
                &output_spec,
                "--output-set",
                &set,
                "--output",
                "json=good.json",
            ])
            .assert_exit_code(6);
        assert!(
            output.text().contains("20 sent, 20 succeeded"),
            "{}",
            output.stdout
        );
        assert!(!kperf.path("bad.txt").exists());
        assert_eq!(kperf.json("good.json")["overall"]["sent"], 20);
    }
}

#[test]
fn interface_version_mismatch_reports_both_versions() {
    let kperf = kperf!();
    let mut component = std::fs::read(hostile("generator")).unwrap();
    let (supported, unsupported) = (
        b"kperf:workload/generator@0.1.1",
        b"kperf:workload/generator@0.9.0",
    );
    let mut replacements = 0;
    for start in 0..component.len() - supported.len() {
        let end = start + supported.len();
        if component[start..end] == *supported {
            component[start..end].copy_from_slice(unsupported);
            replacements += 1;
        }
    }
    assert!(replacements > 0);
    std::fs::write(kperf.path("later.wasm"), component).unwrap();
    for command in [
        &["run", "--plugin", "later.wasm", "--sim", "--total", "1"][..],
        &["plugin", "inspect", "later.wasm"],
    ] {
        kperf
            .run(command)
            .assert_exit_code(5)
            .assert_stderr_contains(&["later.wasm", "kperf:workload/generator@0.9.0", "0.1.1"]);
    }
}

#[test]
fn generator_is_denied_network_access() {
    let kperf = kperf!();
    let component = wat::parse_str(
        r#"(component
          (import "wasi:http/outgoing-handler@0.2.0" (instance))
          (instance $nothing)
          (export "kperf:core/identity@0.1.0" (instance $nothing))
          (export "kperf:workload/generator@0.1.0" (instance $nothing)))"#,
    )
    .unwrap();
    std::fs::write(kperf.path("outgoing.wasm"), component).unwrap();
    let output = kperf
        .run(&["run", "--plugin", "outgoing.wasm", "--sim", "--total", "1"])
        .assert_exit_code(5);
    output.assert_stderr_contains(&["outgoing.wasm", "wasi:http/outgoing-handler"]);
    // A plugin may import WASI sockets, but cannot connect.
    let component = hostile("generator");
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let connect = format!("misbehave=connect {}", server.local_addr().unwrap());
    kperf
        .run(&[
            "run",
            "--plugin",
            component.to_str().unwrap(),
            "--set",
            &connect,
            "--sim",
            "--total",
            "1",
        ])
        .assert_exit_code(5)
        .assert_stderr_contains(&["hostile", "[network]", "PermissionDenied"]);
}

#[test]
fn rejects_files_that_are_not_plugins() {
    let kperf = kperf!();
    for (name, bytes) in [
        ("text.wasm", &b"not wasm at all"[..]),
        ("core.wasm", b"\0asm\x01\0\0\0"),
        ("empty.wasm", b""),
    ] {
        std::fs::write(kperf.path(name), bytes).unwrap();
        let output = kperf
            .run(&["run", "--plugin", name, "--sim", "--total", "1"])
            .assert_exit_code(5);
        output.assert_stderr_contains(&[name]);
    }
}
