//! Requests whose responses are not objects: GET of a raw path, and exec in a container. They are not retried.

use bytes::Bytes;

use super::Session;
use crate::{
    access::grant::{Request, Verb},
    api::{ApiFailure, Command},
};

const MAX_RESPONSE_BYTES: usize = 8 << 20;
/// The `/metrics` response of a large cluster exceeds [`MAX_RESPONSE_BYTES`].
const MAX_METRICS_BYTES: usize = 64 << 20;

#[derive(Clone, Debug)]
pub enum RawRequest {
    /// Path and query.
    Get(String),
    Exec(Command),
}

impl Session {
    pub fn authorize_raw(&self, request: &RawRequest) -> Result<(), ApiFailure> {
        match request {
            RawRequest::Get(path) => self.gate.authorize_path(path),
            RawRequest::Exec(command) => self.authorize(&Request {
                verb: Verb::Create,
                group: "",
                resource: "pods",
                subresource: "exec",
                namespace: Some(&command.namespace),
                name: Some(&command.pod),
            }),
        }
    }

    pub async fn send_raw(&self, request: &RawRequest) -> Result<Bytes, ApiFailure> {
        self.authorize_raw(request)?;
        match request {
            RawRequest::Get(path) if path == "/metrics" => {
                self.cluster.get_path(path, MAX_METRICS_BYTES).await
            }
            RawRequest::Get(path) => self.cluster.get_path(path, MAX_RESPONSE_BYTES).await,
            RawRequest::Exec(command) => {
                let pods = self.resource("v1", "Pod").await?;
                self.cluster.exec(&pods, command, MAX_RESPONSE_BYTES).await
            }
        }
    }
}
