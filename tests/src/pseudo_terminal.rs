//! Runs a command in a pseudo-terminal.

use std::process::Command;

use crate::Kperf;

/// `script` from util-linux runs a program in a pseudo-terminal and records its output.
pub const SCRIPT_PROGRAM: &str = "script";

pub const ENTER_ALTERNATE_SCREEN: &str = "\x1b[?1049h";
pub const LEAVE_ALTERNATE_SCREEN: &str = "\x1b[?1049l";

/// Runs a command in a terminal of the given size and returns the recorded output. Asserts that the terminal settings
/// are restored.
#[track_caller]
pub fn run_in_terminal(
    kperf: &Kperf,
    (columns, rows): (u16, u16),
    command: &Command,
    exit_code: i32,
) -> String {
    let args: Vec<&str> = [command.get_program()]
        .into_iter()
        .chain(command.get_args())
        .map(|arg| arg.to_str().unwrap())
        .collect();
    // A pseudo-terminal without a parent terminal has no size, so set one.
    let commands = format!(
        "stty rows {rows} cols {columns}; stty -g > before; {}; ended=$?; stty -g > after; exit $ended",
        args.join(" ")
    );
    let envs = command.get_envs();
    let output = Command::new(SCRIPT_PROGRAM)
        .args(["--quiet", "--return", "--command", &commands, "transcript"])
        .current_dir(kperf.path(""))
        .env_remove("NO_COLOR")
        .envs(envs.filter_map(|(name, value)| Some((name, value?))))
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(exit_code), "{output:?}");
    let settings = |file| std::fs::read_to_string(kperf.path(file)).unwrap();
    assert_eq!(settings("before"), settings("after"));
    String::from_utf8_lossy(&std::fs::read(kperf.path("transcript")).unwrap()).into_owned()
}
