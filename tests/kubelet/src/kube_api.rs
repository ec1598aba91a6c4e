//! Requests that the fixture's client lacks (patches, and deletes with options), and helpers for API objects.

use std::time::Duration;

use anyhow::Context as _;
use kperf_control_plane::{ApiResponse, Client};
use serde_json::Value;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Clone, Copy, Debug)]
pub(crate) enum PatchType {
    Merge,
    Strategic,
}

pub(crate) fn patch(
    client: &Client,
    path: &str,
    kind: PatchType,
    body: &Value,
) -> anyhow::Result<ApiResponse> {
    let content_type = match kind {
        PatchType::Merge => "application/merge-patch+json",
        PatchType::Strategic => "application/strategic-merge-patch+json",
    };
    send(client, "PATCH", path, content_type, body)
}

pub(crate) fn delete(client: &Client, path: &str, options: &Value) -> anyhow::Result<ApiResponse> {
    send(client, "DELETE", path, "application/json", options)
}

fn send(
    client: &Client,
    method: &str,
    path: &str,
    content_type: &str,
    body: &Value,
) -> anyhow::Result<ApiResponse> {
    let headers = [
        ("content-type", content_type),
        ("accept", "application/json"),
    ];
    let body = body.to_string();
    let mut response = client.open(
        method,
        path,
        &headers,
        Some(body.as_bytes()),
        REQUEST_TIMEOUT,
    )?;
    let mut text = String::new();
    response
        .body
        .read_to_string(&mut text)
        .with_context(|| format!("{method} {path}"))?;
    Ok(ApiResponse {
        status: response.status,
        text,
    })
}

/// The current time in the API's `Time` format.
pub(crate) fn now() -> String {
    jiff::Timestamp::now()
        .strftime("%Y-%m-%dT%H:%M:%SZ")
        .to_string()
}

/// The current time in the `MicroTime` format that leases use.
pub(crate) fn now_micro() -> String {
    jiff::Timestamp::now()
        .strftime("%Y-%m-%dT%H:%M:%S.%6fZ")
        .to_string()
}

/// The value as a string; empty if it is not a string.
pub(crate) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The value as an array; empty if it is not an array.
pub(crate) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}
