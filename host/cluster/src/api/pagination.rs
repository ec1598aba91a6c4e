//! Paginated list requests.

use bytes::Bytes;
use serde_json::Value;

use super::{
    ApiFailure, Cluster, Code, PreparedRequest, Resource, Scope, json_accessors::string_or_empty,
    transport,
};

/// Number of objects per page.
const PAGE_SIZE: u32 = 500;
/// How often a list may restart after its continue token has expired.
const MAX_RESTARTS: u32 = 3;

/// The state of one paginated list. The caller sends the requests and applies its own retries and limits.
#[derive(Debug)]
pub(crate) struct Pager {
    first: PreparedRequest,
    next: Option<PreparedRequest>,
    restarts: u32,
    /// The version of the list, once a page has arrived.
    resource_version: String,
}

impl Pager {
    fn new(first: PreparedRequest) -> Self {
        Self {
            next: Some(first.clone()),
            first,
            restarts: 0,
            resource_version: String::new(),
        }
    }

    pub(crate) fn for_objects(resource: &Resource, scope: &Scope) -> Result<Self, ApiFailure> {
        PreparedRequest::list(resource, scope, PAGE_SIZE).map(Self::new)
    }

    /// Lists only `metadata`; the server does not send the rest of each object.
    pub(crate) fn for_metadata(resource: &Resource, scope: &Scope) -> Result<Self, ApiFailure> {
        let first = PreparedRequest::list(resource, scope, PAGE_SIZE)?.metadata_only();
        Ok(Self::new(first))
    }

    /// Returns the request for the next page, or `None` after the last page.
    pub(crate) fn next_request(&self) -> Option<&PreparedRequest> {
        self.next.as_ref()
    }

    /// Returns the objects in the response to [`Self::next_request`]. Returns `None` if the list's resource version has
    /// expired (410 Gone). The list then restarts and returns the same objects again.
    pub(crate) fn read_page(
        &mut self,
        response: Result<Bytes, ApiFailure>,
    ) -> Result<Option<Vec<Value>>, ApiFailure> {
        let body = match response {
            Err(failure) if failure.status == 410 && self.restarts < MAX_RESTARTS => {
                self.restarts += 1;
                self.next = Some(self.first.clone());
                return Ok(None);
            }
            response => response?,
        };
        let mut list = transport::parse_json(self.first.series(), &body)?;
        self.resource_version = string_or_empty(&list["metadata"]["resourceVersion"]);
        let token = list["metadata"]["continue"].as_str().unwrap_or_default();
        self.next = (!token.is_empty()).then(|| self.first.with_continue_token(token));
        Ok(Some(take_items(&mut list)))
    }
}

fn take_items(list: &mut Value) -> Vec<Value> {
    match list.get_mut("items").map(Value::take) {
        Some(Value::Array(items)) => items,
        _ => Vec::new(),
    }
}

/// Limits on the size of a list result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListLimits {
    pub max_objects: usize,
    /// Measured as JSON.
    pub max_bytes: usize,
}

impl Default for ListLimits {
    fn default() -> Self {
        Self {
            max_objects: 10_000,
            max_bytes: 16 << 20,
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
        limits: ListLimits,
    ) -> Result<Vec<Value>, ApiFailure> {
        let too_large = |limit: String| {
            ApiFailure::new(
                Code::TooLarge,
                format!(
                    "the list of {resource} exceeds the limit of {limit}; narrow it with a namespace or selector, or use a tracker"
                ),
            )
        };
        let mut pager = Pager::for_objects(resource, scope)?;
        let (mut objects, mut bytes_left) = (Vec::new(), limits.max_bytes);
        while let Some(request) = pager.next_request() {
            let response = match self.transport.send(request, bytes_left).await {
                Err(failure) if failure.code == Code::TooLarge => {
                    return Err(too_large(kperf_text::bytes(limits.max_bytes as u64)));
                }
                response => response.map(|(_, body)| body),
            };
            bytes_left = bytes_left.saturating_sub(response.as_ref().map_or(0, Bytes::len));
            let Some(page) = pager.read_page(response)? else {
                (objects, bytes_left) = (Vec::new(), limits.max_bytes);
                continue;
            };
            objects.extend(page);
            if objects.len() > limits.max_objects {
                return Err(too_large(kperf_text::count(limits.max_objects, "object")));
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
    pub async fn list_metadata(
        &self,
        resource: &Resource,
        scope: &Scope,
    ) -> Result<Vec<Value>, ApiFailure> {
        let (metadata, _) = self.list_metadata_and_version(resource, scope).await?;
        Ok(metadata)
    }

    /// Also returns the resource version from which a watch continues the list.
    pub(crate) async fn list_metadata_and_version(
        &self,
        resource: &Resource,
        scope: &Scope,
    ) -> Result<(Vec<Value>, String), ApiFailure> {
        let mut pager = Pager::for_metadata(resource, scope)?;
        let mut metadata = Vec::new();
        while let Some(request) = pager.next_request() {
            let response = self.send(request).await;
            match pager.read_page(response)? {
                Some(page) => {
                    metadata.extend(page.into_iter().map(|mut item| item["metadata"].take()))
                }
                None => metadata.clear(),
            }
        }
        Ok((metadata, pager.resource_version))
    }

    /// Returns the namespace and name of up to `limit` objects.
    pub async fn list_names(
        &self,
        resource: &Resource,
        scope: &Scope,
        limit: u32,
    ) -> Result<Vec<(String, String)>, ApiFailure> {
        let request = PreparedRequest::list(resource, scope, limit)?.metadata_only();
        let mut list = self.transport.json(&request).await?;
        let names = take_items(&mut list).into_iter().map(|item| {
            let metadata = &item["metadata"];
            (
                string_or_empty(&metadata["namespace"]),
                string_or_empty(&metadata["name"]),
            )
        });
        Ok(names.collect())
    }
}
