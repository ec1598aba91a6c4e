//! Paginated list requests.

use bytes::Bytes;
use serde_json::Value;

use super::{ApiFailure, Cluster, Code, Prepared, Resource, Scope, json::text_of, transport};

/// Number of objects per page.
const PAGE: u32 = 500;
/// How often a list may restart after its continue token has expired.
const RESTARTS: u32 = 3;

/// The state of one paginated list. The caller sends the requests and applies its own retries and limits.
#[derive(Debug)]
pub(crate) struct Pages {
    first: Prepared,
    next: Option<Prepared>,
    restarts: u32,
}

impl Pages {
    fn new(first: Prepared) -> Self {
        Self {
            next: Some(first.clone()),
            first,
            restarts: 0,
        }
    }

    pub(crate) fn of_objects(resource: &Resource, scope: &Scope) -> Result<Self, ApiFailure> {
        Prepared::list(resource, scope, PAGE).map(Self::new)
    }

    /// Lists only `metadata`; the server does not send the rest of each object.
    pub(crate) fn of_metadata(resource: &Resource, scope: &Scope) -> Result<Self, ApiFailure> {
        let first = Prepared::list(resource, scope, PAGE)?.metadata_only();
        Ok(Self::new(first))
    }

    /// Returns the request for the next page, or `None` after the last page.
    pub(crate) fn request(&self) -> Option<&Prepared> {
        self.next.as_ref()
    }

    /// Returns the objects in the response to [`Self::next_request`]. Returns `None` if the list's resource version has
    /// expired (410 Gone). The list then restarts and returns the same objects again.
    pub(crate) fn read(
        &mut self,
        answer: Result<Bytes, ApiFailure>,
    ) -> Result<Option<Vec<Value>>, ApiFailure> {
        let body = match answer {
            Err(failure) if failure.status == 410 && self.restarts < RESTARTS => {
                self.restarts += 1;
                self.next = Some(self.first.clone());
                return Ok(None);
            }
            answer => answer?,
        };
        let mut list = transport::parse(self.first.series(), &body)?;
        let token = list["metadata"]["continue"].as_str().unwrap_or_default();
        self.next = (!token.is_empty()).then(|| self.first.after(token));
        Ok(Some(items(&mut list)))
    }
}

fn items(list: &mut Value) -> Vec<Value> {
    match list.get_mut("items").map(Value::take) {
        Some(Value::Array(items)) => items,
        _ => Vec::new(),
    }
}

/// Limits on the size of a list result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListBounds {
    pub objects: usize,
    /// Measured as JSON.
    pub bytes: usize,
}

impl Default for ListBounds {
    fn default() -> Self {
        Self {
            objects: 10_000,
            bytes: 16 << 20,
        }
    }
}

impl Cluster {
    /// Lists the objects of all pages, each with its `apiVersion` and `kind`. Fails with `too-large` if a limit is
    /// exceeded.
    pub async fn list(
        &self,
        resource: &Resource,
        scope: &Scope,
        bounds: ListBounds,
    ) -> Result<Vec<Value>, ApiFailure> {
        let too_large = || {
            ApiFailure::own(
                Code::TooLarge,
                format!(
                    "the list exceeds the limit of {} {resource} or {} bytes; narrow it with a namespace or selector, or use a tracker",
                    bounds.objects, bounds.bytes
                ),
            )
        };
        let mut pages = Pages::of_objects(resource, scope)?;
        let (mut objects, mut bytes_left) = (Vec::new(), bounds.bytes);
        while let Some(request) = pages.request() {
            let answer = match self.transport.send(request, bytes_left).await {
                Err(failure) if failure.code == Code::TooLarge => return Err(too_large()),
                answer => answer.map(|(_, body)| body),
            };
            bytes_left = bytes_left.saturating_sub(answer.as_ref().map_or(0, Bytes::len));
            let Some(page) = pages.read(answer)? else {
                (objects, bytes_left) = (Vec::new(), bounds.bytes);
                continue;
            };
            objects.extend(page);
            if objects.len() > bounds.objects {
                return Err(too_large());
            }
        }
        // The server omits these fields from list items of built-in kinds.
        for object in &mut objects {
            if let Value::Object(fields) = object {
                fields
                    .entry("apiVersion")
                    .or_insert_with(|| resource.api_version().into());
                fields
                    .entry("kind")
                    .or_insert_with(|| resource.kind.clone().into());
            }
        }
        Ok(objects)
    }

    /// Lists the `metadata` of all objects in the scope.
    pub async fn metadata(
        &self,
        resource: &Resource,
        scope: &Scope,
    ) -> Result<Vec<Value>, ApiFailure> {
        let mut pages = Pages::of_metadata(resource, scope)?;
        let mut all = Vec::new();
        while let Some(request) = pages.request() {
            let answer = self.send(request).await;
            match pages.read(answer)? {
                Some(page) => all.extend(page.into_iter().map(|mut item| item["metadata"].take())),
                None => all.clear(),
            }
        }
        Ok(all)
    }

    /// Returns the namespace and name of up to `limit` objects.
    pub async fn first_names(
        &self,
        resource: &Resource,
        scope: &Scope,
        most: u32,
    ) -> Result<Vec<(String, String)>, ApiFailure> {
        let request = Prepared::list(resource, scope, most)?.metadata_only();
        let mut list = self.transport.json(&request).await?;
        let names = items(&mut list).into_iter().map(|item| {
            let metadata = &item["metadata"];
            (text_of(&metadata["namespace"]), text_of(&metadata["name"]))
        });
        Ok(names.collect())
    }
}
