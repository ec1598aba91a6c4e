//! Client for kube-burner's `netpolproxy`. It runs `curl` in the proxy's pod, because plugins cannot forward ports.

use kperf_sdk::benchmark::prelude::*;

use crate::measure::pod;

/// Name of the namespace, pod and container. The policies in kube-burner's files allow ingress from this namespace.
const NAME: &str = "network-policy-proxy";
const IMAGE: &str = "quay.io/cloud-bulldozer/netpolproxy:latest";
/// Retries, because the pod is running shortly before its server listens.
const CURL: &str = "curl -fsS --noproxy '*' --retry 10 --retry-delay 1 --retry-connrefused";
const URL: &str = "http://127.0.0.1:9002";
/// A command is limited to 8 KiB and its output to 8 MiB.
const SENT_AT_ONCE: usize = 7 << 10;
const READ_AT_ONCE: usize = 4 << 20;
const TIMEOUT_NS: u64 = 30 * 60 * 1_000_000_000;
const LOOK_MS: u64 = 500;

pub(super) struct Proxy {
    /// A directory in the pod for data that exceeds the size limit of a command or its output.
    folder: String,
}

impl Proxy {
    /// Starts the pod, and returns when all clients have received their part of the plan.
    pub(super) fn start(plan: &str) -> Result<Self, Failure> {
        pod::start(NAME, NAME, IMAGE, &[])?;
        let folder = shell("mktemp -d", &[])?;
        let folder = String::from_utf8_lossy(&folder).trim().to_owned();
        let (mut calls, mut rest) = (Vec::new(), plan);
        while !rest.is_empty() {
            let part;
            (part, rest) = rest.split_at(rest.floor_char_boundary(SENT_AT_ONCE));
            let file = format!("{folder}/part-{:06}", calls.len());
            calls.push(call(r#"printf %s "$1" >"$2""#, &[part, &file])?);
        }
        for call in calls {
            workload::reply(&call)?;
        }
        let send = format!(
            r#"cat "$1"/part-* >"$1/plan" && {CURL} -H Expect: --data-binary "@$1/plan" {URL}/initiate"#
        );
        shell(&send, &[&folder])?;
        wait_for(
            "checkConnectionsStatus",
            "send the probe targets to the pods",
        )?;
        Ok(Self { folder })
    }

    /// Returns the results as JSON, and deletes the proxy.
    pub(super) fn finish(self) -> Result<Vec<u8>, Failure> {
        shell(&format!("{CURL} {URL}/stop"), &[])?;
        wait_for(
            "checkStopStatus",
            "collect the connection times from the pods",
        )?;
        let file = format!("{}/results", self.folder);
        shell(&format!(r#"{CURL} -o "$1" {URL}/results"#), &[&file])?;
        let mut json = Vec::new();
        loop {
            let read = format!(
                r#"tail -c +{} "$1" | head -c {READ_AT_ONCE}"#,
                json.len() + 1
            );
            let part = shell(&read, &[&file])?;
            json.extend(&part);
            if part.len() < READ_AT_ONCE {
                break;
            }
        }
        shell(r#"rm -r "$1""#, &[&self.folder])?;
        cluster::delete_namespace(NAME)?;
        Ok(json)
    }
}

/// Polls the proxy until `path` reports success. The proxy exits if it cannot reach a pod, which also fails the wait.
fn wait_for(path: &str, what: &str) -> Result<(), Failure> {
    let end_ns = run::now_ns() + TIMEOUT_NS;
    run::progress(what, 0, 0);
    while run::now_ns() < end_ns {
        let answer = shell(&format!("{CURL} {URL}/{path}"), &[])?;
        if serde_json::from_slice(&answer).is_ok_and(|answer: Value| answer["result"] == true) {
            return Ok(());
        }
        run::sleep(LOOK_MS)?;
    }
    let message = format!("{NAME} could not {what} within 30 minutes");
    Err(Failure::new("timeout", message))
}

fn call(script: &str, arguments: &[&str]) -> Result<cluster::Call, Failure> {
    let words = [&["sh", "-c", script, "sh"], arguments].concat();
    let command: Vec<String> = words.into_iter().map(str::to_owned).collect();
    cluster::Call::exec(NAME, NAME, NAME, &command, workload::NOW)
}

fn shell(script: &str, arguments: &[&str]) -> Result<Vec<u8>, Failure> {
    Ok(workload::reply(&call(script, arguments)?)?.body)
}
