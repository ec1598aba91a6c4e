//! The URL of an output is shown as scheme, host and port only.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _, Write as _},
    net::{SocketAddr, TcpListener},
    sync::mpsc::{Receiver, channel},
    thread,
};

use kperf_tests::{ChildProcess, ProcessOutput, kperf};

const SECRET: &str = "k7Qw2xVb9ZpL4mNc";
const LOAD: &str = "run --plugin stale_get --set name=node-1 --sim --total 5";

/// Starts a server that echoes the request target in its response. Returns its address and the received targets.
fn echo_server(status: u16) -> (SocketAddr, Receiver<String>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let (sender, targets) = channel();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(stream);
            let lines = reader.by_ref().lines().map_while(Result::ok);
            let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
            let Some(target) = head.first().and_then(|line| line.split(' ').nth(1)) else {
                continue;
            };
            let length = head
                .iter()
                .find_map(|line| line.strip_prefix("content-length: "));
            let mut request = vec![0; length.map_or(0, |length| length.parse().unwrap())];
            reader.read_exact(&mut request).unwrap();
            sender.send(target.to_owned()).ok();
            let body = format!("no route for {target} ({})", target.replace('/', "%2F"));
            let response = format!(
                "HTTP/1.1 {status} Status\r\nlocation: {target}\r\nretry-after: 0\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            );
            reader.get_mut().write_all(response.as_bytes()).ok();
        }
    });
    (address, targets)
}

#[track_caller]
fn assert_no_secret(output: &ProcessOutput) {
    let mut lines = output.stdout.lines().chain(output.stderr.lines());
    assert_eq!(lines.find(|line| line.contains(SECRET)), None);
}

#[test]
fn retry_error_and_redirect_messages_redact_output_url_path() {
    for status in [503, 404, 302] {
        let kperf = kperf!();
        let (address, targets) = echo_server(status);
        let line = format!(
            "{LOAD} -vvv --output json=r.json --output pushgateway=http://{address}/hooks/{SECRET}?sig={SECRET}"
        );
        let mut command = kperf.command(&line.split(' ').collect::<Vec<_>>());
        command.env("RUST_LOG", "trace,cranelift=off,wasmtime=off,regalloc2=off");
        let output = ChildProcess::start(command).wait().assert_exit_code(6);
        assert_no_secret(&output);
        output.assert_stderr_contains(&["no route for [redacted]/metrics"]);
        if status == 503 {
            output.assert_stderr_contains(&[&format!("http://{address}: attempt 1 failed")]);
        }
        assert!(
            targets
                .try_recv()
                .unwrap()
                .starts_with(&format!("/hooks/{SECRET}/"))
        );
        assert!(
            !fs::read_to_string(kperf.path("r.json"))
                .unwrap()
                .contains(SECRET)
        );
    }
}

#[test]
fn usage_errors_redact_url_path() {
    let kperf = kperf!();
    // Every command fails before it sends a request.
    let (address, _) = echo_server(200);
    let url = format!("http://{address}/hooks/{SECRET}");
    for line in [
        format!("{LOAD} --output {url}"),
        format!("{LOAD} --output {url}?a=b"),
        format!("{LOAD} --output pushgateway {url}"),
        format!("{LOAD} --output pushgateway:{url}"),
        format!("run load.yaml --sim --output=pushgateway {url}"),
        format!("{LOAD} --output pushgateway={url}%zz"),
        format!("{LOAD} --output pushgateway={url}%2F.."),
        format!("{LOAD} --output pushgateway={url}#top"),
        format!("{LOAD} --output pushgateway --output-set pushgateway.url={url}"),
        format!("{LOAD} --output pushgateway --output-set pushgateway.method={url}"),
        format!("{LOAD} --output pushgateway --output-set pushgateway.{url}"),
        format!("{LOAD} --output-set url={url}"),
        format!("{LOAD} --total pushgateway={url}"),
        format!("cleanup --list pushgateway={url}"),
        format!("bench list_configmaps --sim --total 5 pushgateway={url}"),
    ] {
        let output = kperf.run(&line.split(' ').collect::<Vec<_>>());
        assert_no_secret(&output.assert_exit_code(2));
    }
}
