use nix::sys::signal::killpg;

use super::*;

const MINUTE_MS: u64 = 60_000;

fn words(text: &str) -> Vec<String> {
    text.split(' ').map(str::to_owned).collect()
}

fn programs(allowed: &str) -> Programs {
    let config = kube::Config::new("https://example.com:6443".parse().unwrap());
    Programs::new(words(allowed), &config, StopSignal::new()).unwrap()
}

#[tokio::test]
async fn enforces_program_allowlist_and_timeout() {
    let programs = programs("sh sleep");
    let script = "grep -o https://[a-z.:0-9]* $KUBECONFIG; stat -c %a $KUBECONFIG; exit 3";
    let script = ["sh", "-c", script].map(str::to_owned);
    let exit = programs
        .start(&script, false)
        .unwrap()
        .wait(MINUTE_MS)
        .await;
    let exit = exit.unwrap();
    let expected = "https://example.com:6443\n600\n";
    assert_eq!((exit.exit_code, &*exit.output), (3, expected));
    let exit = programs
        .start(&words("sleep 600"), false)
        .unwrap()
        .wait(1)
        .await;
    assert_eq!(exit.unwrap().exit_code, -1);
    let denied = programs
        .start(&words("cat /etc/passwd"), false)
        .err()
        .unwrap();
    assert_eq!(denied.code, "denied");
    assert!(denied.message.contains("--allow cat"), "{}", denied.message);
    assert_eq!(programs.start(&[], false).err().unwrap().code, "invalid");
}

#[tokio::test]
async fn expands_environment_variables_only_when_requested() {
    let programs = programs("echo");
    let command = words("echo $PATH ${NO_SUCH_VARIABLE}. 5$");
    let path = std::env::var("PATH").unwrap();
    for (expand, expected) in [
        (true, format!("{path} . 5$\n")),
        (false, "$PATH ${NO_SUCH_VARIABLE}. 5$\n".to_owned()),
    ] {
        let mut program = programs.start(&command, expand).unwrap();
        assert_eq!(program.wait(MINUTE_MS).await.unwrap().output, expected);
    }
}

#[tokio::test]
async fn terminates_background_processes_when_run_ends() {
    let programs = programs("sh sleep");
    let script = ["sh", "-c", "sleep 600 >/dev/null 2>&1 &"].map(str::to_owned);
    let exit = programs
        .start(&script, false)
        .unwrap()
        .wait(MINUTE_MS)
        .await;
    assert_eq!(exit.unwrap().exit_code, 0);
    drop(programs.start(&words("sleep 600"), false).unwrap());
    let groups = programs.groups.lock().clone();
    for group in &groups {
        killpg(*group, None).unwrap();
    }
    programs.terminate_all().await;
    for group in groups {
        while killpg(group, None).is_ok() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}
