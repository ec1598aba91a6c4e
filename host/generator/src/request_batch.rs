//! Converts a plugin's request batch to a validated [`Batch`], and outcomes to their WIT type.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderName, HeaderValue};
use kperf_request::{
    Batch, HEADER_PREFIX, HeaderColumn, IMPERSONATE_USER, MalformedBatch, NextStep, Outcomes,
    Template, redaction,
};
use kperf_runtime::{
    Limits,
    wit::{self, Action, Column},
};
use kperf_text::one_line;

use crate::template_validation::is_reserved_header;

/// Converts and validates a batch. Columns are moved, not copied.
pub(crate) fn from_wit(
    wit_batch: wit::Batch,
    max_requests: u32,
    templates: &[Template],
    limits: &Limits,
) -> Result<Batch, MalformedBatch> {
    let mut batch = Batch {
        count: wit_batch.count,
        template: wit_batch.template,
        path_len: wit_batch.path_len,
        body_len: wit_batch.body_len,
        tag: wit_batch.tag,
        arena: wit_batch.arena,
        done: wit_batch.done,
        ..Batch::default()
    };
    batch.check_limit(max_requests)?;
    batch.check_columns(templates.len())?;
    if batch.arena.len() > limits.arena_bytes {
        return Err(MalformedBatch(format!(
            "`arena` has {} bytes, which exceeds the limit of {}",
            batch.arena.len(),
            kperf_text::bytes(limits.arena_bytes as u64)
        )));
    }
    if !batch.path_len.is_empty() {
        // Only the first character is checked here; the rest of the path is checked when the request is built.
        let is_relative = |row: &kperf_request::Row| {
            !row.path.is_empty() && batch.arena.get(row.path.start) != Some(&b'/')
        };
        if let Some(row) = batch.rows().find(is_relative) {
            return Err(MalformedBatch(format!(
                "the path of request {} does not start with `/`",
                row.index
            )));
        }
    }
    if templates.iter().any(|template| template.needs_path) {
        let lacks_path = |row: &kperf_request::Row| {
            let template = templates.get(row.template as usize);
            row.path.is_empty() && template.is_some_and(|template| template.needs_path)
        };
        if let Some(row) = batch.rows().find(lacks_path) {
            return Err(MalformedBatch(format!(
                "neither request {} nor its template has a path",
                row.index
            )));
        }
    }
    for column in wit_batch.extra {
        add_extra_column(&mut batch, column, templates)?;
    }
    if templates.iter().any(|template| template.needs_user) {
        resolve_users(&mut batch, templates)?;
    }
    Ok(batch)
}

/// Ensures that exactly the requests whose templates need a user have one. A request without its user would have the
/// permissions of the kubeconfig.
fn resolve_users(batch: &mut Batch, templates: &[Template]) -> Result<(), MalformedBatch> {
    let column = batch
        .headers
        .iter_mut()
        .find(|column| column.name == IMPERSONATE_USER);
    let mut users = column.into_iter().flat_map(|column| &mut column.values);
    for index in 0..batch.count as usize {
        let template = batch.template.get(index).copied().unwrap_or_default();
        let template = templates
            .get(template as usize)
            .filter(|template| template.needs_user);
        match (template, users.next().filter(|user| !user.is_empty())) {
            (None, None) => {}
            (Some(template), Some(user)) if !user.as_bytes().trim_ascii().is_empty() => {
                // The template's user takes precedence. An empty value means that the request sets no header.
                if template.headers.contains_key(IMPERSONATE_USER) {
                    *user = HeaderValue::from_static("");
                }
            }
            _ => {
                return Err(MalformedBatch(format!(
                    "request {index} must set the header `{IMPERSONATE_USER}` if, and only if, its template has the hint `user-per-request`"
                )));
            }
        }
    }
    Ok(())
}

/// Maximum think time before a step. A larger value probably has the wrong unit.
const MAX_THINK_TIME: Duration = Duration::from_secs(3600);
const MAX_REASON_BYTES: usize = 200;

/// Converts and validates the result of `advance`.
pub(crate) fn next_step_from_wit(
    action: Action,
    templates: &[Template],
    limits: &Limits,
) -> Result<NextStep, MalformedBatch> {
    let step = match action {
        Action::Send(step) => step,
        Action::Succeed => return Ok(NextStep::Succeed),
        Action::Fail(reason) => {
            // The default name of a step contains its URL.
            let reason = redaction::redact_output(&one_line(&reason, MAX_REASON_BYTES));
            return Ok(NextStep::Fail(reason));
        }
    };
    let delay = Duration::from_micros(step.delay_us);
    if delay > MAX_THINK_TIME {
        return Err(MalformedBatch(format!(
            "the think time of a step is {} s, which exceeds the limit of one hour",
            delay.as_secs()
        )));
    }
    let request = from_wit(step.request, 1, templates, limits)?;
    let is_step = |row: kperf_request::Row| {
        let template = templates.get(row.template as usize);
        template.is_some_and(|template| template.workflow.is_some())
    };
    if !request.rows().any(is_step) {
        return Err(MalformedBatch(
            "a step must be one request whose template has the hint `workflow`".to_owned(),
        ));
    }
    Ok(NextStep::Send { request, delay })
}

/// Validates an optional column (a deadline, a hold time or a header for each request), and adds it to the batch.
fn add_extra_column(
    batch: &mut Batch,
    column: Column,
    templates: &[Template],
) -> Result<(), MalformedBatch> {
    let display_name = one_line(&column.name, 60);
    let invalid = |reason: String| Err(MalformedBatch(format!("column `{display_name}` {reason}")));
    let (count, column_len) = (batch.count as usize, column.numbers.len());
    if column_len != 0 && column_len != count {
        return invalid(format!(
            "has length {column_len}; expected 0 or the request count ({count})"
        ));
    }
    let numeric_column = match &*column.name {
        "deadline-ms" => Some(&mut batch.deadline_ms),
        "hold-ms" => Some(&mut batch.hold_ms),
        _ => None,
    };
    if let Some(numeric_column) = numeric_column {
        if !column.text.is_empty() {
            return invalid("is numeric and must not contain text".to_owned());
        }
        *numeric_column = column.numbers;
        return Ok(());
    }
    let Some(name) = column.name.strip_prefix(HEADER_PREFIX) else {
        return invalid(format!(
            "is not supported by this version of kperf-host; expected `deadline-ms`, `hold-ms` or `{HEADER_PREFIX}NAME`"
        ));
    };
    let Ok(name) = HeaderName::try_from(name) else {
        return invalid("has an invalid header name".to_owned());
    };
    // The grant is checked for the templates, so a template must declare the impersonation.
    let is_user = name == IMPERSONATE_USER && templates.iter().any(|template| template.needs_user);
    if is_reserved_header(&name) && !is_user {
        return invalid("sets a header that is reserved for kperf-host".to_owned());
    }
    if TEMPLATE_ONLY_HEADERS.contains(&name.as_str()) {
        return invalid(
            "sets a header that only templates may set; set the header in the request template"
                .to_owned(),
        );
    }
    if batch.headers.iter().any(|existing| existing.name == name) {
        return invalid("appears more than once".to_owned());
    }
    // `text` has the header values of all requests in a row, and `numbers` has their lengths.
    let text = Bytes::from(column.text);
    let mut start = 0_usize;
    let mut values = Vec::with_capacity(column_len);
    for (index, length) in column.numbers.into_iter().enumerate() {
        let end = usize::try_from(length)
            .ok()
            .and_then(|length| start.checked_add(length));
        let Some(end) = end.filter(|&end| end <= text.len()) else {
            return invalid(format!(
                "has text of length {}, which is too short for request {index}",
                text.len()
            ));
        };
        // The message must not contain the value, which may be secret.
        let Ok(value) = HeaderValue::from_maybe_shared(text.slice(start..end)) else {
            return invalid(format!("has an invalid header value for request {index}"));
        };
        let template = batch.template.get(index).copied().unwrap_or_default();
        let template = templates.get(template as usize);
        if end > start
            && !is_user
            && template.is_some_and(|template| template.headers.contains_key(&name))
        {
            return invalid(format!(
                "sets a header of request {index} that its template also sets; set it in only one place"
            ));
        }
        values.push(value);
        start = end;
    }
    if start != text.len() {
        return invalid(format!(
            "has text of length {}, but the lengths in `numbers` add up to {start}",
            text.len()
        ));
    }
    batch.headers.push(HeaderColumn { name, values });
    Ok(())
}

/// Headers that only a template may set. Permissions are checked per template, so a single request must not change the format
/// of its body or response.
const TEMPLATE_ONLY_HEADERS: [&str; 4] =
    ["accept", "accept-encoding", "content-type", "user-agent"];

/// Converts outcomes to their WIT type. Columns are moved, not copied.
pub(crate) fn outcomes_to_wit(outcomes: Outcomes) -> wit::Outcomes {
    let failures = outcomes.failure;
    let extra = if failures.iter().all(|class| class.is_empty()) {
        Vec::new()
    } else {
        vec![Column {
            name: "failure".to_owned(),
            numbers: failures.iter().map(|class| class.len() as u64).collect(),
            text: failures.concat().into_bytes(),
        }]
    };
    wit::Outcomes {
        count: outcomes.count,
        tag: outcomes.tag,
        template: outcomes.template,
        status: outcomes.status,
        service_ns: outcomes.service_ns,
        size: outcomes.size,
        capture_len: outcomes.capture_len,
        arena: outcomes.arena,
        extra,
    }
}

/// Validates arrival times. They must not decrease, even across calls, and must stay below 2^53, because some languages
/// cannot represent larger integers exactly.
pub(crate) fn check_schedule(offsets: &[u64], limit: u32, last: Option<u64>) -> Result<(), String> {
    if offsets.len() > limit as usize {
        return Err(format!(
            "the plugin returned {} arrival times, but at most {limit} were requested",
            offsets.len()
        ));
    }
    let mut previous = last.unwrap_or(0);
    for (i, offset) in offsets.iter().enumerate() {
        if *offset < previous {
            return Err(format!(
                "arrival time {i} is {offset} ns, which is before the previous arrival time ({previous} ns)"
            ));
        }
        if *offset >= 1 << 53 {
            return Err(format!(
                "arrival time {i} is {offset} ns; it must be below 2^53 ns (about 104 days)"
            ));
        }
        previous = *offset;
    }
    Ok(())
}

#[cfg(test)]
#[path = "request_batch/tests.rs"]
mod tests;
