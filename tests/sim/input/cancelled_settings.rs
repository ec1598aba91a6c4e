//! A preview reports the settings and thresholds that another setting cancels.

use kperf_tests::kperf;

use super::unused_input::{GET, assert_rejected, profile};

#[test]
fn server_threshold_that_cannot_be_evaluated_is_reported_before_the_run() {
    let kperf = kperf!();
    kperf.write("load.yaml", &profile("total: 1"));
    for (verb, quantile, flag, is_reported) in [
        ("GET", 0.99, "--seed=1", false),
        ("GET", 0.99, "--server-metrics=off", true),
        ("GET", 0.95, "--seed=1", true),
        ("get", 0.99, "--seed=1", true),
    ] {
        let threshold =
            format!(r#"--threshold=server_latency{{verb="{verb}",quantile="{quantile}"}} < 1s"#);
        let stderr = kperf
            .run(&["run", "load.yaml", "--sim", "--dry-run", flag, &threshold])
            .assert_exit_code(0)
            .stderr;
        assert_eq!(
            stderr.contains("cannot be evaluated"),
            is_reported,
            "{stderr}"
        );
    }
}

#[test]
fn settings_that_another_setting_cancels_are_reported() {
    let kperf = kperf!();
    let watch = |keys: &str| {
        format!("{{shares: 1, plugin: watch, config: {{version: v1, resource: nodes, {keys}}}}}")
    };
    let custom = "{request: {path: /apis/example.com/v1/widgets}}";
    let (protobuf, runners) = ("--content-type=protobuf", "--local;--runners=2");
    let delivery = "--threshold=watch_delivery p99 < 1s";
    for (entry, flags, expected) in [
        (&*watch("holdSeconds: 1"), delivery, None),
        (&watch("watchers: 1"), delivery, None),
        (GET, delivery, Some("holds no watch")),
        (GET, protobuf, None),
        (GET, "--timeout=2s", Some("--timeout interrupts")),
        (GET, "--timeout=1m;--threshold=failed == 0 over 3s", None),
        (
            GET,
            "--interval=2s;--threshold=failed == 0 over 3s",
            Some("whole intervals"),
        ),
        (
            GET,
            "--threshold=status_200 > 1",
            Some("only requests with `expect`"),
        ),
        (
            "{shares: 1, expect: 200, staleList: {version: v1, resource: nodes}}",
            "--threshold=status_200 > 1",
            None,
        ),
        (
            &watch("watchers: 1"),
            runners,
            Some("each runner needs a held watch"),
        ),
        (
            GET,
            "--local;--runners=2;--client=1",
            Some("each runner needs a client"),
        ),
        (GET, runners, None),
        (
            GET,
            "--vary=rate=1.29,1.30;--baseline=rate=1.3",
            Some("written differently"),
        ),
        (
            GET,
            "--vary=rate=1.29,1.30;--baseline=rate=1.30;--label=a=x",
            None,
        ),
    ] {
        kperf.write("load.yaml", &profile("duration: 10").replace(GET, entry));
        let mut arguments = vec!["run", "load.yaml", "--sim=pods=0", "--dry-run"];
        arguments.extend(flags.split(';'));
        let stderr = kperf.run(&arguments).assert_exit_code(0).stderr;
        // The simulator of local runners has no access reviews.
        let stderr = stderr.replace("warning: RBAC", "");
        assert_eq!(
            stderr.contains(expected.unwrap_or("warning:")),
            expected.is_some(),
            "{entry} {flags}: {stderr}"
        );
    }
    for (entry, flags, expected) in [
        (
            &*watch("watchers: 2, holdSeconds: 60"),
            "--seed=1",
            "`holdSeconds` has no effect",
        ),
        (custom, protobuf, "serves custom resources as JSON"),
        (GET, "--duration=0", "counts as unset"),
        (
            GET,
            "--vary=rate=5,6;--label=rate=x",
            "--label rate has no effect",
        ),
    ] {
        kperf.write("load.yaml", &profile("duration: 10").replace(GET, entry));
        let mut arguments = vec!["run", "load.yaml", "--sim=pods=0", "--dry-run"];
        arguments.extend(flags.split(';'));
        assert_rejected(&kperf, &arguments, Some(expected));
    }
}

#[test]
fn search_reports_numbers_that_runners_raise() {
    let kperf = kperf!();
    let with_watch = format!(
        "{GET}, {{shares: 1, plugin: watch, config: {{version: v1, resource: nodes, watchers: 2}}}}"
    );
    for (entries, flag, expected) in [
        (
            GET,
            "--client=1",
            Some("applies to each runner, so the load has 3"),
        ),
        (&with_watch, "--from=1", Some("the load has 6 instead of 2")),
        (GET, "--from=1", None),
    ] {
        kperf.write("load.yaml", &profile("rate: 1").replace(GET, entries));
        let arguments = [
            "search",
            "load.yaml",
            "--sim=pods=0",
            "--dry-run",
            "--local",
            "--runners=3",
            flag,
        ];
        let stderr = kperf.run(&arguments).assert_exit_code(0).stderr;
        assert_eq!(
            stderr.contains(expected.unwrap_or("each runner")),
            expected.is_some(),
            "{flag}: {stderr}"
        );
    }
}

#[test]
fn conflicting_values_of_set_are_rejected() {
    let kperf = kperf!();
    kperf.write("load.yaml", &profile("total: 1"));
    for (input, key) in [
        ("load.yaml", "specs.0.total"),
        ("--plugin=quorum_list", "limit"),
    ] {
        let first = format!("--set={key}=2");
        let message = format!("a later --set overrides `{key}`");
        for (value, expected) in [(2, None), (3, Some(message.as_str()))] {
            let second = format!("--set={key}={value}");
            let arguments = ["run", input, "--sim=pods=0", "--dry-run", &first, &second];
            assert_rejected(&kperf, &arguments, expected);
        }
    }
    kperf
        .run(&[
            "plugin",
            "inspect",
            "quorum_list",
            "--set=limit=2",
            "--set=limit=3",
        ])
        .assert_exit_code(2)
        .assert_stderr_contains(&["--set limit has several values"]);
}

#[test]
fn commands_on_stored_reports_reject_exporter_settings_without_effect() {
    let kperf = kperf!();
    kperf.write("load.yaml", &profile("total: 20"));
    kperf
        .run(&["run", "load.yaml", "--sim=pods=0", "--output=a.json"])
        .assert_exit_code(0);
    kperf
        .run(&["run", "load.yaml", "--sim=pods=0", "--output=b.json"])
        .assert_exit_code(0);
    let ignored = [
        "--output-set=json.intervals=false",
        "--output-set=json.intervalHistograms=true",
    ];
    let replaced = [
        "--output-set=json.compact=true",
        "--output-set=json.compact=false",
    ];
    for command in ["report a.json", "merge a.json", "compare a.json b.json"] {
        let command = Vec::from_iter(command.split(' ').chain(["--output=out.json"]));
        for settings in [ignored, replaced] {
            kperf
                .run(&[&command[..], &settings].concat())
                .assert_exit_code(2)
                .assert_stderr_contains(&["remove the --output-set"]);
            assert!(!kperf.path("out.json").exists());
        }
        let _ = kperf.run(&[&command[..], &replaced[..1]].concat());
        std::fs::remove_file(kperf.path("out.json")).unwrap();
    }
}

#[test]
fn show_is_rejected_if_it_would_print_nothing() {
    let kperf = kperf!();
    let load = profile("total: 1");
    for (content, expected) in [
        (load.clone(), None),
        (
            load.replacen('{', "{experiment: {repeat: 2}, ", 1),
            Some("--set experiment=null"),
        ),
        (
            format!("{{count: 1, loadProfile: {load}}}"),
            Some("only to load profiles"),
        ),
    ] {
        kperf.write("test.yaml", &content);
        assert_rejected(&kperf, &["validate", "test.yaml", "--show"], expected);
    }
}
