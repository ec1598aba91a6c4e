//! Builds a trace from the audit log of a run and the final state of the server.

use std::{collections::BTreeSet, fs, path::Path};

use anyhow::Context as _;
use kperf_control_plane::Client;
use serde_json::Value;

use crate::{
    Tool, Trace,
    normalise::Normaliser,
    request_trace::{http_method, parse_record},
};

/// Builds the trace of a finished run of `file`.
pub fn observe(client: &Client, audit_log: &Path, file: &Path) -> anyhow::Result<Trace> {
    let log = fs::read_to_string(audit_log).with_context(|| audit_log.display().to_string())?;
    let normaliser = Normaliser::from_audit_log(&log)?;
    let tool = Tool::detect(file)?;
    let leftovers = find_leftovers(client, &log)?;
    Ok(Trace {
        leftovers: leftovers
            .iter()
            .map(|path| normaliser.apply(path))
            .collect(),
        ..Trace::from_audit_log(&log, &normaliser, tool.load_reads(file))?
    })
}

/// The paths of created objects that still exist, except those in a deleted namespace.
fn find_leftovers(client: &Client, log: &str) -> anyhow::Result<BTreeSet<String>> {
    let mut leftovers = BTreeSet::new();
    let mut deleted_prefixes = Vec::new();
    for path in created_paths(log)? {
        let response = client.get(&path)?;
        let is_deleted = !response.json()["metadata"]["deletionTimestamp"].is_null();
        if response.status == 200 && !is_deleted {
            leftovers.insert(path);
        } else {
            deleted_prefixes.push(format!("{path}/"));
        }
    }
    leftovers.retain(|path| {
        !deleted_prefixes
            .iter()
            .any(|namespace| path.starts_with(namespace))
    });
    Ok(leftovers)
}

fn created_paths(log: &str) -> anyhow::Result<BTreeSet<String>> {
    let mut created = BTreeSet::new();
    for line in log.lines() {
        let Some(record) = parse_record(line)?.filter(|record| http_method(&record.verb) == "POST")
        else {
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
