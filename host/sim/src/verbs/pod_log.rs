//! `pods/log`: returns the log of a container.

use bytes::Bytes;
use http::StatusCode;

use crate::{
    handler::ApiCall,
    json_accessors::{array_items, str_or_empty},
    response::ApiResponse,
    response_body::Body,
    status_errors::{FieldError, Status},
};

pub(super) fn run(call: &ApiCall<'_>) -> Result<ApiResponse, Status> {
    let params = &call.params;
    let pod = super::get::find(call)?;
    for (field, value, min, message) in [
        (
            "tailLines",
            params.tail_lines,
            0,
            "must be greater than or equal to 0",
        ),
        (
            "limitBytes",
            params.limit_bytes,
            1,
            "must be greater than 0",
        ),
    ] {
        if let Some(value) = value.filter(|value| *value < min) {
            let error = FieldError::invalid(field, value, message);
            return Err(Status::invalid("", "PodLogOptions", call.name, &[error]));
        }
    }
    let spec = &pod.value["spec"];
    let containers: Vec<&str> = array_items(&spec["containers"])
        .chain(array_items(&spec["initContainers"]))
        .map(|container| str_or_empty(&container["name"]))
        .collect();
    let container = match (params.container.as_str(), containers.as_slice()) {
        ("", [only]) => only,
        ("", []) => "",
        ("", names) => {
            return Err(Status::bad_request(format!(
                "a container name must be specified for pod {}, choose one of: [{}]",
                call.name,
                names.join(" ")
            )));
        }
        (name, names) if names.contains(&name) => name,
        (name, _) => {
            return Err(Status::bad_request(format!(
                "container {name} is not valid for pod {}",
                call.name
            )));
        }
    };
    if params.previous {
        return Err(Status::bad_request(format!(
            "previous terminated container {container:?} in pod {:?} not found",
            call.name
        )));
    }
    if str_or_empty(&spec["nodeName"]).is_empty() {
        // No container has run yet. The real server's response for an unscheduled pod is also empty.
        return Ok(ApiResponse::text(StatusCode::NO_CONTENT, Bytes::new()));
    }
    if pod.value["status"]["phase"] == "Pending" {
        return Err(Status::bad_request(format!(
            "container {container:?} in pod {:?} is waiting to start: ContainerCreating",
            call.name
        )));
    }
    let log = &call.shared.log;
    let lines = log.line_offsets.len();
    let skip = params.tail_lines.map_or(0, |tail| {
        lines.saturating_sub(usize::try_from(tail).unwrap_or(usize::MAX))
    });
    let offset = log
        .line_offsets
        .get(skip)
        .copied()
        .unwrap_or(log.text.len());
    let mut text = log.text.slice(offset..);
    if params.timestamps {
        let created =
            str_or_empty(&pod.value["metadata"]["creationTimestamp"]).trim_end_matches('Z');
        let mut stamped = Vec::new();
        for (i, line) in text.split_inclusive(|b| *b == b'\n').enumerate() {
            let nanoseconds = (skip + i) % 1_000_000_000;
            stamped.extend_from_slice(format!("{created}.{nanoseconds:09}Z ").as_bytes());
            stamped.extend_from_slice(line);
        }
        text = stamped.into();
    }
    if let Some(limit) = params.limit_bytes.and_then(|n| usize::try_from(n).ok()) {
        text.truncate(limit);
    }
    Ok(ApiResponse::new(
        StatusCode::OK,
        "text/plain",
        Body::Whole(text),
    ))
}
