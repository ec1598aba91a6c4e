//! A grouping key is rejected before the run if it is certain to collide, and never after the run.

use std::sync::mpsc;

use kperf_tests::{ProcessOutput, kperf};

use super::http_mock::{Action, serve};

/// Returns the request line and body of the push, if there was one.
fn push(grouping: &str, flags: &[&str]) -> (ProcessOutput, Option<(String, String)>) {
    let (sender, pushes) = mpsc::channel();
    let url = serve(move |request| {
        sender
            .send((request.line.clone(), request.body.clone()))
            .unwrap();
        Action::Respond(200, String::new())
    });
    let (output, set) = (
        format!("pushgateway={url}"),
        format!("pushgateway.grouping.{grouping}"),
    );
    let run = [
        "run",
        "--plugin",
        "stale_get",
        "--sim",
        "--total",
        "5",
        "--output",
        &output,
        "--output-set",
        &set,
    ];
    (
        kperf!().run(&[&run, flags].concat()),
        pushes.try_recv().ok(),
    )
}

#[test]
fn accepts_grouping_keys_without_collisions() {
    for (grouping, flags) in [
        ("label_team=blue", &[][..]),
        ("label_team=blue", &["--label", "team=blue"]),
        ("quantile=blue", &[]),
    ] {
        let (output, pushed) = push(grouping, flags);
        output.assert_exit_code(0);
        let (line, body) = pushed.unwrap();
        assert_eq!(
            line,
            format!("PUT /metrics/job/kperf/{}", grouping.replace('=', "/"))
        );
        assert!(!body.contains("exported_"), "{body}");
    }
}

#[test]
fn rejects_grouping_key_collisions_known_before_the_run() {
    for (grouping, flags) in [
        ("label_my_team=blue", &["--label", "my-team=red"][..]),
        ("series=x", &[]),
        ("le=x", &[]),
    ] {
        let (output, pushed) = push(grouping, flags);
        let output = output.assert_exit_code(5);
        output.assert_stderr_contains(&["would overwrite"]);
        assert_eq!((output.stdout.as_str(), pushed), ("", None));
    }
}

#[test]
fn adds_exported_prefix_to_labels_that_collide_with_grouping_key() {
    let (output, pushed) = push("threshold=x", &["--threshold", "errors ratio <= 100%"]);
    output
        .assert_exit_code(0)
        .assert_stderr_contains(&["exported_threshold"]);
    assert!(
        pushed
            .unwrap()
            .1
            .contains("kperf_threshold_passed{exported_threshold=")
    );
}

#[test]
fn each_input_file_has_its_own_group_and_appends_to_a_redirected_log() {
    let (kperf, (sender, pushes)) = (kperf!(), mpsc::channel());
    let url = serve(move |request| {
        sender.send(request.line.clone()).unwrap();
        Action::Respond(200, String::new())
    });
    kperf.write(
        "a.yaml",
        "version: 1\nspecs: [{total: 1, requests: [{request: {path: /api/v1/nodes}}]}]",
    );
    let log = kperf.write("log", "earlier\n");
    let mut command = kperf.command(&[
        "run",
        "a.yaml",
        "a.yaml",
        "--sim=pods=0",
        "-o",
        "junit=/dev/stdout",
        "--output=json=r.json",
        "-o",
        &format!("pushgateway={url}"),
    ]);
    command.stdout(std::fs::File::options().append(true).open(&log).unwrap());
    assert!(command.output().unwrap().status.success());
    let live = Vec::from_iter(pushes.try_iter());
    for (index, name) in ["1-a", "2-a"].into_iter().enumerate() {
        assert!(live[index].contains(&format!("/input_name/{name}")));
        kperf
            .run(&[
                "report",
                &format!("r-{name}.json"),
                "-o",
                &format!("pushgateway={url}"),
            ])
            .assert_exit_code(0);
        assert_eq!(pushes.try_recv().unwrap(), live[index]);
    }
    let log = std::fs::read_to_string(log).unwrap();
    assert!(log.starts_with("earlier\n"), "{log}");
    assert_eq!(log.matches("</testsuite>").count(), 2, "{log}");
}
