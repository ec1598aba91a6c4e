//! The API server, spoken to as JSON: discovery, and one method for each verb.
//!
//! Nothing here asks for grants or retries: [`crate::session`] does. [`Code`] has a table of what can go wrong.

pub(crate) mod client;
mod clock;
mod deletion;
mod discovery;
mod exec;
mod failure;
pub mod json;
mod manifest;
mod pages;
pub mod parcel;
mod place;
mod request;
pub(crate) mod restricted;
pub(crate) mod retry;
pub(crate) mod transport;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use kperf_load::{Stop, plan::Target};
use serde_json::Value;

pub use deletion::{DeleteOptions, Propagation};
pub use discovery::Resource;
pub(crate) use discovery::root;
pub use exec::Command;
pub use failure::{ApiFailure, Code};
pub use manifest::Manifest;
pub use pages::ListBounds;
pub(crate) use pages::Pages;
pub use place::is_namespace;
pub(crate) use place::{is_label_value, is_word};
pub use request::{FIELD_MANAGER, PatchType, Prepared, Scope};
pub use retry::{RetryLimits, may_pass};

use discovery::Discovery;
use retry::Repeatable;
use transport::{MAX_BODY_BYTES, Transport};

/// Clones share connections and what discovery said.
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
    /// `target` is that of a [`crate::ResolvedTarget`]. Does not connect yet. Needs a tokio runtime.
    pub fn new(target: &Target) -> Result<Self, ApiFailure> {
        Ok(Self {
            transport: Transport::new(target)?,
            discovery: Arc::default(),
        })
    }

    /// Longest wait for an answer; 60 s unless set.
    #[must_use]
    pub fn with_deadline(mut self, deadline: Duration) -> Self {
        self.transport.deadline = deadline;
        self
    }

    /// kube's own client on the same connections, for watches.
    pub fn client(&self) -> &kube::Client {
        &self.transport.client
    }

    /// The resource of a kind: `kind("apps/v1", "Deployment")`. Known kinds are kept, others are asked for each time.
    pub async fn kind(&self, api_version: &str, kind: &str) -> Result<Arc<Resource>, ApiFailure> {
        self.discovery
            .kind(&self.transport, api_version, kind)
            .await
    }

    /// Every resource the server serves, in the version it prefers.
    pub async fn resources(&self) -> Result<Vec<Resource>, ApiFailure> {
        discovery::everything(&self.transport).await
    }

    /// Reads a path as it is, in whatever format the server has.
    pub(crate) async fn get_path(
        &self,
        path: &str,
        most_bytes: usize,
    ) -> Result<Bytes, ApiFailure> {
        let request = Prepared::path(path).accepting("application/json, */*");
        Ok(self.transport.send(&request, most_bytes).await?.1)
    }

    /// Sends once, without retries, and returns the body of the answer.
    pub async fn send(&self, prepared: &Prepared) -> Result<Bytes, ApiFailure> {
        let (_, body) = self.transport.send(prepared, MAX_BODY_BYTES).await?;
        Ok(body)
    }

    /// `namespace` is empty for kinds without one, here and below.
    pub async fn get(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
    ) -> Result<Value, ApiFailure> {
        let request = Prepared::get(resource, namespace, name)?;
        self.transport.json(&request).await
    }

    pub async fn create(
        &self,
        resource: &Resource,
        namespace: &str,
        object: &Value,
    ) -> Result<Value, ApiFailure> {
        let request = Prepared::create(resource, namespace, object.to_string())?;
        self.transport.json(&request).await
    }

    /// Server-side apply, by force, as [`FIELD_MANAGER`].
    pub async fn apply(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        object: &Value,
    ) -> Result<Value, ApiFailure> {
        let request = Prepared::apply(resource, namespace, name, object.to_string())?;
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
        let request = Prepared::update(resource, namespace, name, subresource, object.to_string())?;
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
        let request = Prepared::patch(resource, namespace, name, subresource, patch_type, patch)?;
        self.transport.json(&request).await
    }

    pub async fn delete(
        &self,
        resource: &Resource,
        namespace: &str,
        name: &str,
        options: &DeleteOptions,
    ) -> Result<(), ApiFailure> {
        self.send(&Prepared::delete(resource, namespace, name, options)?)
            .await
            .map(drop)
    }

    /// Deletes what a label selector matches, which must not be empty. Namespaced kinds need the namespace.
    pub async fn delete_collection(
        &self,
        resource: &Resource,
        scope: &Scope,
        options: &DeleteOptions,
    ) -> Result<(), ApiFailure> {
        self.send(&Prepared::delete_collection(resource, scope, options)?)
            .await
            .map(drop)
    }
    /// Major and minor version of Kubernetes, such as `(1, 29)`; `None` if the server does not tell them.
    pub async fn version(&self) -> Result<Option<(u32, u32)>, ApiFailure> {
        let version = self.transport.json(&Prepared::path("/version")).await?;
        // Some clouds write `29+`.
        let number = |key: &str| version[key].as_str()?.trim_end_matches('+').parse().ok();
        Ok(number("major").zip(number("minor")))
    }
}

/// Retries a call where that helps, for half a minute or so, or until `stop`. The call must be one that may be
/// repeated.
pub async fn patiently<T, F>(stop: &Stop, call: impl FnMut() -> F) -> Result<T, ApiFailure>
where
    F: Future<Output = Result<T, ApiFailure>>,
{
    retry::with_retries(&RetryLimits::patient(), Repeatable::Yes, stop, |_| {}, call)
        .await
        .result
}

/// Tries a call once, for an answer that is only of use now. `None` if there is none in time, or if another try may do
/// better.
pub async fn once<T>(
    within: Duration,
    call: impl Future<Output = Result<T, ApiFailure>>,
) -> Result<Option<T>, ApiFailure> {
    match tokio::time::timeout(within, call).await {
        Ok(Ok(answer)) => Ok(Some(answer)),
        Ok(Err(failure)) if retry::may_pass(&failure) => Ok(None),
        Ok(Err(failure)) => Err(failure),
        Err(_) => Ok(None),
    }
}
