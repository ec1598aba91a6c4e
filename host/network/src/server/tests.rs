use super::*;

fn shell(script: &str, ready: Ready, limit_ms: u64) -> Start {
    Start {
        command: Command {
            program: "sh".to_owned(),
            arguments: vec!["-c".to_owned(), script.to_owned()],
            environment: Vec::new(),
        },
        ready,
        host: "127.0.0.1".to_owned(),
        limit: Duration::from_millis(limit_ms),
    }
}

#[test]
fn readiness_is_spelled_in_three_ways() {
    assert_eq!(Ready::parse(""), Ok(Ready::AtOnce));
    assert_eq!(Ready::parse("connect:5201"), Ok(Ready::Connect(5201)));
    let line = Ready::Line("Server listening: yes".to_owned());
    assert_eq!(Ready::parse("line:Server listening: yes"), Ok(line));
    for text in ["connect:", "connect:0", "connect:99999", "line:", "soon"] {
        assert!(Ready::parse(text).is_err(), "{text}");
    }
}

#[tokio::test]
async fn a_line_makes_it_ready() {
    let (_keep, mut stop) = oneshot::channel();
    let line = Ready::Line("listening".to_owned());
    let server = shell("sleep 0.1; echo now listening; sleep 1000", line, 60_000);
    let process = start(&server, &mut stop).await.unwrap();
    let ended = process.finish(None, std::future::ready(())).await;
    assert_eq!(ended.signal, "SIGTERM");
}

#[tokio::test]
async fn what_went_wrong_is_said() {
    let line = || Ready::Line("never".to_owned());
    let taken = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let port = Ready::Connect(taken.local_addr().unwrap().port());
    for (server, words) in [
        (
            shell("echo cannot bind >&2; exit 1", line(), 60_000),
            "exited with code 1: cannot bind",
        ),
        (shell("sleep 1000", line(), 200), "not ready in time"),
        (
            shell("exec >&-; sleep 1000", line(), 200),
            "not ready in time",
        ),
        (shell("sleep 1000", port, 60_000), "is already in use"),
    ] {
        let (_keep, mut stop) = oneshot::channel();
        let error = start(&server, &mut stop).await.unwrap_err();
        assert_eq!(error.class, "server_failed");
        assert!(error.message.contains(words), "{error:?}");
    }
}
