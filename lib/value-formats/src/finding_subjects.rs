//! The subjects of findings, and the documents that carry them.
//!
//! The subject of a `not-measured` finding is the name of its JUnit test case. The subject of an error starts with the
//! name of the step or measurement that failed.

use std::collections::BTreeMap;

/// Name of the report document that repeats the field `subject` of the findings.
pub const DOCUMENT: &str = "finding-subjects";

/// Name of the document by which a benchmark for `kperf:benchmark` 0.1.7 or earlier sets the subject of its next finding.
pub const NEXT_SUBJECT: &str = "finding-subject";

/// The subject of a finding that can only explain a threshold without a value. Outputs for humans omit it otherwise,
/// unless it is an error.
pub const DETAIL: &str = "kperf-host.io/detail";

/// Content of [`DOCUMENT`]: a JSON object that maps the message of a finding to its subject.
pub type Subjects = BTreeMap<String, String>;
