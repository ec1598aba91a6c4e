//! Lists, page by page.

use bytes::Bytes;
use serde_json::Value;

use super::{ApiFailure, Cluster, Code, Prepared, Resource, Scope, json::text_of, transport};

/// Objects in one page.
const PAGE: u32 = 500;
/// Most times that a list begins again.
const RESTARTS: u32 = 3;

/// One list. The caller sends its requests, with retries and limits of its own.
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

    /// Objects with `metadata` alone: the rest does not cross the wire.
    pub(crate) fn of_metadata(resource: &Resource, scope: &Scope) -> Result<Self, ApiFailure> {
        let first = Prepared::list(resource, scope, PAGE)?.metadata_only();
        Ok(Self::new(first))
    }

    /// Asks for the next page; `None` after the last.
    pub(crate) fn request(&self) -> Option<&Prepared> {
        self.next.as_ref()
    }

    /// Objects in the answer to [`Self::request`]. `None` if the list took so long that the server has forgotten its
    /// revision: it then begins again, and has the same objects once more.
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

/// The most that a list may bring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListBounds {
    pub objects: usize,
    /// Of JSON.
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
    /// All pages, each object with its `apiVersion` and `kind`. Fails with `too-large` beyond the bounds.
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
                    "there are more than {} {resource} or {} bytes of them; narrow it by namespace or selector, or track them",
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
        // Lists leave these fields out of the items of built-in kinds.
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

    /// The `metadata` of all objects in the scope.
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

    /// Namespace and name of the first objects, `most` at most.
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
