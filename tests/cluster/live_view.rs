//! `run --live` on a real terminal.

use std::process::{Command, Stdio};

use kperf_tests::{
    eventually, kperf,
    pseudo_terminal::{
        ENTER_ALTERNATE_SCREEN, LEAVE_ALTERNATE_SCREEN, SCRIPT_PROGRAM, run_in_terminal,
    },
    repo_root, require_programs,
};

#[test]
#[ignore = "needs script"]
fn live_view_uses_alternate_screen_and_restores_terminal() {
    require_programs(&[SCRIPT_PROGRAM]);
    let kperf = kperf!();
    let load_args = [
        "run",
        "--plugin",
        "stale_get",
        "--set",
        "name=node-1",
        "--sim",
        "--rate",
        "100",
    ];
    // With a duration, a delay near the end would drop requests.
    let command = kperf.command(&[&load_args[..], &["--total", "300", "--live"]].concat());
    for size in [(80, 24), (200, 50)] {
        let transcript = run_in_terminal(&kperf, size, &command, 0);
        let (before, live_view) = transcript
            .split_once(ENTER_ALTERNATE_SCREEN)
            .expect("the alternate screen is entered");
        let (live_view, after) = live_view
            .split_once(LEAVE_ALTERNATE_SCREEN)
            .expect("the alternate screen is left");
        for fragment in ["Response", "Messages", "p99"] {
            assert!(live_view.contains(fragment), "{fragment}: {live_view}");
        }
        // The live view is followed by the messages logged during the run, then the summary, and the result last.
        assert!(!before.contains("Load generator") && !live_view.contains("Load generator"));
        let summary_offset = after.find("300 sent").expect("the summary is printed");
        let status_offset = after
            .find("Load generator")
            .expect("the load generator status is printed");
        assert!(summary_offset < status_offset, "{after}");
        assert!(
            after.contains("\x1b[1mRESULT: COMPLETED\x1b[0m"),
            "{after:?}"
        );
    }
}

#[test]
#[ignore = "needs script"]
fn summary_has_colours_unless_disabled() {
    require_programs(&[SCRIPT_PROGRAM]);
    let kperf = kperf!();
    let report = repo_root().join("tests/data/summary/load.json");
    let command =
        |flags: &[&str]| kperf.command(&[&["report", report.to_str().unwrap()], flags].concat());
    let transcript = |command: &Command| run_in_terminal(&kperf, (80, 24), command, 3);
    assert!(transcript(&command(&[])).contains("\x1b[31mRESULT: FAIL\x1b[0m"));
    assert!(!transcript(&command(&["--plain"])).contains('\x1b'));
    assert!(!transcript(command(&[]).env("NO_COLOR", "1")).contains('\x1b'));
}

#[test]
#[ignore = "needs script"]
fn closed_terminal_loses_no_results() {
    require_programs(&[SCRIPT_PROGRAM]);
    let kperf = kperf!();
    let command = kperf.command(&[]);
    // Under `nohup`, the run would ignore the hangup and last five minutes.
    let line = format!(
        "stty rows 24 cols 80; exec env --default-signal=HUP {} run --plugin stale_get --sim --rate 50 --duration 5m --live -o r.json",
        command.get_program().display()
    );
    let mut terminal = Command::new(SCRIPT_PROGRAM)
        .args(["--flush", "--command", &line, "transcript"])
        .current_dir(kperf.dir())
        .envs(
            command
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        )
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let wait_for = |file: &str, expected: &str| {
        eventually(file, || {
            let text = std::fs::read_to_string(kperf.path(file)).unwrap_or_default();
            text.contains(expected).then_some(()).ok_or(text)
        })
    };
    wait_for("transcript", "sent,");
    terminal.kill().unwrap();
    terminal.wait().unwrap();
    wait_for("r.json", "overall");
    assert!(kperf.json("r.json")["overall"]["sent"].as_u64() > Some(0));
}
