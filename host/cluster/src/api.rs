//! A JSON client for the API server, with discovery and one method per verb.
//!
//! This layer retries transient errors briefly. [`crate::session`] checks grants, and retries for longer. [`Code`] lists the
//! possible errors.

pub mod backoff;
pub mod chunked_payload;
pub(crate) mod client;
mod clock_skew;
pub(crate) mod default_retry;
mod delete_options;
mod discovery;
mod error;
mod exec;
mod format_object_count;
pub mod json_accessors;
pub(crate) mod label_selector;
mod manifest;
mod object_watch;
mod pagination;
mod port_forward;
mod request;
mod resource_path;
pub(crate) mod retry;
pub(crate) mod security_context;
pub(crate) mod server_warnings;
mod service_account_token;
pub(crate) mod streaming;
pub(crate) mod transport;
pub mod typed_objects;

use std::{sync::Arc, time::Duration};

pub use discovery::DiscoveredApis;
pub(crate) use discovery::api_group_of;

use bytes::Bytes;
use kperf_engine::{StopSignal, config::Target};
use serde_json::Value;

pub use default_retry::{retry_transient, transient_status};
pub use delete_options::{DeleteOptions, Propagation};
pub(crate) use discovery::root;
pub use discovery::{Resource, group_version, is_extension_group};
pub use error::{ApiFailure, Code, retry_after};
pub use exec::Command;
pub use format_object_count::count_objects;
pub use manifest::Manifest;
pub use pagination::ListLimits;
pub(crate) use pagination::Pager;
pub(crate) use request::ACCEPT_JSON;
pub use request::{FIELD_MANAGER, PatchType, PreparedRequest, Scope};
pub(crate) use resource_path::{core_object_path, is_resource_name};
pub use resource_path::{is_label_value, is_namespace_name};
pub use retry::{Idempotent, RetryPolicy, is_retryable};

use discovery::Discovery;
use transport::{MAX_BODY_BYTES, Transport};

/// A client for one API server. Clones share the connections and the discovery cache.
#[derive(Clone)]
pub struct Cluster {
    transport: Transport,
    discovery: Arc<Discovery>,
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Cluster").finish_non_exhaustive()
    }
}

impl Cluster {
    /// Creates a client for the target of a [`crate::ResolvedTarget`], without connecting. Requires a tokio runtime.
    pub fn new(target: &Target) -> Result<Self, ApiFailure> {
        Ok(Self {
            transport: Transport::new(target)?,
            discovery: Arc::default(),
        })
    }

    /// Sets the request timeout. The default is 60 s.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.transport.timeout = timeout;
        self
    }

    /// Returns a kube client that shares the same connections, for watches.
    pub fn client(&self) -> &kube::Client {
        &self.transport.client
    }

    /// Resolves a kind to its resource: `resolve_kind("apps/v1", "Deployment")`. Known kinds are cached; unknown kinds
    /// are queried on every call.
    pub async fn resolve_kind(
        &self,
        api_version: &str,
        kind_name: &str,
    ) -> Result<Arc<Resource>, ApiFailure> {
        self.discovery
            .resolve_kind(&self.transport, api_version, kind_name)
            .await
    }

    /// Returns all resources that the server serves, each in its preferred version.
    pub async fn resources(&self) -> Result<Vec<Resource>, ApiFailure> {
        Ok(self.discover().await?.resources)
    }

    /// Like [`Self::resources`], and also returns the aggregated APIs that are down.
    pub async fn discover(&self) -> Result<DiscoveredApis, ApiFailure> {
        discovery::discover_all(&self.transport).await
    }

    /// Sends a GET request for a raw path, without retries, and accepts any content type.
    pub async fn get_path(&self, path: &str, max_bytes: usize) -> Result<Bytes, ApiFailure> {
        let request = PreparedRequest::for_path(path).with_any_content();
        Ok(self.transport.send_once(&request, max_bytes).await?.1)
    }

    /// Gets a non-resource path, such as `/version`.
    pub async fn get_json(&self, path: &str) -> Result<Value, ApiFailure> {
        self.transport.json(&PreparedRequest::for_path(path)).await
    }

    /// Returns whether kube-controller-manager has ever run. It creates a service account in every namespace, so a slow or
    /// stopped controller manager has left one in `default`.
    pub async fn has_controller_manager(&self) -> Result<bool, ApiFailure> {
        let accounts = Resource {
            version: "v1".to_owned(),
            namespaced: true,
            ..Resource::unresolved("", "serviceaccounts")
        };
        let scope = Scope::namespace("default").labels(server_warnings::MATCH_ALL);
        Ok(!self.list_metadata(&accounts, &scope).await?.is_empty())
    }

    /// Sends the request and returns the response body.
    pub async fn send(&self, prepared: &PreparedRequest) -> Result<Bytes, ApiFailure> {
        let (_, body) = self.transport.send(prepared, MAX_BODY_BYTES).await?;
        Ok(body)
    }

    /// Like [`Self::send`], without retries.
    pub async fn send_once(&self, prepared: &PreparedRequest) -> Result<Bytes, ApiFailure> {
        default_retry::disabled(self.send(prepared)).await
    }

    /// Like [`Self::send`], with the headers of the response.
    pub(crate) async fn send_with_headers(
        &self,
        prepared: &PreparedRequest,
    ) -> Result<(http::HeaderMap, Bytes), ApiFailure> {
        self.transport.send(prepared, MAX_BODY_BYTES).await
    }

    /// In this and the following methods, `namespace` is empty for cluster-scoped kinds.
    pub async fn get(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
    ) -> Result<Value, ApiFailure> {
        let request = PreparedRequest::get(resource, namespace, name)?;
        self.transport.json(&request).await
    }

    pub async fn create(
        &self,
        resource: &Resource,
        namespace: &str,
        object: &Value,
    ) -> Result<Value, ApiFailure> {
        let request = PreparedRequest::create(resource, namespace, object.to_string())?;
        self.transport.json(&request).await
    }

    /// Performs a forced server-side apply as [`FIELD_MANAGER`].
    pub async fn apply(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        object: &Value,
    ) -> Result<Value, ApiFailure> {
        let request = PreparedRequest::apply(resource, namespace, name, object.to_string())?;
        self.transport.json(&request).await
    }

    /// `subresource` is empty for the object itself.
    pub async fn update(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        subresource: &str,
        object: &Value,
    ) -> Result<Value, ApiFailure> {
        let request =
            PreparedRequest::update(resource, namespace, name, subresource, object.to_string())?;
        self.transport.json(&request).await
    }

    /// `subresource` is empty for the object itself.
    pub async fn patch(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        subresource: &str,
        patch_type: PatchType,
        patch: impl Into<Bytes>,
    ) -> Result<Value, ApiFailure> {
        let request =
            PreparedRequest::patch(resource, namespace, name, subresource, patch_type, patch)?;
        self.transport.json(&request).await
    }

    pub async fn delete(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        options: &DeleteOptions,
    ) -> Result<(), ApiFailure> {
        self.send(&PreparedRequest::delete(
            resource, namespace, name, options,
        )?)
        .await
        .map(drop)
    }

    /// Deletes the objects that match a label selector, which must not be empty. Namespaced kinds require a namespace.
    pub async fn delete_collection(
        &self,
        resource: &Resource,
        scope: &Scope,
        options: &DeleteOptions,
    ) -> Result<(), ApiFailure> {
        self.send(&PreparedRequest::delete_collection(
            resource, scope, options,
        )?)
        .await
        .map(drop)
    }
    /// Returns the major and minor Kubernetes version, such as `(1, 29)`, or `None` if the server does not report them.
    pub async fn version(&self) -> Result<Option<(u32, u32)>, ApiFailure> {
        let version = self.get_json("/version").await?;
        // Some cloud providers report `29+`.
        let number = |key: &str| version[key].as_str()?.trim_end_matches('+').parse().ok();
        Ok(number("major").zip(number("minor")))
    }
}

/// Retries an idempotent call after retryable errors, for about half a minute or until `stop` is triggered.
pub async fn retry_idempotent<T, F>(
    stop: &StopSignal,
    call: impl FnMut() -> F,
) -> Result<T, ApiFailure>
where
    F: Future<Output = Result<T, ApiFailure>>,
{
    retry::with_retries(
        &RetryPolicy::for_host(),
        Idempotent::Yes,
        stop,
        |_| {},
        call,
    )
    .await
    .result
}

/// Makes a single attempt, for a result that is only useful immediately. Returns `None` after a timeout or a retryable
/// error.
pub async fn try_once<T>(
    timeout: Duration,
    call: impl Future<Output = Result<T, ApiFailure>>,
) -> Result<Option<T>, ApiFailure> {
    match tokio::time::timeout(timeout, default_retry::disabled(call)).await {
        Ok(Ok(value)) => Ok(Some(value)),
        Ok(Err(failure)) if retry::is_retryable(&failure) => Ok(None),
        Ok(Err(failure)) => Err(failure),
        Err(_) => Ok(None),
    }
}
