//! Compiles one request to a template and patterns, and renders it.
//!
//! The template has the constant parts of the request, and the host receives it once. A [`Pattern`] is a path, header
//! value or body that is rendered for each iteration.

use std::collections::BTreeMap;

use kperf_sdk::generator::prelude::*;

use crate::{
    body::{Body, Document},
    config::{PatchType, RequestConfig, Verb, invalid, validate_name},
    endpoint::Endpoint,
    headers::{Headers, IMPERSONATE_USER, scalar_text},
    pattern::{CaptureError, Iteration, Pattern, Seeds},
    run_label::{self, Creation},
    scope::Scope,
    statuses,
};

/// Leaves room for the name of a workflow within the host's limit for the name of a series.
const MAX_DEFAULT_NAME_BYTES: usize = 800;

/// The parts of a request that differ between iterations. All other parts are in its template.
pub(crate) struct Request {
    pub(crate) template: TemplateId,
    path: Option<Pattern>,
    body: Option<Body>,
    padding: PaddingSeed,
    headers: Vec<(String, Pattern)>,
    /// See [`Endpoint::object`].
    pub(crate) object: Option<Value>,
    /// Set if the request stores a new object with the run label.
    pub(crate) creation: Option<Creation>,
}

/// What determines the padding of a body. Equal padding in many objects would compress far better than real data, but
/// repeating a write must not change its object.
#[derive(Clone, Copy)]
enum PaddingSeed {
    Fixed,
    /// Each request creates another object.
    Iteration,
    /// The path selects the object.
    Path,
}

impl PaddingSeed {
    /// Chooses the seed. If the padding is the same in every request, it is also rendered into `body` now.
    fn resolve(method: &str, path: &Pattern, body: Option<&mut Body>) -> Self {
        let seed = match method {
            "POST" => Self::Iteration,
            _ if path.as_constant().is_none() => Self::Path,
            _ => Self::Fixed,
        };
        match (body.and_then(Body::pattern_mut), seed) {
            (Some(pattern), Self::Fixed) => pattern.fix_padding(),
            (Some(pattern), _) if !pattern.has_variable_padding() => return Self::Fixed,
            _ => {}
        }
        seed
    }
}

/// Reused for every request. A request is rendered here first, so that it is never added to a batch in part.
#[derive(Default)]
pub(crate) struct Buffers {
    /// The path, the body and the header values, in this order.
    pub(crate) text: Vec<u8>,
    /// The end of each header value in `text`.
    header_ends: Vec<usize>,
}

impl Request {
    /// `set` is the key `set` of a workflow step. `declare` completes the template and adds it.
    pub(crate) fn compile(
        config: &RequestConfig,
        set: Option<&BTreeMap<String, Value>>,
        scope: &Scope,
        declare: impl FnOnce(Template) -> TemplateId,
    ) -> Result<Self, Failure> {
        let mut headers = Headers::compile(&config.headers, scope)?;
        let content_type = headers.constant.get("content-type");
        let is_json = content_type.is_none_or(|content_type| content_type.contains("json"));
        let mut endpoint = Endpoint::resolve(config, is_json, scope)?;
        validate_options(config, &endpoint)?;
        push_query(config, &mut endpoint)?;
        let Endpoint {
            method,
            url,
            body,
            object,
            warning,
        } = endpoint;
        if body.is_some() {
            let content_type = headers.constant.entry("content-type".to_owned());
            content_type.or_insert_with(|| default_content_type(config, &method).to_owned());
        }
        let (path, display_path) = url.finish()?;
        let is_dry_run = path.to_placeholder_text().contains("dryRun=");
        if is_dry_run
            && method == "DELETE"
            && let Some(body) = &body
        {
            require_dry_run(body, config)?;
        }
        let compiled = compile_body(body, set, (&method, &path), is_json, scope)?;
        let (mut body, creation) = compiled.unzip();
        let padding = PaddingSeed::resolve(&method, &path, body.as_mut());
        let creation = creation.flatten().filter(|_| !is_dry_run);
        let name = match &config.name {
            Some(name) => validate_name(name).map(|()| name.clone())?,
            None if display_path.len() + method.len() > MAX_DEFAULT_NAME_BYTES => {
                return Err(invalid(
                    "",
                    "the path is too long to name the request; set `name`",
                ));
            }
            None => format!("{method} {display_path}"),
        };
        let is_deletion = method == "DELETE" && !is_dry_run;
        let mut template = Template::new(name, method, scope.created.default_path(&path));
        for (name, value) in headers.constant {
            template = template.header(name, value);
        }
        if headers
            .variable
            .iter()
            .any(|(name, _)| name == IMPERSONATE_USER)
        {
            template = template.hint("user-per-request", "true");
        }
        if let Some(warning) = warning {
            template = template.hint("config-warning", warning);
        }
        if let Some(body) = body.as_ref().and_then(Body::as_constant) {
            template = template.body(body);
        }
        if let Some(expect) = &config.expect {
            template = template.expect(statuses::parse_expect(expect)?);
        }
        if let Some(creation) = &creation {
            template = creation.add_hints(template);
        } else if is_deletion {
            template = run_label::add_deletion_hints(template, &path, &display_path);
        }
        Ok(Self {
            creation,
            template: declare(template),
            path: Some(path).filter(|path| path.as_constant().is_none()),
            body: body.filter(|body| body.as_constant().is_none()),
            padding,
            headers: headers.variable,
            object,
        })
    }

    pub(crate) fn is_constant(&self) -> bool {
        self.path.is_none() && self.body.is_none() && self.headers.is_empty()
    }

    /// Adds the request of an iteration to `batch`. On an error, `batch` is unchanged.
    pub(crate) fn add_to(
        &self,
        batch: &mut Batch,
        tag: u64,
        iteration: &Iteration<'_>,
        buffers: &mut Buffers,
    ) -> Result<(), CaptureError> {
        let Buffers { text, header_ends } = buffers;
        text.clear();
        header_ends.clear();
        if let Some(path) = &self.path {
            path.render(iteration, text)?;
        }
        let path_end = text.len();
        if let Some(body) = &self.body {
            let object = match (self.padding, &self.path) {
                (PaddingSeed::Iteration, _) => iteration.index,
                (PaddingSeed::Path, Some(path)) => path.digest(iteration),
                _ => 0,
            };
            let seeds = Seeds {
                object,
                ..iteration.seeds
            };
            body.render(
                &Iteration {
                    seeds,
                    ..*iteration
                },
                text,
            )?;
        }
        let body_end = text.len();
        for (name, value) in &self.headers {
            let offset = text.len();
            value.render(iteration, text)?;
            if name == IMPERSONATE_USER
                && text.iter().skip(offset).all(u8::is_ascii_whitespace)
                && let Some(slot) = value.first_capture()
            {
                return Err(CaptureError::Invalid(slot));
            }
            header_ends.push(text.len());
        }
        let part = |start: usize, end: usize| text.get(start..end).unwrap_or_default();
        let request = batch.request(self.template).tag(tag);
        let mut request = request
            .path(part(0, path_end))
            .body(part(path_end, body_end));
        let mut start = body_end;
        for ((name, _), &end) in self.headers.iter().zip(header_ends.iter()) {
            request = request.header(name, part(start, end));
            start = end;
        }
        Ok(())
    }
}

/// Rejects keys that would have no effect on this request.
fn validate_options(config: &RequestConfig, endpoint: &Endpoint<'_>) -> Result<(), Failure> {
    let method = endpoint.method.as_str();
    let is_apply = config.verb == Some(Verb::Apply);
    let is_write = matches!(method, "POST" | "PUT" | "PATCH");
    if config.patch_type.is_some() && (method != "PATCH" || is_apply) {
        return Err(invalid(
            "patchType",
            "requires `verb: patch` or `method: PATCH`",
        ));
    }
    if config.force && !is_apply {
        return Err(invalid("force", "requires `verb: apply`"));
    }
    if config.field_manager.is_some() && !is_write {
        return Err(invalid(
            "fieldManager",
            "requires a request that creates or changes an object",
        ));
    }
    if config.dry_run && !is_write && method != "DELETE" {
        return Err(invalid(
            "dryRun",
            "requires a request that creates, changes or deletes an object",
        ));
    }
    Ok(())
}

/// Rejects the body of a deletion if it would cancel the `dryRun` in the query.
fn require_dry_run(body: &Document, config: &RequestConfig) -> Result<(), Failure> {
    let parsed = body.parse_json_text();
    if parsed.as_ref().unwrap_or(body).value["dryRun"][0] == "All" {
        return Ok(());
    }
    let message = "the API server ignores `dryRun` in the query of a deletion that has a body; set `dryRun: [All]` in `body`";
    Err(invalid(if config.dry_run { "dryRun" } else { "" }, message))
}

fn push_query(config: &RequestConfig, endpoint: &mut Endpoint<'_>) -> Result<(), Failure> {
    for (name, value) in &config.query {
        let key = format!("query.{name}");
        if is_in_path(name, config) {
            endpoint.warning = Some(format!(
                "`{key}` is also in `path`, and an API server uses only the first value of most parameters; remove one of them"
            ));
        }
        let pushed = endpoint
            .url
            .push_parameter(name, &scalar_text(&key, value)?);
        pushed.map_err(|message| invalid(&key, message))?;
    }
    let needs_manager =
        config.verb == Some(Verb::Apply) && !config.query.contains_key("fieldManager");
    let options = [
        ("dryRun", config.dry_run.then_some("All")),
        (
            "fieldManager",
            config
                .field_manager
                .as_deref()
                .or(needs_manager.then_some("kperf-host")),
        ),
        ("force", config.force.then_some("true")),
    ];
    for (name, value) in options {
        let Some(value) = value else { continue };
        if config.query.contains_key(name) {
            return Err(invalid(name, "is also set in `query`; remove one of them"));
        }
        endpoint
            .url
            .push_parameter(name, value)
            .map_err(|message| invalid(name, message))?;
    }
    Ok(())
}

fn is_in_path(parameter: &str, config: &RequestConfig) -> bool {
    let path = config.path.as_deref().unwrap_or_default();
    let (_, query) = path.split_once('?').unwrap_or_default();
    query
        .split('&')
        .any(|pair| pair.split('=').next() == Some(parameter))
}

fn default_content_type(config: &RequestConfig, method: &str) -> &'static str {
    match config.patch_type {
        _ if config.verb == Some(Verb::Apply) => "application/apply-patch+yaml",
        _ if method != "PATCH" => "application/json",
        None | Some(PatchType::Merge) => "application/merge-patch+json",
        Some(PatchType::Json) => "application/json-patch+json",
        Some(PatchType::StrategicMerge) => "application/strategic-merge-patch+json",
    }
}

/// Compiles the body, with the run label if the object is the run's.
fn compile_body(
    document: Option<Document>,
    set: Option<&BTreeMap<String, Value>>,
    (method, path): (&str, &Pattern),
    is_json: bool,
    scope: &Scope,
) -> Result<Option<(Body, Option<Creation>)>, Failure> {
    let set = set.filter(|set| !set.is_empty());
    let requires_capture = || {
        let message =
            "requires a captured object as `manifest` or `body`, such as `manifest: $object`";
        invalid("set", message)
    };
    let Some(document) = document else {
        return set.map_or(Ok(None), |_| Err(requires_capture()));
    };
    let parsed = document.parse_json_text().filter(|_| is_json);
    let object = parsed.as_ref().unwrap_or(&document);
    let can_label = is_json || object.value.is_object();
    let creation = Creation::new(path, object, scope).filter(|_| can_label && method == "POST");
    // An update replaces the labels. Labelling any other object would adopt it, and cleanup would delete it.
    let created_by = run_label::creating_step(path, scope).filter(|_| can_label && method == "PUT");
    // JSON text is replaced with its parsed value only to insert variables or the label. Other text is sent byte for byte.
    let has_variables = document
        .value
        .as_str()
        .is_some_and(|text| text.contains('$'));
    let mut document = parsed
        .filter(|_| has_variables || creation.is_some())
        .unwrap_or(document);
    // If the label cannot be written into the document now, it is added to each rendered body.
    let lacks_label = creation.is_some() && !run_label::insert(&mut document);
    let mut body = match set {
        Some(set) => {
            let slot = scope.single_capture(&document.value);
            Body::edited(slot.ok_or_else(requires_capture)?, set, scope)?
        }
        None => Body::compile(&document, is_json, scope)?,
    };
    if lacks_label || created_by.is_some() {
        body = run_label::wrap(body, created_by, scope)?;
    }
    Ok(Some((body, creation)))
}
