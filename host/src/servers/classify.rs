//! Classifies the client's requests by the labels of the server's metrics: verb, group, resource and subresource.

use std::{collections::BTreeMap, sync::Arc};

use http::Method;
use kperf_cluster::server_metrics::RequestKey;
use kperf_load::request::{Batch, Outcomes, Source, SourceError, SourceFactory, Template};
use parking_lot::Mutex;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// All requests of the series have this key.
    One(RequestKey),
    /// The requests have different keys, or the server does not count them by resource.
    Several,
}

/// The class of each series of a run.
#[derive(Debug, Default)]
pub struct Classes(Mutex<BTreeMap<String, Class>>);

impl Classes {
    fn learn(&self, series: &str, key: Option<&RequestKey>) {
        let class = key.map_or(Class::Several, |key| Class::One(key.clone()));
        let mut all = self.0.lock();
        match all.get_mut(series) {
            None => {
                all.insert(series.to_owned(), class);
            }
            Some(known) if *known != class => *known = Class::Several,
            Some(_) => {}
        }
    }

    /// Returns `None` if no request of the series was sent.
    pub(crate) fn of(&self, series: &str) -> Option<Class> {
        self.0.lock().get(series).cloned()
    }
}

/// Wraps a source factory so that its requests are classified. Only one request per series is inspected in each batch.
pub fn classified(inner: SourceFactory, classes: Arc<Classes>) -> SourceFactory {
    Arc::new(move |shard| {
        let source = inner(shard)?;
        let known: Vec<_> = source.templates().iter().map(|_| None).collect();
        Ok(Box::new(Classified {
            source,
            classes: Arc::clone(&classes),
            looked: vec![false; known.len()],
            known,
        }) as Box<dyn Source>)
    })
}

struct Classified {
    source: Box<dyn Source>,
    classes: Arc<Classes>,
    /// The last key of each template. The outer `None` means that the template has not been classified yet.
    known: Vec<Option<Option<RequestKey>>>,
    /// Whether each template has been inspected in the current batch.
    looked: Vec<bool>,
}

impl Classified {
    fn look(&mut self, batch: &Batch) {
        let templates = self.source.templates();
        // If the batch has no paths, classified templates keep their class.
        if batch.path_len.is_empty() && self.known.iter().all(Option::is_some) {
            return;
        }
        self.looked.fill(false);
        let mut left = self.looked.len();
        for row in batch.rows() {
            let template = row.template as usize;
            let path = batch.bytes(&row.path);
            let (Some(shape), Some(known), Some(looked)) = (
                templates.get(template),
                self.known.get_mut(template),
                self.looked.get_mut(template),
            ) else {
                continue;
            };
            // A template's own path never changes. Per-request paths are inspected once per batch.
            if *looked || (path.is_empty() && known.is_some()) {
                continue;
            }
            *looked = true;
            left -= 1;
            let path = if path.is_empty() {
                shape.path.as_str()
            } else {
                std::str::from_utf8(path).unwrap_or_default()
            };
            let key = classify(shape, path);
            if known.as_ref() != Some(&key) {
                self.classes.learn(&shape.series, key.as_ref());
                *known = Some(key);
            }
            if left == 0 {
                break;
            }
        }
    }
}

impl Source for Classified {
    fn templates(&self) -> &[Template] {
        self.source.templates()
    }

    fn next(&mut self, limit: u32) -> Result<Batch, SourceError> {
        let batch = self.source.next(limit)?;
        self.look(&batch);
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
}

/// The server proxies requests for these subresources. It counts them as `CONNECT`; older versions count them by
/// method.
const PASSED_ON: [&str; 5] = ["attach", "exec", "log", "portforward", "proxy"];

/// Classifies a series by its name, if the name has kperf's form: `LIST /api/v1/pods?limit=500`. Returns `None` for a
/// PATCH, which may also be an apply.
pub(super) fn of_name(series: &str) -> Option<RequestKey> {
    let (verb, path) = series.split_once(' ')?;
    let method = match verb {
        "GET" | "LIST" | "WATCHLIST" => Method::GET,
        "POST" => Method::POST,
        "PUT" => Method::PUT,
        "DELETE" => Method::DELETE,
        _ => return None,
    };
    of_request(&method, false, path)
}

/// Returns the key under which kube-apiserver counts a request, or `None` for a non-resource request.
fn classify(template: &Template, path: &str) -> Option<RequestKey> {
    let content_type = template.headers.get(http::header::CONTENT_TYPE);
    let applies =
        content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/apply-patch"));
    of_request(&template.method, applies, path)
}

fn of_request(method: &Method, applies: bool, path: &str) -> Option<RequestKey> {
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let parts: Vec<&str> = path.split('/').filter(|part| !part.is_empty()).collect();
    let (group, rest) = match parts.as_slice() {
        ["api", _, rest @ ..] => ("", rest),
        ["apis", group, _, rest @ ..] => (*group, rest),
        _ => return None,
    };
    // `status` and `finalize` are subresources of a namespace, not resources in it.
    let rest = match rest {
        ["namespaces", _, inner, ..] if !matches!(*inner, "status" | "finalize") => {
            rest.get(2..).unwrap_or_default()
        }
        _ => rest,
    };
    let (resource, name, subresource) = match rest {
        [resource] => (*resource, "", ""),
        [resource, name] => (*resource, *name, ""),
        [resource, name, subresource, ..] => (*resource, *name, *subresource),
        [] => return None,
    };
    if PASSED_ON.contains(&subresource) {
        return None;
    }
    let watches = form_value(query, "watch").is_some_and(|value| !matches!(value, "0" | "false"));
    let verb = match *method {
        Method::GET | Method::HEAD if watches => "WATCH",
        Method::GET | Method::HEAD if name.is_empty() => "LIST",
        Method::GET | Method::HEAD => "GET",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::PATCH if applies => "APPLY",
        Method::PATCH => "PATCH",
        // The server also counts `deletecollection` as DELETE.
        Method::DELETE => "DELETE",
        _ => return None,
    };
    Some(RequestKey {
        verb: verb.to_owned(),
        group: group.to_owned(),
        resource: resource.to_owned(),
        subresource: subresource.to_owned(),
    })
}

fn form_value<'a>(query: &'a str, key: &str) -> Option<&'a str> {
    query.split('&').find_map(|pair| {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        (name == key).then_some(value)
    })
}

#[cfg(test)]
mod tests;
