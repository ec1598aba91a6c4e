//! Converts a plugin's request batch to a validated [`Batch`], and outcomes to their WIT type.

use bytes::Bytes;
use http::{HeaderName, HeaderValue};
use kperf_request::{Batch, HEADER, HeaderColumn, Malformed, Outcomes, Template};
use kperf_text::one_line;

use crate::{
    limits::Limits,
    template::is_hosts_header,
    v0_1::kperf::workload::requests::{self as wit, Column},
};

/// Converts and validates a batch. Columns are moved, not copied.
pub(crate) fn read(
    from: wit::Batch,
    asked: u32,
    templates: &[Template],
    limits: &Limits,
) -> Result<Batch, Malformed> {
    let mut batch = Batch {
        count: from.count,
        template: from.template,
        path_len: from.path_len,
        body_len: from.body_len,
        tag: from.tag,
        arena: from.arena,
        done: from.done,
        ..Batch::default()
    };
    batch.check_limit(asked)?;
    batch.check_columns(templates.len())?;
    if batch.arena.len() > limits.arena_bytes {
        return Err(Malformed(format!(
            "`arena` has {} bytes, which exceeds the limit of {}",
            batch.arena.len(),
            limits.arena_bytes
        )));
    }
    if !batch.path_len.is_empty() {
        // Only the first character is checked here; the rest of the path is checked when the request is built.
        let is_relative = |row: &kperf_request::Row| {
            !row.path.is_empty() && batch.arena.get(row.path.start) != Some(&b'/')
        };
        if let Some(row) = batch.rows().find(is_relative) {
            return Err(Malformed(format!(
                "the path of request {} does not start with `/`",
                row.number
            )));
        }
    }
    if templates.iter().any(|template| template.needs_path) {
        let has_none = |row: &kperf_request::Row| {
            let template = templates.get(row.template as usize);
            row.path.is_empty() && template.is_some_and(|template| template.needs_path)
        };
        if let Some(row) = batch.rows().find(has_none) {
            return Err(Malformed(format!(
                "neither request {} nor its template has a path",
                row.number
            )));
        }
    }
    for column in from.extra {
        read_extra(&mut batch, column, templates)?;
    }
    Ok(batch)
}

fn read_extra(batch: &mut Batch, column: Column, templates: &[Template]) -> Result<(), Malformed> {
    let shown = one_line(&column.name, 60);
    let broken = |why: String| Err(Malformed(format!("column `{shown}` {why}")));
    let (count, numbers) = (batch.count as usize, column.numbers.len());
    if numbers != 0 && numbers != count {
        return broken(format!(
            "has length {numbers}; expected 0 or the request count ({count})"
        ));
    }
    let of_numbers = match &*column.name {
        "deadline-ms" => Some(&mut batch.deadline_ms),
        "hold-ms" => Some(&mut batch.hold_ms),
        _ => None,
    };
    if let Some(of_numbers) = of_numbers {
        if !column.text.is_empty() {
            return broken("is numeric and must not contain text".to_owned());
        }
        *of_numbers = column.numbers;
        return Ok(());
    }
    let Some(name) = column.name.strip_prefix(HEADER) else {
        return broken(format!(
            "is not supported by this host; expected `deadline-ms`, `hold-ms` or `{HEADER}NAME`"
        ));
    };
    let Ok(name) = HeaderName::try_from(name) else {
        return broken("has an invalid header name".to_owned());
    };
    if is_hosts_header(&name) {
        return broken("sets a header that is reserved for the host".to_owned());
    }
    if TEMPLATES_OWN.contains(&name.as_str()) {
        return broken("sets a header that only templates may set".to_owned());
    }
    if batch.headers.iter().any(|known| known.name == name) {
        return broken("appears more than once".to_owned());
    }
    let text = Bytes::from(column.text);
    let mut start = 0_usize;
    let mut values = Vec::with_capacity(numbers);
    for (number, length) in column.numbers.into_iter().enumerate() {
        let end = usize::try_from(length)
            .ok()
            .and_then(|length| start.checked_add(length));
        let Some(end) = end.filter(|&end| end <= text.len()) else {
            return broken(format!(
                "has text of length {}, which is too short for request {number}",
                text.len()
            ));
        };
        // The message must not contain the value, which may be secret.
        let Ok(value) = HeaderValue::from_maybe_shared(text.slice(start..end)) else {
            return broken(format!("has an invalid header value for request {number}"));
        };
        let template = batch.template.get(number).copied().unwrap_or_default();
        let template = templates.get(template as usize);
        if end > start && template.is_some_and(|template| template.headers.contains_key(&name)) {
            return broken(format!(
                "sets a header of request {number} that its template also sets; set it in only one place"
            ));
        }
        values.push(value);
        start = end;
    }
    if start != text.len() {
        return broken(format!(
            "has text of length {}, but its value lengths add up to {start}",
            text.len()
        ));
    }
    batch.headers.push(HeaderColumn { name, values });
    Ok(())
}

/// Headers that only a template may set. Permissions are checked per template, so a single request must not change the format
/// of its body or response.
const TEMPLATES_OWN: [&str; 4] = ["accept", "accept-encoding", "content-type", "user-agent"];

/// Converts outcomes to their WIT type. Columns are moved, not copied.
pub(crate) fn told(outcomes: Outcomes) -> wit::Outcomes {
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
            "arrival time count {} exceeds the requested maximum of {limit}",
            offsets.len()
        ));
    }
    let mut before = last.unwrap_or(0);
    for (i, offset) in offsets.iter().enumerate() {
        if *offset < before {
            return Err(format!(
                "arrival time {i} is {offset} ns, which is before the previous arrival time ({before} ns)"
            ));
        }
        if *offset >= 1 << 53 {
            return Err(format!(
                "arrival time {i} is {offset} ns; it must be below 2^53"
            ));
        }
        before = *offset;
    }
    Ok(())
}

#[cfg(test)]
#[path = "batch/tests.rs"]
mod tests;
