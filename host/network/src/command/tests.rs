use super::*;

fn shell(script: &str) -> Command {
    Command {
        program: "sh".to_owned(),
        arguments: vec!["-c".to_owned(), script.to_owned()],
        environment: Vec::new(),
    }
}

async fn run(script: &str, limit: Option<Duration>, keep_bytes: usize) -> Ended {
    let process = Process::start(&shell(script), keep_bytes).unwrap();
    process.finish(limit, std::future::pending()).await
}

fn is_alive(pid: &str) -> bool {
    // A zombie counts as dead.
    std::fs::read_to_string(format!("/proc/{pid}/stat")).is_ok_and(|stat| !stat.contains(") Z"))
}

/// Waits until the process has died: signal delivery is asynchronous.
async fn dies(pid: Vec<u8>) {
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
async fn streams_exit_code_and_environment() {
    let ended = run("echo out; echo err >&2; env; exit 3", None, 10_000).await;
    let stdout = String::from_utf8(ended.stdout).unwrap();
    assert!(stdout.starts_with("out\n"), "{stdout}");
    assert!(stdout.contains("LC_ALL=C\n"), "{stdout}");
    assert!(!stdout.contains("CARGO"), "{stdout}");
    assert_eq!(ended.stderr, b"err\n");
    assert_eq!((ended.exit_code, &*ended.signal), (Some(3), ""));
    assert!(!ended.timed_out && !ended.clipped);
}

#[tokio::test]
async fn standard_input_is_empty() {
    let ended = run("cat; echo end", None, 100).await;
    assert_eq!(ended.stdout, b"end\n");
}

#[tokio::test]
async fn more_output_than_is_kept_does_not_block() {
    let ended = run("head -c 1000000 /dev/zero; echo x >&2", None, 1_000).await;
    assert_eq!((ended.stdout.len(), ended.clipped), (1_000, true));
    assert_eq!(ended.exit_code, Some(0));
}

/// Runs a script and stops it after its first line of output, because before that its traps may not be set.
async fn run_until_stopped(script: &str) -> Ended {
    let process = Process::start(&shell(script), 100).unwrap();
    let mut stdout = process.stdout();
    let written = async move {
        let line = stdout.wait_for(|kept| kept.bytes.ends_with(b"\n")).await;
        assert!(line.is_ok());
    };
    process.finish(None, written).await
}

#[tokio::test]
async fn at_its_limit_it_is_ended() {
    let ended = run("sleep 1000", Some(Duration::from_millis(100)), 100).await;
    assert_eq!((ended.timed_out, &*ended.signal), (true, "SIGTERM"));
}

#[tokio::test]
async fn what_is_killed_by_others_ends_by_itself() {
    assert!(run("echo end", None, 100).await.by_itself);
    // Simulates an external SIGKILL shortly before the worker's own SIGTERM.
    let killed = "trap 'kill -KILL $$' TERM; echo on; while :; do sleep 0.01; done";
    assert!(run_until_stopped(killed).await.by_itself);
    let told = run_until_stopped("echo on; exec sleep 1000").await;
    assert!(!told.by_itself);
}

#[tokio::test]
async fn it_is_asked_to_end_first() {
    let script = "trap 'echo terminated; exit 0' TERM; echo on; while :; do sleep 0.01; done";
    let ended = run_until_stopped(script).await;
    assert!(!ended.timed_out);
    assert_eq!(ended.stdout, b"on\nterminated\n");
}

#[tokio::test]
async fn who_does_not_listen_is_killed_with_all_its_children() {
    // Children inherit ignored signals, so the child also ignores SIGTERM.
    let script = "trap '' TERM; sleep 1000 & echo $!; wait; sleep 1000";
    let ended = run_until_stopped(script).await;
    assert_eq!(&*ended.signal, "SIGKILL");
    dies(ended.stdout).await;
}

#[tokio::test]
async fn children_left_behind_are_killed_and_do_not_hold_the_output() {
    let ended = run("sleep 1000 & echo $!", None, 100).await;
    assert_eq!(ended.exit_code, Some(0));
    dies(ended.stdout).await;
}

#[tokio::test]
async fn dropped_means_killed() {
    let process = Process::start(&shell("echo $$; exec sleep 1000"), 100).unwrap();
    let mut stdout = process.stdout();
    stdout
        .wait_for(|kept| kept.bytes.ends_with(b"\n"))
        .await
        .unwrap();
    drop(process);
    let pid = stdout.borrow().bytes.clone();
    dies(pid).await;
}

#[tokio::test]
async fn a_missing_program_is_named() {
    let mut command = shell("");
    command.program = "no-such-program".to_owned();
    let error = Process::start(&command, 1).unwrap_err();
    assert_eq!(error.class, "not_installed");
    assert!(error.message.contains("no-such-program"), "{error:?}");
}
