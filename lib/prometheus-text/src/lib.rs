//! Parses scrapes in the Prometheus text format, and removes their duplicate series.
//!
//! A run parses megabytes of metrics while it sends load, so this crate is optimised even if its callers are not. It takes
//! callbacks as trait objects, because a generic function would be compiled with its caller's settings.

mod duplicate_series;
mod parser;

pub use duplicate_series::Deduplicator;
pub use parser::{MetricType, MetricsParseError, Parser, Sample, parse_labels};
