//! Builds API requests: method, path and body.

use std::str::FromStr;

use bytes::Bytes;
use http::{Method, Request, header};
use kperf_engine::non_api_response::ExpectedContent;
use kube::client::Body;
use serde_json::{Value, json};

use super::{
    delete_options::DeleteOptions,
    discovery::Resource,
    error::ApiFailure,
    resource_path::{ResourcePath, missing_namespace_error},
    retry::Idempotent,
    transport::JSON,
};

/// The field manager under which the server records the fields that the host sets.
pub const FIELD_MANAGER: &str = "kperf-host";

/// client-go's header. Some aggregated APIs declare no media type for their responses, and reject a header without `*/*`.
pub(crate) const ACCEPT_JSON: &str = "application/json, */*";

const ACCEPT_METADATA_LIST: &str =
    "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PatchType {
    /// JSON Patch (RFC 6902): a list of operations.
    Json,
    /// JSON Merge Patch (RFC 7386).
    Merge,
    /// Like a merge patch, but lists with a merge key are merged by that key. Built-in kinds only.
    Strategic,
}

impl PatchType {
    fn media_type(self) -> &'static str {
        match self {
            Self::Json => "application/json-patch+json",
            Self::Merge => "application/merge-patch+json",
            Self::Strategic => "application/strategic-merge-patch+json",
        }
    }
}

impl FromStr for PatchType {
    type Err = ApiFailure;

    fn from_str(text: &str) -> Result<Self, ApiFailure> {
        match text {
            "json" => Ok(Self::Json),
            "merge" => Ok(Self::Merge),
            "strategic" => Ok(Self::Strategic),
            _ => Err(ApiFailure::invalid(format!(
                "unknown patch type {text:?}: expected merge, json or strategic"
            ))),
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    /// Empty = all namespaces, or cluster-scoped objects.
    pub namespace: String,
    /// As kubectl's `--selector`; empty = all.
    pub label_selector: String,
    /// As kubectl's `--field-selector`; empty = all.
    pub field_selector: String,
}

impl Scope {
    /// An empty namespace means all namespaces.
    pub fn namespace(namespace: impl Into<String>) -> Self {
        Self {
            namespace: namespace.into(),
            ..Self::default()
        }
    }

    #[must_use]
    pub fn labels(mut self, selector: impl Into<String>) -> Self {
        self.label_selector = selector.into();
        self
    }

    #[must_use]
    pub fn fields(mut self, selector: impl Into<String>) -> Self {
        self.field_selector = selector.into();
        self
    }
}

/// A request that can be sent any number of times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreparedRequest {
    method: Method,
    path: String,
    query: String,
    accept: &'static str,
    /// False if the caller does not parse the response.
    expects_json: bool,
    content_type: &'static str,
    body: Bytes,
    series: String,
}

impl PreparedRequest {
    fn new(method: Method, target: ResourcePath) -> Self {
        Self {
            series: format!("{method} {}", target.series),
            method,
            path: target.path,
            query: String::new(),
            accept: ACCEPT_JSON,
            expects_json: true,
            content_type: "",
            body: Bytes::new(),
        }
    }

    /// Builds a write request with the host's field manager.
    fn write(
        method: Method,
        target: ResourcePath,
        media_type: &'static str,
        body: impl Into<Bytes>,
    ) -> Self {
        Self::new(method, target)
            .with_query("fieldManager", FIELD_MANAGER)
            .with_body(media_type, body)
    }

    fn with_body(mut self, content_type: &'static str, body: impl Into<Bytes>) -> Self {
        self.content_type = content_type;
        self.body = body.into();
        self
    }

    fn with_query(mut self, key: &str, value: &str) -> Self {
        if !value.is_empty() {
            let mut query = form_urlencoded::Serializer::new(std::mem::take(&mut self.query));
            query.append_pair(key, value);
            self.query = query.finish();
        }
        self
    }

    /// Replaces the field manager of a write that has no other parameters.
    pub(crate) fn with_field_manager(mut self, manager: &str) -> Self {
        self.query.clear();
        self.with_query("fieldManager", manager)
    }

    /// Returns the series name used in reports, such as `POST /api/v1/namespaces/:namespace/pods`.
    pub fn series(&self) -> &str {
        &self.series
    }

    pub(crate) fn body(&self) -> &[u8] {
        &self.body
    }

    /// Path and query.
    pub(crate) fn uri(&self) -> String {
        if self.query.is_empty() {
            self.path.clone()
        } else {
            format!("{}?{}", self.path, self.query)
        }
    }

    pub(super) fn method_and_path(&self) -> String {
        format!("{} {}", self.method, self.path)
    }

    pub(super) fn idempotent(&self) -> Idempotent {
        let may_apply_twice =
            self.method == Method::POST || self.content_type == PatchType::Json.media_type();
        Idempotent::from_bool(!may_apply_twice || self.query.contains("dryRun=All"))
    }

    pub(super) fn expected_content(&self) -> ExpectedContent {
        match ExpectedContent::from_request(&self.method, &self.path) {
            // Discovery and `/version` name no resource, but their responses are parsed as JSON.
            ExpectedContent::Any if self.method == Method::GET && self.expects_json => {
                ExpectedContent::Object
            }
            expected => expected,
        }
    }

    pub(super) fn to_http(&self) -> Result<Request<Body>, http::Error> {
        let mut request = Request::builder()
            .method(self.method.clone())
            .uri(self.uri())
            .header(header::ACCEPT, self.accept);
        if !self.content_type.is_empty() {
            request = request.header(header::CONTENT_TYPE, self.content_type);
        }
        if self.method == Method::GET && self.path.ends_with("/metrics") {
            request = request.header(header::ACCEPT_ENCODING, "gzip");
        }
        request.body(Body::from(self.body.to_vec()))
    }

    /// Builds a GET request for a non-resource path, such as `/version`.
    pub(super) fn for_path(raw_path: &str) -> Self {
        Self::new(Method::GET, ResourcePath::literal(raw_path.to_owned()))
    }

    /// Builds a harmless copy of a request whose body is JSON or a merge patch. A write becomes a dry run, and a watch
    /// ends after a second.
    pub fn probe(method: Method, uri: &str, body: Vec<u8>) -> Self {
        let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
        let mut request = Self::new(method.clone(), ResourcePath::literal(path.to_owned()));
        for (key, value) in form_urlencoded::parse(query.as_bytes()) {
            if key != "timeoutSeconds" {
                request = request.with_query(&key, &value);
            }
        }
        match method {
            Method::GET => request.with_query("timeoutSeconds", "1"),
            Method::PATCH => request
                .with_body(PatchType::Merge.media_type(), body)
                .dry_run(),
            // The server would ignore the query of a deletion that has a body.
            Method::DELETE => request.dry_run(),
            _ => request.with_body(JSON, body).dry_run(),
        }
    }

    pub(super) fn with_accept(mut self, accept: &'static str) -> Self {
        self.accept = accept;
        self
    }

    pub(super) fn with_any_content(mut self) -> Self {
        self.expects_json = false;
        self
    }

    /// Returns the request as a server-side dry run, whose response is the object that would be stored.
    pub fn dry_run(&self) -> Self {
        self.clone().with_query("dryRun", "All")
    }

    /// Makes the server reject an unknown field instead of dropping it.
    pub(crate) fn with_strict_fields(self) -> Self {
        self.with_query("fieldValidation", "Strict")
    }

    /// Adds a resource version precondition, so that the server rejects the write if the object has changed. Returns
    /// `None` if the body has no `metadata`.
    pub(crate) fn with_resource_version(&self, version: &str) -> Option<Self> {
        let mut body: Value = serde_json::from_slice(&self.body).ok()?;
        if let Value::Array(operations) = &mut body {
            // The last operation of a JSON Patch wins, so the patch itself cannot set a different version.
            let path = "/metadata/resourceVersion";
            operations.push(json!({"op": "add", "path": path, "value": version}));
        } else {
            let metadata = body.get_mut("metadata")?.as_object_mut()?;
            metadata.insert("resourceVersion".to_owned(), version.into());
        }
        Some(Self {
            body: body.to_string().into(),
            ..self.clone()
        })
    }

    pub fn get(resource: &Resource, namespace: &str, name: &str) -> Result<Self, ApiFailure> {
        let target = ResourcePath::object(resource, namespace, name, "")?;
        Ok(Self::new(Method::GET, target))
    }

    /// Builds the request for the first page of a list.
    pub(crate) fn list(resource: &Resource, scope: &Scope, limit: u32) -> Result<Self, ApiFailure> {
        Ok(Self::new(
            Method::GET,
            ResourcePath::collection(resource, &scope.namespace)?,
        )
        .with_query("labelSelector", &scope.label_selector)
        .with_query("fieldSelector", &scope.field_selector)
        .with_query("limit", &limit.to_string()))
    }

    /// Returns the request for the page that starts at a `continue` token.
    pub(crate) fn with_continue_token(&self, token: &str) -> Self {
        self.clone().with_query("continue", token)
    }

    pub(crate) fn metadata_only(self) -> Self {
        self.with_accept(ACCEPT_METADATA_LIST)
    }

    pub fn create(
        resource: &Resource,
        namespace: &str,
        body: impl Into<Bytes>,
    ) -> Result<Self, ApiFailure> {
        let target = ResourcePath::collection(resource, namespace)?;
        if resource.namespaced && namespace.is_empty() {
            return Err(missing_namespace_error(resource));
        }
        Ok(Self::write(Method::POST, target, JSON, body))
    }

    /// Creates a subresource, for example `eviction`.
    pub fn create_subresource(
        resource: &Resource,
        namespace: &str,
        name: &str,
        subresource: &str,
        body: impl Into<Bytes>,
    ) -> Result<Self, ApiFailure> {
        let target = ResourcePath::object(resource, namespace, name, subresource)?;
        Ok(Self::write(Method::POST, target, JSON, body))
    }

    /// Builds a forced server-side apply.
    pub fn apply(
        resource: &Resource,
        namespace: &str,
        name: &str,
        body: impl Into<Bytes>,
    ) -> Result<Self, ApiFailure> {
        let target = ResourcePath::object(resource, namespace, name, "")?;
        let media_type = "application/apply-patch+yaml";
        Ok(Self::write(Method::PATCH, target, media_type, body).with_query("force", "true"))
    }

    /// `subresource` is empty for the object itself.
    pub fn update(
        resource: &Resource,
        namespace: &str,
        name: &str,
        subresource: &str,
        body: impl Into<Bytes>,
    ) -> Result<Self, ApiFailure> {
        let target = ResourcePath::object(resource, namespace, name, subresource)?;
        Ok(Self::write(Method::PUT, target, JSON, body))
    }

    /// `subresource` is empty for the object itself.
    pub fn patch(
        resource: &Resource,
        namespace: &str,
        name: &str,
        subresource: &str,
        patch_type: PatchType,
        body: impl Into<Bytes>,
    ) -> Result<Self, ApiFailure> {
        let target = ResourcePath::object(resource, namespace, name, subresource)?;
        let media_type = patch_type.media_type();
        Ok(Self::write(Method::PATCH, target, media_type, body))
    }

    pub fn delete(
        resource: &Resource,
        namespace: &str,
        name: &str,
        options: &DeleteOptions,
    ) -> Result<Self, ApiFailure> {
        let target = ResourcePath::object(resource, namespace, name, "")?;
        Ok(Self::new(Method::DELETE, target).with_body(JSON, options.to_bytes()))
    }

    /// Deletes the objects that match a label selector, which must not be empty. Namespaced kinds require a namespace.
    pub fn delete_collection(
        resource: &Resource,
        scope: &Scope,
        options: &DeleteOptions,
    ) -> Result<Self, ApiFailure> {
        if scope.label_selector.trim().is_empty() {
            return Err(ApiFailure::invalid(format!(
                "cannot delete {resource} with an empty label selector: it would match all objects"
            )));
        }
        if resource.namespaced && scope.namespace.is_empty() {
            return Err(missing_namespace_error(resource));
        }
        let target = ResourcePath::collection(resource, &scope.namespace)?;
        Ok(Self::new(Method::DELETE, target)
            .with_query("labelSelector", &scope.label_selector)
            .with_query("fieldSelector", &scope.field_selector)
            .with_body(JSON, options.to_bytes())
            .metadata_only())
    }
}

#[cfg(test)]
mod tests;
