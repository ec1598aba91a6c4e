//! Client for kube-burner's `netpolproxy`. It runs `curl` in the proxy's pod, because plugins cannot forward ports.

use kperf_sdk::benchmark::prelude::*;

use crate::measure::exec_pod;

/// Name of the namespace, pod and container. The policies in kube-burner's files allow ingress from this namespace.
pub(super) const NAME: &str = "network-policy-proxy";
const IMAGE: &str = "quay.io/cloud-bulldozer/netpolproxy:latest";
/// Retries, because the pod is running shortly before its server listens.
const CURL: &str = "curl -fsS --noproxy '*' --retry 10 --retry-delay 1 --retry-connrefused";
const URL: &str = "http://127.0.0.1:9002";
/// A command is limited to 8 KiB and its output to 8 MiB.
const WRITE_CHUNK_BYTES: usize = 7 << 10;
const READ_CHUNK_BYTES: usize = 4 << 20;
const TIMEOUT_NS: u64 = 30 * 60 * 1_000_000_000;
const POLL_INTERVAL_MS: u64 = 500;

pub(super) struct Proxy {
    /// A directory in the pod for data that exceeds the size limit of a command or its output.
    directory: String,
}

impl Proxy {
    /// Starts the pod, and returns when all clients have received their part of the plan.
    pub(super) fn start(plan: &str) -> Result<Self, Failure> {
        exec_pod::start(NAME, NAME, IMAGE, &[])?;
        let directory = shell("mktemp -d", &[])?;
        let directory = String::from_utf8_lossy(&directory).trim().to_owned();
        let (mut calls, mut remaining) = (Vec::new(), plan);
        while !remaining.is_empty() {
            let part;
            (part, remaining) =
                remaining.split_at(remaining.floor_char_boundary(WRITE_CHUNK_BYTES));
            let file = format!("{directory}/part-{:06}", calls.len());
            calls.push(call(r#"printf %s "$1" >"$2""#, &[part, &file])?);
        }
        for call in calls {
            workload::wait_for_reply(&call)?;
        }
        let send = format!(
            r#"cat "$1"/part-* >"$1/plan" && {CURL} -H Expect: --data-binary "@$1/plan" {URL}/initiate"#
        );
        shell(&send, &[&directory])?;
        wait_for(
            "checkConnectionsStatus",
            "send the probe targets to the pods",
        )?;
        Ok(Self { directory })
    }

    /// Returns the results as JSON, and deletes the proxy.
    pub(super) fn finish(self) -> Result<Vec<u8>, Failure> {
        shell(&format!("{CURL} {URL}/stop"), &[])?;
        wait_for(
            "checkStopStatus",
            "collect the connection times from the pods",
        )?;
        let file = format!("{}/results", self.directory);
        shell(&format!(r#"{CURL} -o "$1" {URL}/results"#), &[&file])?;
        let mut json = Vec::new();
        loop {
            let read = format!(
                r#"tail -c +{} "$1" | head -c {READ_CHUNK_BYTES}"#,
                json.len() + 1
            );
            let part = shell(&read, &[&file])?;
            json.extend(&part);
            if part.len() < READ_CHUNK_BYTES {
                break;
            }
        }
        shell(r#"rm -r "$1""#, &[&self.directory])?;
        cluster::delete_namespace(NAME)?;
        Ok(json)
    }
}

/// Polls the proxy until `path` reports success. The proxy exits if it cannot reach a pod, which also fails the wait.
fn wait_for(path: &str, activity: &str) -> Result<(), Failure> {
    let deadline_ns = run::now_ns() + TIMEOUT_NS;
    run::progress(activity, 0, 0);
    while run::now_ns() < deadline_ns {
        let response = shell(&format!("{CURL} {URL}/{path}"), &[])?;
        if serde_json::from_slice(&response).is_ok_and(|response: Value| response["result"] == true)
        {
            return Ok(());
        }
        run::sleep(POLL_INTERVAL_MS)?;
    }
    let message = format!("pod {NAME} could not {activity} within 30 minutes");
    Err(Failure::new("timeout", message))
}

fn call(script: &str, arguments: &[&str]) -> Result<cluster::Call, Failure> {
    let words = [&["sh", "-c", script, "sh"], arguments].concat();
    let command: Vec<String> = words.into_iter().map(str::to_owned).collect();
    cluster::Call::exec(NAME, NAME, NAME, &command, workload::IMMEDIATELY)
}

fn shell(script: &str, arguments: &[&str]) -> Result<Vec<u8>, Failure> {
    Ok(workload::wait_for_reply(&call(script, arguments)?)?.body)
}
