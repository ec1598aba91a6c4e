//! `run --live` on a real terminal.

use std::process::Command;

use kperf_host::terminal::full_screen::FullScreen;
use kperf_tests::{Kperf, kperf, skip_without};

/// `script` from util-linux runs a program in a pseudo-terminal and records its output.
const TERMINAL: &str = "script";

const PICTURE_BEGINS: &str = "\x1b[?1049h";
const PICTURE_ENDS: &str = "\x1b[?1049l";

/// Runs a command in a terminal of the given size and returns the recorded output. Asserts that the terminal settings
/// are restored.
#[track_caller]
fn seen_on_a_terminal(
    kperf: &Kperf,
    (columns, rows): (u16, u16),
    command: &Command,
    exit_code: i32,
) -> String {
    let words: Vec<&str> = [command.get_program()]
        .into_iter()
        .chain(command.get_args())
        .map(|word| word.to_str().unwrap())
        .collect();
    // A pseudo-terminal without a parent terminal has no size, so set one.
    let commands = format!(
        "stty rows {rows} cols {columns}; stty -g > before; {}; ended=$?; stty -g > after; exit $ended",
        words.join(" ")
    );
    let given = command.get_envs();
    let ran = Command::new(TERMINAL)
        .args(["--quiet", "--return", "--command", &commands, "transcript"])
        .current_dir(kperf.path(""))
        .env_remove("NO_COLOR")
        .envs(given.filter_map(|(name, value)| Some((name, value?))))
        .output()
        .unwrap();
    assert_eq!(ran.status.code(), Some(exit_code), "{ran:?}");
    let settings = |file| std::fs::read_to_string(kperf.path(file)).unwrap();
    assert_eq!(settings("before"), settings("after"));
    String::from_utf8_lossy(&std::fs::read(kperf.path("transcript")).unwrap()).into_owned()
}

#[test]
fn a_picture_fills_the_terminal_and_leaves_it_as_it_was() {
    if skip_without(&[TERMINAL]) {
        return;
    }
    let kperf = kperf!();
    let load = [
        "run",
        "--plugin",
        "stale_get",
        "--set",
        "name=node-1",
        "--sim",
        "--rate",
        "100",
    ];
    let command = kperf.command(&[&load[..], &["--duration", "3s", "--live"]].concat());
    for size in [(80, 24), (200, 50)] {
        let seen = seen_on_a_terminal(&kperf, size, &command, 0);
        let (before, picture) = seen
            .split_once(PICTURE_BEGINS)
            .expect("the alternate screen is entered");
        let (picture, after) = picture
            .split_once(PICTURE_ENDS)
            .expect("the alternate screen is left");
        for part in ["Response", "Messages", "p99"] {
            assert!(picture.contains(part), "{part}: {picture}");
        }
        // The live view is followed by the messages logged during the run, then the summary, and the result last.
        assert!(!before.contains("load generator") && !picture.contains("load generator"));
        let numbers = after.find("300 sent").expect("the summary is printed");
        let answer = after
            .find("load generator ")
            .expect("the load generator status is printed");
        assert!(numbers < answer, "{after}");
    }
}

#[test]
#[ignore = "helper that `panic_restores_terminal` runs in a terminal"]
fn panics_behind_a_picture() {
    let _picture = FullScreen::open().unwrap();
    panic!("deliberate test panic");
}

#[test]
fn a_panic_gives_the_terminal_back() {
    if skip_without(&[TERMINAL]) {
        return;
    }
    let kperf = kperf!();
    let mut command = Command::new(std::env::current_exe().unwrap());
    command.args(["--ignored", "--exact", "--nocapture"]);
    // Test names do not include the crate name.
    let (_, module) = module_path!().split_once("::").unwrap();
    command.arg(format!("{module}::panics_in_full_screen_mode"));
    let seen = seen_on_a_terminal(&kperf, (120, 40), &command, 101);
    let (_, after) = seen
        .split_once(PICTURE_ENDS)
        .expect("the alternate screen is left");
    assert!(after.contains("deliberate test panic"), "{after}");
}
