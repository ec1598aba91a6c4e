//! Finds the later requests of workflows and reactive generators without a server, for previews, grants and RBAC permissions.
//!
//! A generator produces a later step only after a response, so responses are simulated. A value that only the server
//! knows appears in the resulting paths as a placeholder: a part that contains `$`, as in the default path of a template.

use std::borrow::Cow;

use http::Method;
use kperf_cluster::access::grant::RequestClass;
use kperf_engine::request::{
    Batch, ExchangeKind, NextStep, Outcomes, Row, Source, SourceError, StepOutcome, Template,
};
use serde_json::{Value, json};

/// The simulated value of a capture that only the server knows. It needs no escaping in paths and in JSON.
pub const UNKNOWN_VALUE: &str = "kperf-unknown-value";
/// The simulated name of an object that the workflow has created, which is therefore not an existing object.
pub const CREATED_NAME: &str = "kperf-created-object";
/// An iteration may poll until a response changes, which a simulated response never does.
const MAX_STEPS: usize = 200;

/// The path of a request, which defaults to that of its template.
pub fn request_path<'a>(batch: &'a Batch, row: &Row, template: &'a Template) -> Cow<'a, str> {
    match batch.bytes(&row.path) {
        [] => template.path.as_str().into(),
        path => String::from_utf8_lossy(path),
    }
}

/// The body of a request, which defaults to that of its template.
pub fn request_body<'a>(batch: &'a Batch, row: &Row, template: &'a Template) -> &'a [u8] {
    match batch.bytes(&row.body) {
        [] => &template.body,
        body => body,
    }
}

/// Completes the iterations that `batch` starts. Calls `on_step` with the template index, the template, the path and
/// the body of each later step.
///
/// # Errors
/// Fails if the generator returns an error.
pub fn complete_iterations(
    source: &mut dyn Source,
    batch: &Batch,
    on_step: &mut impl FnMut(usize, &Template, &str, &[u8]),
) -> Result<(), SourceError> {
    for first in batch.rows() {
        let mut next = respond(source, batch, &first)?;
        for _ in 0..MAX_STEPS {
            let Some(step) = next else { break };
            let Some(row) = step.rows().next() else { break };
            if let Some(template) = source.templates().get(row.template as usize) {
                let path = request_path(&step, &row, template).replace(UNKNOWN_VALUE, "$captured");
                on_step(
                    row.template as usize,
                    template,
                    &path,
                    request_body(&step, &row, template),
                );
            }
            next = respond(source, &step, &row)?;
        }
    }
    Ok(())
}

/// Passes a successful response to the generator, and returns the next step. `None` if there is none.
fn respond(
    source: &mut dyn Source,
    batch: &Batch,
    row: &Row,
) -> Result<Option<Batch>, SourceError> {
    let template = source.templates().get(row.template as usize);
    let Some(template) = template.filter(|template| template.workflow.is_some()) else {
        return Ok(None);
    };
    let captured = simulate_captures(template, &request_path(batch, row, template));
    let outcome = StepOutcome {
        tag: row.tag,
        template: row.template,
        status: success_status(template).into(),
        captured: captured.as_bytes(),
        ..StepOutcome::default()
    };
    Ok(match source.advance(&outcome)? {
        NextStep::Send { request, .. } => Some(request),
        NextStep::Succeed | NextStep::Fail(_) => None,
    })
}

/// The usual status of a successful request if the template expects it, or else the lowest expected status.
fn success_status(template: &Template) -> u16 {
    let usual = if template.method == Method::POST {
        201
    } else {
        200
    };
    let expected = template
        .expect
        .as_ref()
        .filter(|expected| !expected.contains(usual));
    expected
        .and_then(|expected| expected.iter().next())
        .unwrap_or(usual)
}

/// Simulates an empty, successful response to each request, so that a generator proceeds to its later requests, such as
/// deleting the objects that it created. Watches stay open.
pub fn simulate_successes(source: &dyn Source, batch: &Batch) -> Outcomes {
    let mut outcomes = Outcomes::default();
    for row in batch.rows() {
        let template = source.templates().get(row.template as usize);
        let ends = |kind: &ExchangeKind| !matches!(kind, ExchangeKind::Watch { .. });
        if let Some(template) = template.filter(|template| ends(&template.kind)) {
            outcomes.count += 1;
            outcomes.tag.push(row.tag);
            outcomes.template.push(row.template);
            outcomes.status.push(success_status(template).into());
        }
    }
    outcomes
}

/// The captured values as a JSON array, if the response is the object that `path` addresses.
fn simulate_captures(template: &Template, path: &str) -> String {
    if template.capture.is_empty() {
        return String::new();
    }
    let (name, namespace) = match RequestClass::parse(template.method.as_str(), path) {
        RequestClass::Resource(request) => (request.name, request.namespace),
        RequestClass::Public | RequestClass::Other => (None, None),
    };
    let created = (template.method == Method::POST).then_some(CREATED_NAME);
    let object = json!({"metadata": {
        "name": name.or(created).unwrap_or(UNKNOWN_VALUE),
        "namespace": namespace.unwrap_or(UNKNOWN_VALUE),
    }});
    let capture = |pointer: &String| {
        object
            .pointer(pointer)
            .cloned()
            .unwrap_or_else(|| UNKNOWN_VALUE.into())
    };
    Value::from_iter(template.capture.iter().map(capture)).to_string()
}

/// Returns whether a part of a path is not known before the run.
pub fn has_placeholder(path: &str) -> bool {
    path.contains('$')
}

/// Removes the namespace from a path if it is a placeholder, because the request may then go to any namespace.
pub fn without_unknown_namespace<'a>(method: &str, path: &'a str) -> Cow<'a, str> {
    let RequestClass::Resource(request) = RequestClass::parse(method, path) else {
        return path.into();
    };
    match request
        .namespace
        .filter(|namespace| has_placeholder(namespace))
    {
        Some(namespace) => path
            .replacen(&format!("/namespaces/{namespace}"), "", 1)
            .into(),
        None => path.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn removes_only_unknown_namespaces() {
        for (path, expected) in [
            ("/api/v1/namespaces/ns-$index/pods/a", "/api/v1/pods/a"),
            (
                "/api/v1/namespaces/shop/pods/$name",
                "/api/v1/namespaces/shop/pods/$name",
            ),
            ("/api/v1/namespaces/$name", "/api/v1/namespaces/$name"),
        ] {
            assert_eq!(without_unknown_namespace("GET", path), expected);
        }
    }
}
