use super::*;

fn shell_server(script: &str, ready: ReadinessCheck, timeout_ms: u64) -> ServerConfig {
    ServerConfig {
        command: Command {
            program: "sh".to_owned(),
            arguments: vec!["-c".to_owned(), script.to_owned()],
            environment: Vec::new(),
        },
        ready,
        host: "127.0.0.1".to_owned(),
        ready_timeout: Duration::from_millis(timeout_ms),
    }
}

#[test]
fn parses_readiness_checks() {
    assert_eq!(ReadinessCheck::parse(""), Ok(ReadinessCheck::Immediate));
    assert_eq!(
        ReadinessCheck::parse("connect:5201"),
        Ok(ReadinessCheck::Connect(5201))
    );
    let line = ReadinessCheck::Line("Server listening: yes".to_owned());
    assert_eq!(
        ReadinessCheck::parse("line:Server listening: yes"),
        Ok(line)
    );
    for text in ["connect:", "connect:0", "connect:99999", "line:", "soon"] {
        assert!(ReadinessCheck::parse(text).is_err(), "{text}");
    }
}

#[tokio::test]
async fn server_is_ready_after_expected_output_line() {
    let (_stop_sender, mut stop) = oneshot::channel();
    let line = ReadinessCheck::Line("listening".to_owned());
    let server = shell_server("sleep 0.1; echo now listening; sleep 1000", line, 60_000);
    let process = start(&server, &mut stop).await.unwrap();
    let result = process.finish(None, std::future::ready(())).await;
    assert_eq!(result.signal, "SIGTERM");
}

#[tokio::test]
async fn startup_errors_report_exit_timeout_and_port_in_use() {
    let line = || ReadinessCheck::Line("never".to_owned());
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = ReadinessCheck::Connect(listener.local_addr().unwrap().port());
    for (server, expected) in [
        (
            shell_server("echo cannot bind >&2; exit 1", line(), 60_000),
            "exited with code 1: cannot bind",
        ),
        (
            shell_server("sleep 1000", line(), 200),
            "not ready before the readiness timeout",
        ),
        (
            shell_server("exec >&-; sleep 1000", line(), 200),
            "not ready before the readiness timeout",
        ),
        (
            shell_server("sleep 1000", port, 60_000),
            "is already in use",
        ),
    ] {
        let (_stop_sender, mut stop) = oneshot::channel();
        let error = start(&server, &mut stop).await.unwrap_err();
        assert_eq!(error.class, "server_failed");
        assert!(error.message.contains(expected), "{error:?}");
    }
}
