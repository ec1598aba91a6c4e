//! Continue tokens for lists. They contain the revision of the list and its last item, but clients must not rely on
//! that.

use base64::Engine as _;
use serde::{Deserialize, Serialize};

use crate::status_errors::Status;

const ENGINE: base64::engine::GeneralPurpose = base64::engine::general_purpose::URL_SAFE_NO_PAD;

/// Position at which a list continues.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ContinueToken {
    /// Revision of the list. `None` if it has expired, and the list continues with the current state.
    #[serde(rename = "rv")]
    pub(crate) revision: Option<u64>,
    #[serde(rename = "ns")]
    pub(crate) namespace: String,
    #[serde(rename = "start")]
    pub(crate) name: String,
}

impl ContinueToken {
    pub(crate) fn encode(&self) -> String {
        ENGINE.encode(serde_json::to_vec(self).unwrap_or_default())
    }

    pub(crate) fn decode(text: &str) -> Result<Self, Status> {
        let invalid =
            |reason: String| Status::bad_request(format!("continue key is not valid: {reason}"));
        let bytes = ENGINE.decode(text).map_err(|e| invalid(e.to_string()))?;
        serde_json::from_slice(&bytes).map_err(|e| invalid(e.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_and_rejects_malformed_tokens() {
        let token = ContinueToken {
            revision: Some(7),
            namespace: "ns".to_owned(),
            name: "é".to_owned(),
        };
        assert_eq!(ContinueToken::decode(&token.encode()), Ok(token));
        for text in ["x", "", "bm9uc2Vuc2U", "!!"] {
            assert_eq!(ContinueToken::decode(text).unwrap_err().code, 400, "{text}");
        }
    }
}
