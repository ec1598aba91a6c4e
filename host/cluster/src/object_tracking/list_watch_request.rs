//! Builds list and watch requests.

use http::{Request, header};
use kube::client::Body;

use super::{error::TrackError, options::TrackOptions, spec::TrackSpec};
use crate::api::{ACCEPT_JSON, root};

/// The URL path of the tracked objects, and the selectors that filter them.
#[derive(Clone, Debug)]
pub(crate) struct Collection {
    pub(crate) path: String,
    selectors: Vec<(&'static str, String)>,
}

impl Collection {
    pub(crate) fn new(spec: &TrackSpec) -> Result<Self, TrackError> {
        let invalid = |reason: String| TrackError::InvalidSpec {
            name: spec.name.clone(),
            reason,
        };
        let resource = &spec.resource;
        // Validate each component, so that it cannot redirect the request to another path.
        for (component, text, required) in [
            ("group", &resource.group, false),
            ("version", &resource.version, true),
            ("resource", &resource.plural, true),
            (
                "namespace",
                spec.namespace.as_ref().unwrap_or(&String::new()),
                spec.namespace.is_some(),
            ),
        ] {
            let has_valid_chars = text
                .chars()
                .all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '.');
            if !has_valid_chars || (required && text.is_empty()) || text.starts_with('.') {
                return Err(invalid(format!(
                    "invalid {component} {text:?}: use lower-case letters, digits, '-' and '.'"
                )));
            }
        }
        let mut path = root(&resource.group, &resource.version);
        if let Some(namespace) = &spec.namespace {
            if !spec.namespaced {
                return Err(invalid(format!(
                    "{} are cluster-scoped, but namespace {namespace:?} was specified",
                    resource.plural
                )));
            }
            path.push_str("/namespaces/");
            path.push_str(namespace);
        }
        path.push('/');
        path.push_str(&resource.plural);
        let mut selectors = Vec::new();
        for (key, selector) in [
            ("labelSelector", &spec.label_selector),
            ("fieldSelector", &spec.field_selector),
        ] {
            if !selector.is_empty() {
                selectors.push((key, selector.clone()));
            }
        }
        Ok(Self { path, selectors })
    }

    /// Builds the request for one page of a consistent list.
    pub(crate) fn list(
        &self,
        options: &TrackOptions,
        continue_token: &str,
    ) -> Result<Request<Body>, http::Error> {
        let limit = options.page_size.max(1).to_string();
        let mut query = vec![("limit", &*limit)];
        if !continue_token.is_empty() {
            query.push(("continue", continue_token));
        }
        self.get(&query)
    }

    /// Builds a request that lists one object, only to read the list's resource version. It has no selectors, so that
    /// the server does not need to search.
    pub(crate) fn current_version(&self) -> Result<Request<Body>, http::Error> {
        get(format!("{}?limit=1", self.path))
    }

    /// Builds a request that watches all changes after a resource version.
    pub(crate) fn watch(
        &self,
        resource_version: &str,
        seconds: u64,
    ) -> Result<Request<Body>, http::Error> {
        self.get(&[
            ("watch", "true"),
            ("allowWatchBookmarks", "true"),
            ("resourceVersion", resource_version),
            ("timeoutSeconds", &seconds.to_string()),
        ])
    }

    fn get(&self, query: &[(&str, &str)]) -> Result<Request<Body>, http::Error> {
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(query)
            .extend_pairs(&self.selectors)
            .finish();
        get(format!("{}?{query}", self.path))
    }
}

fn get(uri: String) -> Result<Request<Body>, http::Error> {
    Request::get(uri)
        .header(header::ACCEPT, ACCEPT_JSON)
        // With compression, events could only be timestamped once a whole block has arrived.
        .header(header::ACCEPT_ENCODING, "identity")
        .body(Body::empty())
}

#[cfg(test)]
mod tests;
