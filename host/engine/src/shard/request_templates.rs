//! The request templates of a source. They are validated once, and get new headers whenever the credentials change.

use std::{
    cell::{Cell, RefCell},
    collections::HashMap,
    mem,
    rc::Rc,
    sync::Arc,
};

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, header, uri::PathAndQuery};

use crate::{
    config::EngineConfig,
    measure::{
        recorder::{RecordKey, Recorder},
        watch_latency::{RecentWrites, RecordedVersions, VersionLog},
    },
    net::{
        error_message::MessageSampler,
        http2::{Origin, RequestHead},
        prepared_request::PreparedRequest,
        response_capture::{CapturePointers, MAX_POINTERS},
    },
    phase_result::ServerMessages,
    request::{ExchangeKind, SourceError, Template},
};

pub(crate) struct Templates {
    /// The series or workflow that each of the recorder's records measures, by the record's index.
    pub(crate) keys: Vec<RecordKey>,
    validated: Vec<ValidatedTemplate>,
    path_prefix_bytes: usize,
    prepared: Vec<Rc<PreparedRequest>>,
    /// The resource versions that writes and watches have recorded since the last interval.
    recorded_versions: Rc<RefCell<RecordedVersions>>,
    /// The messages that were sampled since the start of the phase.
    pub(crate) server_messages: Rc<RefCell<ServerMessages>>,
}

/// A validated template, without the headers that may change.
struct ValidatedTemplate {
    template: Template,
    series: usize,
    workflow: Option<usize>,
    pointers: Rc<CapturePointers>,
    watch_events: Rc<Cell<u64>>,
    versions: Option<VersionLog>,
}

/// Connection-specific headers, which templates must not set.
const FORBIDDEN_HEADERS: [HeaderName; 7] = [
    header::CONNECTION,
    header::CONTENT_LENGTH,
    header::HOST,
    header::TE,
    header::TRAILER,
    header::TRANSFER_ENCODING,
    header::UPGRADE,
];

impl Templates {
    /// Validates the templates, and assigns an index to each distinct pair of series name and user, and to each workflow.
    pub(crate) fn new(templates: &[Template], path_prefix: &str) -> Result<Self, SourceError> {
        if templates.is_empty() {
            return Err(malformed(
                "the generator provides no request templates".to_owned(),
            ));
        }
        let mut keys: Vec<RecordKey> = Vec::new();
        let mut index_by_key = HashMap::new();
        let mut validated = Vec::with_capacity(templates.len());
        let recorded_versions = Rc::default();
        let logs = VersionLog::for_templates(templates, &recorded_versions);
        for ((index, template), versions) in templates.iter().enumerate().zip(logs) {
            let pointers = validate(index, template)?;
            let mut index_of = |key: RecordKey| {
                *index_by_key.entry(key).or_insert_with_key(|key| {
                    keys.push(key.clone());
                    keys.len() - 1
                })
            };
            let series = index_of(RecordKey::Requests {
                series: template.series.as_str().into(),
                user: template.user.as_deref().map(Arc::from),
            });
            let workflow = template.workflow.as_deref();
            let workflow = workflow.map(|name| index_of(RecordKey::Workflow(name.into())));
            let path = with_prefix(path_prefix, &template.path)?;
            validated.push(ValidatedTemplate {
                template: Template {
                    path,
                    ..template.clone()
                },
                series,
                workflow,
                pointers: Rc::new(pointers),
                watch_events: Rc::default(),
                versions,
            });
        }
        Ok(Self {
            keys,
            validated,
            path_prefix_bytes: path_prefix.len(),
            prepared: Vec::new(),
            recorded_versions,
            server_messages: Rc::default(),
        })
    }

    pub(crate) fn take_recent_writes(&self) -> RecentWrites {
        let log = self
            .validated
            .iter()
            .find_map(|entry| entry.versions.as_ref());
        log.map(VersionLog::take_recent_writes).unwrap_or_default()
    }

    /// Adds the headers to the templates. A template's own headers override `base`. The target's headers (credentials)
    /// override both, except for the impersonation headers of a template that impersonates a user.
    pub(crate) fn prepare(&mut self, origin: &Origin, base: &HeaderMap, target: &HeaderMap) {
        let prepare = |entry: &ValidatedTemplate| {
            let template = &entry.template;
            let has_user = template
                .headers
                .contains_key(kperf_request::IMPERSONATE_USER);
            let mut headers = base.clone();
            for overrides in [&template.headers, target] {
                for name in overrides.keys() {
                    // As with `kubectl --as` and `--as-group`, a load's user and groups take precedence over the
                    // kubeconfig.
                    let is_impersonation = (has_user || template.needs_user)
                        && name.as_str().starts_with("impersonate-");
                    if is_impersonation && headers.contains_key(name) {
                        continue;
                    }
                    headers.remove(name);
                    for value in overrides.get_all(name) {
                        headers.append(name.clone(), value.clone());
                    }
                }
            }
            // Each request of this template names its own user.
            if template.needs_user && !has_user {
                headers.remove(kperf_request::IMPERSONATE_USER);
            }
            let head = RequestHead::new(origin, &template.method, &headers);
            if let Ok(host) = HeaderValue::from_str(origin.authority.as_str()) {
                headers.insert(header::HOST, host);
            }
            Rc::new(PreparedRequest {
                method: template.method.clone(),
                path: template.path.clone(),
                path_prefix_bytes: self.path_prefix_bytes,
                headers,
                head,
                body: template.body.clone(),
                kind: template.kind,
                bytes_per_second: template.bytes_per_second,
                pointers: Rc::clone(&entry.pointers),
                expect: template.expect.clone(),
                messages: MessageSampler {
                    series: template.series.as_str().into(),
                    samples: Rc::clone(&self.server_messages),
                },
                workflow: entry.workflow,
                watch_events: Rc::clone(&entry.watch_events),
                max_response_bytes: Cell::new(None),
                has_valid_gzip: Cell::new(false),
                versions: entry.versions.clone(),
            })
        };
        self.prepared = self.validated.iter().map(prepare).collect();
    }

    pub(crate) fn has_workflows(&self) -> bool {
        self.validated.iter().any(|entry| entry.workflow.is_some())
    }

    /// True if a late read affects no watch: none measures its delivery latency or is throttled.
    pub(crate) fn only_counts_events(&self) -> bool {
        self.validated
            .iter()
            .all(|entry| match entry.template.kind {
                ExchangeKind::Watch { .. } => {
                    entry.versions.is_none() && entry.template.bytes_per_second.is_none()
                }
                _ => true,
            })
    }

    /// A template with the current headers, and the index of its series.
    pub(crate) fn get(&self, template: u32) -> Option<(&Rc<PreparedRequest>, usize)> {
        let series = self.validated.get(template as usize)?.series;
        Some((self.prepared.get(template as usize)?, series))
    }

    /// Moves the watch events and resource versions since the last interval to `recorder`, including those of watches
    /// that are still open.
    pub(crate) fn record_watches(&self, recorder: &mut Recorder) {
        mem::swap(
            &mut recorder.versions,
            &mut *self.recorded_versions.borrow_mut(),
        );
        for entry in &self.validated {
            if let Some(series) = recorder.series.get_mut(entry.series) {
                series.watch_events += entry.watch_events.take();
            }
        }
    }
}

fn malformed(message: String) -> SourceError {
    SourceError {
        code: "malformed-template".to_owned(),
        message,
    }
}

/// Rejects a template that cannot be sent; returns the values to capture from its responses.
fn validate(index: usize, template: &Template) -> Result<CapturePointers, SourceError> {
    let is_forbidden = |name: &HeaderName| {
        FORBIDDEN_HEADERS.contains(name)
            || matches!(name.as_str(), "keep-alive" | "proxy-connection")
    };
    if let Some(name) = template.headers.keys().find(|name| is_forbidden(name)) {
        return Err(malformed(format!(
            "request template {index} ({:?}) sets the connection-specific header {name}; remove the header",
            template.series
        )));
    }
    if template.capture.len() > MAX_POINTERS {
        return Err(malformed(format!(
            "request template {index} captures {} values, which exceeds the limit of {MAX_POINTERS}",
            template.capture.len()
        )));
    }
    CapturePointers::parse(&template.capture).map_err(|pointer| {
        malformed(format!(
            "request template {index} captures {pointer:?}, which is not a JSON pointer: it must be empty or start with '/'"
        ))
    })
}

/// The headers of every request, excluding the headers of its template and of the target.
pub(crate) fn base_headers(config: &EngineConfig) -> HeaderMap {
    let mut headers = HeaderMap::with_capacity(8);
    headers.insert(header::ACCEPT, config.accept.clone());
    headers.insert(header::USER_AGENT, config.user_agent.clone());
    if config.gzip {
        headers.insert(header::ACCEPT_ENCODING, HeaderValue::from_static("gzip"));
    }
    headers
}

/// Prepends the target's path prefix to a path.
pub(crate) fn with_prefix(prefix: &str, path: &PathAndQuery) -> Result<PathAndQuery, SourceError> {
    if prefix.is_empty() {
        return Ok(path.clone());
    }
    let full_path = [prefix, path.as_str()].concat();
    PathAndQuery::from_maybe_shared(Bytes::from(full_path)).map_err(|error| SourceError {
        code: "malformed-path".to_owned(),
        message: format!(
            "invalid request path {path} under the server's path prefix {prefix}: {error}"
        ),
    })
}
