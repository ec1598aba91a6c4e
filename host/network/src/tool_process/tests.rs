use super::*;

fn shell(script: &str) -> Command {
    Command {
        program: "sh".to_owned(),
        arguments: vec!["-c".to_owned(), script.to_owned()],
        environment: Vec::new(),
    }
}

async fn run(script: &str, time_limit: Option<Duration>, max_bytes: usize) -> ProcessResult {
    let process = Process::spawn(&shell(script), max_bytes).unwrap();
    process.finish(time_limit, std::future::pending()).await
}

fn is_alive(pid: &str) -> bool {
    // A zombie counts as dead.
    std::fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z"))
}

/// Waits until the process has died: signal delivery is asynchronous.
async fn wait_for_exit(pid: Vec<u8>) {
    let pid = String::from_utf8(pid).unwrap();
    timeout(Duration::from_secs(60), async {
        while is_alive(pid.trim()) {
            sleep(Duration::from_millis(10)).await;
        }
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn captures_output_and_exit_code_with_clean_environment() {
    let result = run("echo out; echo err >&2; env; exit 3", None, 10_000).await;
    let stdout = String::from_utf8(result.stdout).unwrap();
    assert!(stdout.starts_with("out\n"), "{stdout}");
    assert!(stdout.contains("LC_ALL=C\n"), "{stdout}");
    assert!(!stdout.contains("CARGO"), "{stdout}");
    assert_eq!(result.stderr, b"err\n");
    assert_eq!((result.exit_code, &*result.signal), (Some(3), ""));
    assert!(!result.timed_out && !result.truncated);
}

#[tokio::test]
async fn stdin_is_empty() {
    let result = run("cat; echo end", None, 100).await;
    assert_eq!(result.stdout, b"end\n");
}

#[tokio::test]
async fn truncates_excess_output_without_blocking() {
    let result = run("head -c 1000000 /dev/zero; echo x >&2", None, 1_000).await;
    assert_eq!((result.stdout.len(), result.truncated), (1_000, true));
    assert_eq!(result.exit_code, Some(0));
}

/// Runs a script and stops it after its first line of output, because before that its traps may not be set.
async fn run_until_stopped(script: &str) -> ProcessResult {
    let process = Process::spawn(&shell(script), 100).unwrap();
    let mut stdout = process.stdout();
    let first_line = async move {
        let line = stdout
            .wait_for(|captured| captured.bytes.ends_with(b"\n"))
            .await;
        assert!(line.is_ok());
    };
    process.finish(None, first_line).await
}

#[tokio::test]
async fn timeout_terminates_process_with_sigterm() {
    let result = run("sleep 1000", Some(Duration::from_millis(100)), 100).await;
    assert_eq!((result.timed_out, &*result.signal), (true, "SIGTERM"));
}

#[tokio::test]
async fn distinguishes_external_kill_from_requested_stop() {
    assert!(run("echo end", None, 100).await.exited_on_its_own);
    // Simulates an external SIGKILL shortly before the worker's own SIGTERM.
    let killed = "trap 'kill -KILL $$' TERM; echo on; while :; do sleep 0.01; done";
    assert!(run_until_stopped(killed).await.exited_on_its_own);
    let stopped = run_until_stopped("echo on; exec sleep 1000").await;
    assert!(!stopped.exited_on_its_own);
}

#[tokio::test]
async fn stop_sends_sigterm_first() {
    let script = "trap 'echo terminated; exit 0' TERM; echo on; while :; do sleep 0.01; done";
    let result = run_until_stopped(script).await;
    assert!(!result.timed_out);
    assert_eq!(result.stdout, b"on\nterminated\n");
}

#[tokio::test]
async fn kills_process_group_that_ignores_sigterm() {
    // Children inherit ignored signals, so the child also ignores SIGTERM.
    let script = "trap '' TERM; sleep 1000 & echo $!; wait; sleep 1000";
    let result = run_until_stopped(script).await;
    assert_eq!(&*result.signal, "SIGKILL");
    wait_for_exit(result.stdout).await;
}

#[tokio::test]
async fn kills_orphaned_children_holding_output_pipes() {
    let result = run("sleep 1000 & echo $!", None, 100).await;
    assert_eq!(result.exit_code, Some(0));
    wait_for_exit(result.stdout).await;
}

#[tokio::test]
async fn drop_kills_process() {
    let process = Process::spawn(&shell("echo $$; exec sleep 1000"), 100).unwrap();
    let mut stdout = process.stdout();
    stdout
        .wait_for(|captured| captured.bytes.ends_with(b"\n"))
        .await
        .unwrap();
    drop(process);
    let pid = stdout.borrow().bytes.clone();
    wait_for_exit(pid).await;
}

#[tokio::test]
async fn missing_program_error_names_the_program() {
    let mut command = shell("");
    command.program = "no-such-program".to_owned();
    let error = Process::spawn(&command, 1).unwrap_err();
    assert_eq!(error.class, "not_installed");
    assert!(error.message.contains("no-such-program"), "{error:?}");
}
