//! Scenario flags, and third-party components as scenarios.

use kperf_tests::{kperf, plugin_build::watch_propagation};
use serde_json::{Value, json};

use super::keys;

#[test]
fn scenario_flags_appear_in_help_and_are_validated() {
    let kperf = kperf!();
    let help = kperf
        .run(&["bench", "node100_pod10k", "--help"])
        .assert_exit_code(0);
    for part in [
        "--padding-bytes",
        "--max-pods",
        "[default: 110]",
        "--content-type <json|protobuf>",
        "--vc-affinity",
        "--sim",
        "--kwok-image",
        "--nodes-timeout",
    ] {
        assert!(help.stdout.contains(part), "no {part} in\n{}", help.stdout);
    }
    let general = kperf.run(&["bench", "--help"]).assert_exit_code(0);
    assert!(
        general.stdout.contains("cilium_cr_list"),
        "{}",
        general.stdout
    );
    for (flags, expected) in [
        (
            &["node100_pod10k", "--sim", "--no-such-flag"][..],
            "--no-such-flag",
        ),
        (&["node100_pod10k", "--sim", "--total", "many"], "/total"),
        (
            &["node100_pod10k", "--sim", "--interval", "soon"],
            "interval",
        ),
        (
            &[
                "timeseries_replay",
                "--sim",
                "--duration",
                "18446744073709551615",
            ],
            "/duration",
        ),
        (
            &["list_configmaps", "--sim", "--padding-bytes", "8"],
            "--padding-bytes",
        ),
        (&["stale_list", "--sim"], "not a benchmark"),
        (
            &["--runner-image", "x", "list_configmaps", "--sim"],
            "the simulator does not run pods",
        ),
        (
            &[
                "--runner-flowcontrol",
                "workload-low:9",
                "list_configmaps",
                "--sim",
            ],
            "--runner-flowcontrol requires --runner-image",
        ),
        (
            &["--runner-requests", "none", "list_configmaps", "--sim"],
            "require --runner-image",
        ),
        (
            &["--runner-flowcontrol", "exempt", "list_configmaps", "--sim"],
            "PriorityLevel:MatchingPrecedence",
        ),
        (
            &["node10_job1_pod100", "--sim", "--output", "json"],
            "--result",
        ),
        (&[], "missing scenario name"),
    ] {
        let arguments: Vec<&str> = ["bench"].iter().chain(flags).copied().collect();
        kperf
            .run(&arguments)
            .assert_exit_code(2)
            .assert_stderr_contains(&[expected]);
    }
    kperf
        .run(&["bench", "no_such_scenario", "--sim"])
        .assert_exit_code(5)
        .assert_stderr_contains(&["no_such_scenario"]);
    let dry_run = kperf
        .run(&["bench", "node10_job1_pod100", "--sim", "--dry-run"])
        .assert_exit_code(0);
    let document: Value = serde_json::from_str(&dry_run.stdout).unwrap();
    assert_eq!(
        (&document["loadSpec"], &document["result"]["total"]),
        (&Value::Null, &json!(0))
    );
}

/// Flags that kperf accepts for every scenario are accepted even where they have no effect.
#[test]
fn accepts_flags_common_to_kperf_scenarios() {
    let kperf = kperf!();
    let output = kperf
        .run(&[
            "bench",
            "timeseries_replay",
            "--sim",
            "--total",
            "5",
            "--cpu",
            "4",
            "--duration",
            "0",
            "--dry-run",
        ])
        .assert_exit_code(0);
    output.assert_stderr_contains(&["--total has no effect", "--cpu has no effect"]);
    kperf
        .run(&[
            "bench",
            "list_configmaps",
            "--sim",
            "--total",
            "5",
            "--duration",
            "0",
            "--configmap-amount",
            "5",
        ])
        .assert_exit_code(0);
    let help = kperf
        .run(&["bench", "read_update", "--help"])
        .assert_exit_code(0);
    assert!(!help.stdout.contains("--max-pods"), "{}", help.stdout);
    assert!(
        !help.stdout.contains("Flags common to all scenarios"),
        "{}",
        help.stdout
    );
}

/// A third-party benchmark can run as a scenario, with the grants that the user gives it.
#[test]
fn runs_third_party_scenario_within_its_grants() {
    let kperf = kperf!();
    let sim = kperf.start_sim(&[]);
    let component = watch_propagation();
    let component = component.to_str().unwrap();
    let arguments = [
        "bench",
        component,
        "--kubeconfig",
        sim.kubeconfig(),
        "--objects",
        "40",
        "--rate-per-second=100",
        "--list-rate",
        "20",
    ];
    let output = kperf.run(&arguments).assert_exit_code(0);
    let document: Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(document["loadSpec"]["count"], 1);
    // The result covers only the load, not the requests that created objects in the background.
    let by_url = keys(&document["result"]["percentileLatenciesByURL"]);
    assert!(
        by_url.iter().all(|key| key.starts_with("LIST")) && !by_url.is_empty(),
        "{by_url:?}"
    );
    kperf.assert_no_leftovers(sim.kubeconfig(), Some(&output.run_id()));

    // A copy of a built-in component does not get the grants of the built-in plugin.
    let copy = kperf.path("scenario.wasm");
    let builtin = kperf_plugins::find("node10_job1_pod100").unwrap();
    std::fs::write(&copy, builtin.wasm()).unwrap();
    let simulated = ["bench", "./scenario.wasm", "--sim", "--total", "20"];
    kperf
        .run(&simulated)
        .assert_exit_code(0)
        .assert_stderr_contains(&[
            "grants are not enforced with --sim",
            "on another server the plugin needs",
            "--grant 'create:nodes'",
        ]);
    let kubeconfig = sim.kubeconfig();
    let untrusted = [
        "bench",
        "./scenario.wasm",
        "--kubeconfig",
        kubeconfig,
        "--total=20",
    ];
    kperf
        .run(&untrusted)
        .assert_exit_code(5)
        .assert_stderr_contains(&[
            "add --grant 'list:events' --grant 'list:pods'",
            "all the access that it declares, use",
            "--grant 'create:nodes'",
        ]);
    let granted = [
        &untrusted[..],
        &["--grant", "create:nodes", "--grant", "list:pods,events"],
    ]
    .concat();
    kperf
        .run(&granted)
        .assert_exit_code(2)
        .assert_stderr_contains(&["--grant"]);
    let granted = [
        &untrusted[..],
        &[
            "--grant",
            "create:nodes",
            "--grant",
            "create:namespaces@job1pod100",
            "--grant",
            "list:pods",
            "--grant",
            "list:events",
        ],
    ]
    .concat();
    let _ = kperf.run(&granted).assert_exit_code(0);
    // Runners are limited to the grants of the run, wherever they run.
    let locally = [
        &untrusted[..],
        &[
            "--local",
            "--grant=create:nodes",
            "--grant=create:namespaces@job1pod100",
            "--grant=list:pods",
        ],
    ]
    .concat();
    kperf
        .run(&locally)
        .assert_exit_code(5)
        .assert_stderr_contains(&[
            "a third-party plugin needs a grant",
            "--grant 'list:events'",
        ]);
}
