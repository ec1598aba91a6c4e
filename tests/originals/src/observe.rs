//! Builds a trace from the audit log of a run and the final state of the server.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::Context as _;
use kperf_control_plane::Client;
use serde_json::Value;

use crate::{
    Tool, Trace,
    plain::Plain,
    trace::{method, record},
};

/// Builds the trace of a finished run of `file`.
pub fn observe(client: &Client, audit_log: &Path, file: &Path) -> anyhow::Result<Trace> {
    let log = fs::read_to_string(audit_log).with_context(|| audit_log.display().to_string())?;
    let plain = Plain::of(&log)?;
    let tool = Tool::of(file)?;
    let left = left(client, &log)?;
    Ok(Trace {
        left: left.iter().map(|path| plain.text(path)).collect(),
        ..Trace::of_log(&log, &plain, tool.reads(file))?
    })
}

/// The paths of created objects that still exist, except those in a deleted namespace.
fn left(client: &Client, log: &str) -> anyhow::Result<BTreeSet<String>> {
    let mut left = BTreeSet::new();
    let mut gone = Vec::new();
    for path in created(log)? {
        let answer = client.get(&path)?;
        let is_deleted = !answer.json()["metadata"]["deletionTimestamp"].is_null();
        if answer.status == 200 && !is_deleted {
            left.insert(path);
        } else {
            gone.push(format!("{path}/"));
        }
    }
    left.retain(|path| !gone.iter().any(|namespace| path.starts_with(namespace)));
    Ok(left)
}

fn created(log: &str) -> anyhow::Result<BTreeSet<String>> {
    let mut created = BTreeSet::new();
    for line in log.lines() {
        let Some(record) = record(line)?.filter(|record| method(&record.verb) == "POST") else {
            continue;
        };
        let path = record.uri.split('?').next().unwrap_or_default();
        let body: Value = serde_json::from_str(record.body.as_deref().unwrap_or("null"))?;
        if let Some(name) = body["metadata"]["name"].as_str() {
            created.insert(format!("{path}/{name}"));
        }
    }
    Ok(created)
}
