//! Options for deleting objects.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::error::ApiFailure;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteOptions {
    /// Overrides the object's own grace period.
    pub grace_period_seconds: Option<u32>,
    pub propagation: Propagation,
    /// Deletes only the object with this UID.
    pub uid: Option<String>,
}

impl DeleteOptions {
    /// Parses `gracePeriodSeconds` and `propagationPolicy` from the API's `DeleteOptions`. An empty string gives the
    /// defaults. Other keys are rejected because they would have no effect.
    pub fn parse(text: &str) -> Result<Self, ApiFailure> {
        #[derive(Default, Deserialize)]
        #[serde(rename_all = "camelCase", default, deny_unknown_fields)]
        struct RawDeleteOptions {
            #[serde(rename = "apiVersion")]
            _api_version: String,
            #[serde(rename = "kind")]
            _kind: String,
            grace_period_seconds: Option<u32>,
            propagation_policy: Propagation,
        }
        if text.is_empty() {
            return Ok(Self::default());
        }
        let raw: RawDeleteOptions = serde_json::from_str(text)
            .map_err(|error| ApiFailure::invalid(format!("invalid delete options: {error}")))?;
        Ok(Self {
            grace_period_seconds: raw.grace_period_seconds,
            propagation: raw.propagation_policy,
            uid: None,
        })
    }

    pub(super) fn to_bytes(&self) -> Bytes {
        let mut options = json!({
            "kind": "DeleteOptions", "apiVersion": "v1", "propagationPolicy": self.propagation,
        });
        if let Some(seconds) = self.grace_period_seconds {
            options["gracePeriodSeconds"] = json!(seconds);
        }
        if let Some(uid) = &self.uid {
            options["preconditions"] = json!({"uid": uid});
        }
        options.to_string().into()
    }
}

/// The order in which an object and its dependents are deleted. `Orphan` is not supported, because the dependents would
/// never be deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Propagation {
    /// Deletes the object immediately and its dependents afterwards.
    #[default]
    Background,
    /// Deletes the object after its dependents.
    Foreground,
}
