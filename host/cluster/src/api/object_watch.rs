//! Watches without reconnects or timestamps.

use http_body_util::BodyExt as _;
use kube::client::Body;
use serde_json::Value;

use super::Cluster;

const ACCEPT_METADATA: &str = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1";

impl Cluster {
    /// Passes the current object and each later version to `on_change`, until the server ends the watch. `collection` is
    /// the URL path of the object's list.
    pub async fn watch_object(
        &self,
        collection: &str,
        name: &str,
        on_change: &(dyn Fn(&Value) + Sync),
    ) -> Result<(), kube::Error> {
        let uri = format!(
            "{collection}?watch=true&resourceVersion=0&fieldSelector=metadata.name%3D{name}"
        );
        self.watch(&uri, &|event| on_change(&event["object"])).await
    }

    /// Like [`Self::watch`], with only the metadata of each object.
    pub(crate) async fn watch_metadata(
        &self,
        uri: &str,
        on_event: &(dyn Fn(&Value) + Sync),
    ) -> Result<(), kube::Error> {
        let request = http::Request::get(uri).header(http::header::ACCEPT, ACCEPT_METADATA);
        self.read_events(request, on_event).await
    }

    pub(crate) async fn watch(
        &self,
        uri: &str,
        on_event: &(dyn Fn(&Value) + Sync),
    ) -> Result<(), kube::Error> {
        self.read_events(http::Request::get(uri), on_event).await
    }

    async fn read_events(
        &self,
        request: http::request::Builder,
        on_event: &(dyn Fn(&Value) + Sync),
    ) -> Result<(), kube::Error> {
        let request = request
            .body(Body::empty())
            .map_err(kube::Error::HttpError)?;
        let response = self.client().send(request).await?;
        if !response.status().is_success() {
            return Err(kube::Error::Service(response.status().to_string().into()));
        }
        let (mut body, mut buffer) = (response.into_body(), Vec::new());
        while let Some(frame) = body.frame().await {
            buffer.extend_from_slice(&frame?.into_data().unwrap_or_default());
            while let Some(end) = buffer.iter().position(|byte| *byte == b'\n') {
                let event: Value = serde_json::from_slice(buffer.drain(..=end).as_slice())
                    .map_err(kube::Error::SerdeError)?;
                on_event(&event);
            }
        }
        Ok(())
    }
}
