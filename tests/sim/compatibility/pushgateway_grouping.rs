//! A grouping key is rejected before the run if it is certain to collide, and never after the run.

use std::sync::mpsc;

use kperf_tests::{Ran, kperf};

use super::http_mock::{Action, serve};

/// Returns the request line and body of the push, if there was one.
fn push(grouping: &str, flags: &[&str]) -> (Ran, Option<(String, String)>) {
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
fn accepts_keys_that_overwrite_nothing() {
    for (grouping, flags) in [
        ("label_team=blue", &[][..]),
        ("label_team=blue", &["--label", "team=blue"]),
        ("quantile=blue", &[]),
    ] {
        let (ran, pushed) = push(grouping, flags);
        ran.expect(0);
        let (line, body) = pushed.unwrap();
        assert_eq!(
            line,
            format!("PUT /metrics/job/kperf/{}", grouping.replace('=', "/"))
        );
        assert!(!body.contains("exported_"), "{body}");
    }
}

#[test]
fn rejects_certain_collisions_before_the_run() {
    for (grouping, flags) in [
        ("label_my_team=blue", &["--label", "my-team=red"][..]),
        ("series=x", &[]),
        ("le=x", &[]),
    ] {
        let (ran, pushed) = push(grouping, flags);
        let ran = ran.expect(5);
        ran.says(&["would overwrite"]);
        assert_eq!((ran.stdout.as_str(), pushed), ("", None));
    }
}

#[test]
fn renames_labels_that_collide_in_the_results() {
    let (ran, pushed) = push("threshold=x", &["--threshold", "errors ratio <= 100%"]);
    ran.expect(0).says(&["exported_threshold"]);
    assert!(
        pushed
            .unwrap()
            .1
            .contains("kperf_threshold_passed{exported_threshold=")
    );
}
