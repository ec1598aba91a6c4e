//! Requests tokens of service accounts.

use std::time::Duration;

use serde_json::json;

use super::{
    ApiFailure, Cluster, PreparedRequest, json_accessors::string_or_empty, transport::parse_json,
};
use crate::target::known_credentials;

impl Cluster {
    /// Returns a new token, which is registered as a credential of the run.
    pub async fn create_token(
        &self,
        namespace: &str,
        name: &str,
        lifetime: Duration,
    ) -> Result<String, ApiFailure> {
        let resource = self.resolve_kind("v1", "ServiceAccount").await?;
        let body = json!({"spec": {"expirationSeconds": lifetime.as_secs()}}).to_string();
        let request =
            PreparedRequest::create_subresource(&resource, namespace, name, "token", body)?;
        let response = parse_json(request.series(), &self.send(&request).await?)?;
        let token = string_or_empty(&response["status"]["token"]);
        known_credentials::register(&format!("the token of {namespace}/{name}"), &token);
        Ok(token)
    }
}
