//! `pods/log`: returns the log of a container.

use bytes::Bytes;
use http::StatusCode;

use crate::{
    answer::Answer,
    body::Body,
    handle::Call,
    json::{items_of, text_of},
    status::{FieldError, Status},
};

pub(super) fn run(call: &Call<'_>) -> Result<Answer, Status> {
    let params = &call.params;
    let pod = super::get::find(call)?;
    for (field, value, least, why) in [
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
        if let Some(value) = value.filter(|value| *value < least) {
            let error = FieldError::invalid(field, value, why);
            return Err(Status::invalid("", "PodLogOptions", call.name, &[error]));
        }
    }
    let spec = &pod.value["spec"];
    let containers: Vec<&str> = items_of(&spec["containers"])
        .chain(items_of(&spec["initContainers"]))
        .map(|container| text_of(&container["name"]))
        .collect();
    let container = match (params.container.as_str(), containers.as_slice()) {
        ("", [only]) => only,
        ("", []) => "",
        ("", many) => {
            return Err(Status::bad_request(format!(
                "a container name must be specified for pod {}, choose one of: [{}]",
                call.name,
                many.join(" ")
            )));
        }
        (name, all) if all.contains(&name) => name,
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
    if text_of(&spec["nodeName"]).is_empty() {
        // No container has run yet. The real server's response for an unscheduled pod is also empty.
        return Ok(Answer::text(StatusCode::NO_CONTENT, Bytes::new()));
    }
    if pod.value["status"]["phase"] == "Pending" {
        return Err(Status::bad_request(format!(
            "container {container:?} in pod {:?} is waiting to start: ContainerCreating",
            call.name
        )));
    }
    let log = &call.shared.log;
    let lines = log.starts.len();
    let skip = params.tail_lines.map_or(0, |tail| {
        lines.saturating_sub(usize::try_from(tail).unwrap_or(usize::MAX))
    });
    let from = log.starts.get(skip).copied().unwrap_or(log.text.len());
    let mut text = log.text.slice(from..);
    if params.timestamps {
        let at = text_of(&pod.value["metadata"]["creationTimestamp"]).trim_end_matches('Z');
        let mut stamped = Vec::new();
        for (i, line) in text.split_inclusive(|b| *b == b'\n').enumerate() {
            let nanoseconds = (skip + i) % 1_000_000_000;
            stamped.extend_from_slice(format!("{at}.{nanoseconds:09}Z ").as_bytes());
            stamped.extend_from_slice(line);
        }
        text = stamped.into();
    }
    if let Some(limit) = params.limit_bytes.and_then(|n| usize::try_from(n).ok()) {
        text.truncate(limit);
    }
    Ok(Answer::new(StatusCode::OK, "text/plain", Body::Whole(text)))
}
