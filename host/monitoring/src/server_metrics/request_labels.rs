//! Classifies the client's requests by the labels of the server's metrics: verb, group, resource and subresource.

use std::{collections::BTreeMap, sync::Arc};

use http::Method;
use kperf_cluster::server_metrics::RequestKey;
use kperf_engine::request::{
    ApiPath, Batch, Creation, ExchangeKind, NextStep, Outcomes, Source, SourceError, SourceFactory,
    StepOutcome, Template,
};
use kperf_report::Report;
use kperf_results::{
    series_class::{self, StoredClasses, split_name},
    threshold::{ApiCall, Scope, SeriesKind},
};
use parking_lot::Mutex;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SeriesClass {
    /// All requests of the series have this key.
    Uniform(RequestKey),
    /// The requests have different keys, or the server does not count them by resource.
    Mixed,
}

/// The class of each series of a run.
#[derive(Debug, Default)]
pub struct SeriesClasses {
    classes: Mutex<BTreeMap<String, SeriesClass>>,
    /// The widest scope among the inspected requests of each series.
    scopes: Mutex<BTreeMap<String, Scope>>,
    /// The kinds that do not follow from the class: those of held watches.
    kinds: Mutex<BTreeMap<String, SeriesKind>>,
}

/// The class of one series, as a runner sends it to its launcher.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ClassifiedSeries {
    name: String,
    key: Option<RequestKey>,
    scope: Scope,
    is_held_watch: bool,
}

impl ClassifiedSeries {
    /// Whether the launcher finds the same key without this record.
    pub fn follows_from_name(&self) -> bool {
        self.key == SeriesClasses::default().key(&self.name)
    }
}

impl SeriesClasses {
    pub fn export(&self) -> Vec<ClassifiedSeries> {
        let scopes = self.scopes.lock().clone();
        let series = scopes.into_iter().map(|(name, scope)| ClassifiedSeries {
            key: self.key(&name),
            is_held_watch: self.kind(&name) == SeriesKind::Watch { is_held: true },
            name,
            scope,
        });
        series.collect()
    }

    pub fn import(&self, classes: Vec<ClassifiedSeries>) {
        for series in classes {
            self.record(&series.name, series.key.as_ref(), series.scope);
            if series.is_held_watch {
                self.set_kind(&series.name, SeriesKind::Watch { is_held: true });
            }
        }
    }

    /// Stores the class of each series in the report.
    pub fn add_to(&self, report: &mut Report) {
        StoredClasses::add_to(report, |series| match self.get(series)? {
            SeriesClass::Uniform(key) => {
                series_class::SeriesClass::new(&key.verb, key.qualified_resource())
            }
            SeriesClass::Mixed => None,
        });
    }

    fn record(&self, series: &str, key: Option<&RequestKey>, scope: Scope) {
        let mut scopes = self.scopes.lock();
        let widest = scopes.entry(series.to_owned()).or_insert(scope);
        *widest = scope.max(*widest);
        let class = key.map_or(SeriesClass::Mixed, |key| SeriesClass::Uniform(key.clone()));
        let mut classes = self.classes.lock();
        match classes.get_mut(series) {
            None => {
                classes.insert(series.to_owned(), class);
            }
            Some(existing) if *existing != class => *existing = SeriesClass::Mixed,
            Some(_) => {}
        }
    }

    /// Returns `None` if no request of the series was sent.
    pub fn get(&self, series: &str) -> Option<SeriesClass> {
        self.classes.lock().get(series).cloned()
    }

    fn set_kind(&self, series: &str, kind: SeriesKind) {
        self.kinds.lock().insert(series.to_owned(), kind);
    }

    /// Classifies a series for thresholds.
    pub fn kind(&self, series: &str) -> SeriesKind {
        if let Some(kind) = self.kinds.lock().get(series) {
            return kind.clone();
        }
        let inspected = self.scopes.lock().get(series).copied();
        let scope = inspected.or_else(|| Some(scope(split_name(series)?.1)));
        let (Some(mut key), Some(scope)) = (self.key(series), scope) else {
            return SeriesKind::Other;
        };
        // For thresholds, a list remains a list even if the server counts it as a GET.
        if key.verb == "GET" && scope != Scope::Resource {
            key.verb = "LIST".to_owned();
        }
        let scope = match key.verb.as_str() {
            "WATCH" => return SeriesKind::Watch { is_held: false },
            "LIST" => scope,
            // The deletion of a collection has no SLO.
            "DELETE" if scope != Scope::Resource => return SeriesKind::Other,
            _ => Scope::Resource,
        };
        SeriesKind::ApiCall(ApiCall {
            resource: key.qualified_resource(),
            verb: key.verb,
            scope,
        })
    }

    /// Returns the key of a series. A series of a runner or of a bulk is classified by its name.
    pub fn key(&self, series: &str) -> Option<RequestKey> {
        match self.get(series) {
            Some(SeriesClass::Uniform(key)) => Some(key),
            Some(SeriesClass::Mixed) => None,
            None => match series.strip_prefix("PATCH ") {
                Some(path) => request_key(&Method::PATCH, false, path),
                None => classify_by_name(series),
            },
        }
    }
}

/// Wraps a source factory so that its requests are classified. Only one request per series is inspected in each batch.
pub fn with_classification(inner: SourceFactory, classes: Arc<SeriesClasses>) -> SourceFactory {
    Arc::new(move |shard| {
        let source = inner(shard)?;
        let templates = source.templates().iter();
        let watches =
            templates.filter(|template| matches!(template.kind, ExchangeKind::Watch { .. }));
        for watch in watches {
            classes.set_kind(&watch.series, SeriesKind::Watch { is_held: true });
        }
        let keys: Vec<_> = source.templates().iter().map(|_| None).collect();
        Ok(Box::new(ClassifyingSource {
            source,
            classes: Arc::clone(&classes),
            inspected: vec![false; keys.len()],
            keys,
        }) as Box<dyn Source>)
    })
}

struct ClassifyingSource {
    source: Box<dyn Source>,
    classes: Arc<SeriesClasses>,
    /// The last key of each template. The outer `None` means that the template has not been classified yet.
    keys: Vec<Option<Option<RequestKey>>>,
    /// Whether each template has been inspected in the current batch.
    inspected: Vec<bool>,
}

impl ClassifyingSource {
    fn inspect(&mut self, batch: &Batch) {
        let templates = self.source.templates();
        // If the batch has no paths, classified templates keep their class.
        if batch.path_len.is_empty() && self.keys.iter().all(Option::is_some) {
            return;
        }
        self.inspected.fill(false);
        let mut remaining = self.inspected.len();
        for row in batch.rows() {
            let index = row.template as usize;
            let path = batch.bytes(&row.path);
            let (Some(template), Some(last_key), Some(inspected)) = (
                templates.get(index),
                self.keys.get_mut(index),
                self.inspected.get_mut(index),
            ) else {
                continue;
            };
            // A template's own path never changes. Per-request paths are inspected once per batch.
            if *inspected || (path.is_empty() && last_key.is_some()) {
                continue;
            }
            *inspected = true;
            remaining -= 1;
            let path = if path.is_empty() {
                template.path.as_str()
            } else {
                std::str::from_utf8(path).unwrap_or_default()
            };
            let key = classify(template, path);
            if last_key.as_ref() != Some(&key) {
                self.classes
                    .record(&template.series, key.as_ref(), scope(path));
                *last_key = Some(key);
            }
            if remaining == 0 {
                break;
            }
        }
    }
}

impl Source for ClassifyingSource {
    fn templates(&self) -> &[Template] {
        self.source.templates()
    }

    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        let batch = self.source.next(limit)?;
        self.inspect(&batch);
        Ok(batch)
    }

    fn wants_outcomes(&self) -> bool {
        self.source.wants_outcomes()
    }

    fn observe(&mut self, outcomes: Outcomes) -> Result<(), SourceError> {
        self.source.observe(outcomes)
    }

    fn owns_arrivals(&self) -> bool {
        self.source.owns_arrivals()
    }

    fn schedule(&mut self, limit: u32) -> Result<Vec<u64>, SourceError> {
        self.source.schedule(limit)
    }

    fn advance(&mut self, outcome: &StepOutcome<'_>) -> Result<NextStep, SourceError> {
        let next = self.source.advance(outcome)?;
        // Classifying every step would cost more than sending it, so only the first step of each template is inspected.
        if let NextStep::Send { request, .. } = &next
            && request
                .rows()
                .any(|row| self.keys.get(row.template as usize) == Some(&None))
        {
            self.inspect(request);
        }
        Ok(next)
    }

    fn on_creation(&mut self, template: u32, path: &str, creation: Creation) {
        self.source.on_creation(template, path, creation);
    }

    fn take_counters(&mut self) -> Vec<(String, u64)> {
        self.source.take_counters()
    }
}

/// The server proxies requests for these subresources. It counts them as `CONNECT`; older versions count them by
/// method.
const PROXIED_SUBRESOURCES: [&str; 5] = ["attach", "exec", "log", "portforward", "proxy"];

/// Classifies a series by its name, if the name has kperf's form: `LIST /api/v1/pods?limit=500`. Returns `None` for a
/// PATCH, which may also be an apply.
pub(super) fn classify_by_name(series: &str) -> Option<RequestKey> {
    let (verb, path) = split_name(series)?;
    let method = match verb {
        "GET" | "LIST" | "WATCHLIST" => Method::GET,
        "POST" => Method::POST,
        "PUT" => Method::PUT,
        "DELETE" => Method::DELETE,
        _ => return None,
    };
    request_key(&method, false, path)
}

/// Returns the key under which kube-apiserver counts a request, or `None` for a non-resource request.
fn classify(template: &Template, path: &str) -> Option<RequestKey> {
    let content_type = template.headers.get(http::header::CONTENT_TYPE);
    let is_apply =
        content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/apply-patch"));
    request_key(&template.method, is_apply, path)
}

fn request_key(method: &Method, is_apply: bool, path: &str) -> Option<RequestKey> {
    let query = path.split_once('?').map_or("", |(_, query)| query);
    let path = ApiPath::parse(path)?;
    if PROXIED_SUBRESOURCES.contains(&path.subresource) {
        return None;
    }
    let is_watch =
        query_parameter(query, "watch").is_some_and(|value| !matches!(value, "0" | "false"));
    let verb = match *method {
        Method::GET | Method::HEAD if is_watch => "WATCH",
        Method::GET | Method::HEAD if path.name.is_none() => "LIST",
        Method::GET | Method::HEAD => "GET",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::PATCH if is_apply => "APPLY",
        Method::PATCH => "PATCH",
        // The server also counts `deletecollection` as DELETE.
        Method::DELETE => "DELETE",
        _ => return None,
    };
    let mut key = RequestKey {
        verb: verb.to_owned(),
        group: path.group.to_owned(),
        resource: path.resource.to_owned(),
        subresource: path.subresource.to_owned(),
    };
    // The handler of custom resources derives the verb from the scope, which a selected name narrows to one object.
    if verb == "LIST" && key.is_extension() && selects_name(query) {
        key.verb = "GET".to_owned();
    }
    Some(key)
}

fn selects_name(query: &str) -> bool {
    let selector = query_parameter(query, "fieldSelector").unwrap_or_default();
    let selector = selector.to_ascii_lowercase().replace("%3d", "=");
    let mut terms = selector.split(',').flat_map(|part| part.split("%2c"));
    terms.any(|term| term.starts_with("metadata.name="))
}

/// Returns the objects that the path of a resource request addresses.
fn scope(path: &str) -> Scope {
    match ApiPath::parse(path) {
        Some(path) if path.name.is_some() => Scope::Resource,
        Some(path) if path.namespace.is_some() => Scope::Namespace,
        _ => Scope::Cluster,
    }
}

fn query_parameter<'a>(query: &'a str, key: &str) -> Option<&'a str> {
    query.split('&').find_map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        (name == key).then_some(value)
    })
}

#[cfg(test)]
mod tests;
