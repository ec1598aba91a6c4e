//! The four kinds of patches: JSON patch, merge patch, strategic merge patch and server-side apply.
//!
//! Each function takes the current object and a patch, and returns the changed object. None of them accesses the store.

pub(crate) mod server_side_apply;
pub(crate) mod strategic;

use serde_json::Value;

use crate::{
    go_types::{GoDisplay, TypeMismatch},
    status_errors::Status,
};

/// Patches that describe changes. Server-side apply ([`server_side_apply`]) describes the desired state instead.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Patch {
    /// RFC 6902.
    Json,
    /// RFC 7386.
    Merge,
    Strategic,
}

impl Patch {
    pub(crate) fn from_media_type(media_type: &str) -> Option<Self> {
        match media_type {
            "application/json-patch+json" => Some(Self::Json),
            "application/merge-patch+json" => Some(Self::Merge),
            "application/strategic-merge-patch+json" => Some(Self::Strategic),
            _ => None,
        }
    }

    pub(crate) fn apply(
        self,
        object: &Value,
        patch: &[u8],
        check: impl Fn(&Value) -> Result<(), Box<TypeMismatch>>,
    ) -> Result<Value, Status> {
        let decode_error = |reason: &dyn std::fmt::Display| {
            Status::bad_request(format!("error decoding patch: {reason}"))
        };
        let mut object = object.clone();
        let strategic_patch = if self == Self::Json {
            let patch: json_patch::Patch =
                serde_json::from_slice(patch).map_err(|e| decode_error(&e))?;
            json_patch::patch(&mut object, &patch).map_err(|_| Status::rejected_patch())?;
            None
        } else {
            let patch: Value = serde_json::from_slice(patch).map_err(|e| decode_error(&e))?;
            let Value::Object(changes) = &patch else {
                return Err(decode_error(&"json: cannot unmarshal into a map"));
            };
            if self == Self::Strategic {
                strategic::apply(&mut object, changes.clone())?;
                Some(patch)
            } else {
                json_patch::merge(&mut object, &patch);
                None
            }
        };
        match (check(&object), strategic_patch) {
            (Ok(()), _) => Ok(object),
            (Err(mismatch), Some(patch)) => {
                let patch_text = GoDisplay(&patch).to_string();
                Err(Status::invalid_patch(
                    patch_text,
                    &mismatch.conversion_message(),
                ))
            }
            (Err(mismatch), None) => Err(Status::invalid_patch(
                object.to_string(),
                &mismatch.decode_message(),
            )),
        }
    }
}

#[cfg(test)]
mod tests;
