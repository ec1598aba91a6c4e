//! Parsers and formatters that the host and the built-in plugins share. This crate is not part of the public SDK.

pub mod finding_subjects;
pub mod go_duration;
pub mod go_json;
pub mod gzip_base64;
pub mod json_pointer;
pub mod latency_component;
pub mod missing_samples;
pub mod quantity;
pub mod report_names;
pub mod rfc3339;
pub mod stages;
pub mod start_delay;
pub mod status_pattern;
