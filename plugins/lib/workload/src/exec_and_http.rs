//! Helpers for pod exec and HTTP fetch calls: waiting for pods and replies, and reporting replies as documents.

use std::{
    cell::Cell,
    io::{self, Write},
};

use kperf_formats::gzip_base64;
use kperf_sdk::benchmark::prelude::*;

use crate::label;

/// Runs a call once, immediately.
pub const IMMEDIATELY: cluster::CallTimes = cluster::CallTimes {
    after_ms: 0,
    every_ms: 0,
};

const POLL_INTERVAL_MS: u64 = 200;
const RETRY_DELAYS_MS: [u64; 4] = [100, 400, 1000, 2000];
const TRANSIENT_CODES: [&str; 4] = ["throttled", "timeout", "unreachable", "failed"];
/// No retry starts later than this after the first attempt, because each attempt may take a minute.
const RETRY_WINDOW_NS: u64 = 30_000_000_000;
/// The host does not store larger documents.
const MAX_DOCUMENT_BYTES: usize = 4 << 20;

thread_local! {
    /// Remaining report budget for packed documents, as a count and in bytes. An exporter must hold all of them in
    /// memory twice, and the run's other documents also count towards the host's limit.
    static REMAINING_BUDGET: Cell<(usize, usize)> = const { Cell::new((700, 64 << 20)) };
}

/// Waits for the next reply. The host enforces a timeout on each call.
pub fn wait_for_reply(call: &cluster::Call) -> Result<cluster::Reply, Failure> {
    loop {
        if let Some(reply) = call.next(60_000)? {
            return Ok(reply);
        }
    }
}

/// Gets a path of the API server, and retries after transient errors. The host does not retry calls.
pub fn fetch(path: &str) -> Result<cluster::Reply, Failure> {
    let start = |times| cluster::Call::fetch(path, times);
    let deadline_ns = run::now_ns() + RETRY_WINDOW_NS;
    let mut reply = wait_for_reply(&start(IMMEDIATELY)?);
    for after_ms in RETRY_DELAYS_MS {
        let is_transient =
            matches!(&reply, Err(failure) if TRANSIENT_CODES.contains(&failure.code.as_str()));
        if !is_transient || run::now_ns() >= deadline_ns {
            break;
        }
        reply = wait_for_reply(&start(cluster::CallTimes {
            after_ms,
            every_ms: 0,
        })?);
    }
    reply
}

/// Waits until at least `count` pods are running in a namespace, and returns them.
pub fn wait_for_running_pods(
    namespace: &str,
    count: usize,
    timeout_ns: u64,
) -> Result<Vec<Value>, Failure> {
    let deadline_ns = run::now_ns() + timeout_ns;
    let running = Scope::namespace(namespace).fields("status.phase=Running");
    loop {
        let pods = cluster::list(&Kind::new("v1", "Pod"), &running)?;
        if pods.len() >= count {
            let pods = pods.iter().filter_map(|pod| serde_json::from_str(pod).ok());
            return Ok(pods.collect());
        }
        if run::now_ns() >= deadline_ns {
            let (running, seconds) = (pods.len(), timeout_ns / 1_000_000_000);
            let message = format!(
                "timed out after {seconds} s waiting for pods in namespace {namespace}: {running} of {count} running"
            );
            return Err(Failure::new("timeout", message));
        }
        let activity = format!("wait for pods in {namespace}");
        run::progress(&activity, pods.len() as u64, count as u64);
        run::sleep_unless_stalled(POLL_INTERVAL_MS)?;
    }
}

/// Reports a large or binary document in packed form.
pub fn report_packed(
    name: &str,
    source_label: Label,
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) {
    let (documents, bytes) = REMAINING_BUDGET.get();
    match gzip_base64::pack(write) {
        Ok(text) if text.len() <= MAX_DOCUMENT_BYTES.min(bytes) && documents > 0 => {
            REMAINING_BUDGET.set((documents - 1, bytes - text.len()));
            let labels = [
                source_label,
                label(gzip_base64::LABEL, gzip_base64::ENCODING),
            ];
            run::report_document(name, &labels, &text);
        }
        result => {
            let reason = match result {
                Err(error) => format!("cannot compress the document: {error}"),
                Ok(text) if text.len() > MAX_DOCUMENT_BYTES => format!(
                    "its compressed size of {:.1} MiB exceeds the limit of {} MiB",
                    text.len() as f64 / 1_048_576.0,
                    MAX_DOCUMENT_BYTES >> 20
                ),
                Ok(_) if documents == 0 => {
                    "the report has reached the limit of 700 compressed documents".to_owned()
                }
                Ok(_) => {
                    "the report would exceed the limit of 64 MiB of compressed documents".to_owned()
                }
            };
            let message = format!("{name} of {} was omitted: {reason}", source_label.value);
            crate::warn_not_measured(name, &message);
        }
    }
}
