//! Failures that the host returns to a plugin when a host call fails.

pub use crate::bindings_v0_1::kperf::core::vocabulary::Failure;

#[must_use]
pub fn failure(code: &str, message: impl Into<String>) -> Failure {
    Failure {
        code: code.to_owned(),
        message: message.into(),
        hints: Vec::new(),
    }
}
