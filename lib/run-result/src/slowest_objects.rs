//! The objects with the highest latencies. Their names and times lead to the controller's logs.

use kperf_report::Report;
use serde::{Deserialize, Serialize};

use crate::Step;

/// The name of the report's document, which is a JSON array of [`SlowObject`]. The slowest objects of a part come first.
pub const DOCUMENT_NAME: &str = "kperf-host.io/slowest-objects";
/// The number of objects in the default views.
pub const SHOWN: usize = 3;

/// An object with the highest of its latencies.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SlowObject {
    pub namespace: String,
    pub name: String,
    pub class: Option<String>,
    /// The step of a search.
    pub part: Option<String>,
    /// The name of the latency.
    pub distribution: String,
    /// When the latency started, in RFC 3339 and UTC.
    pub start: String,
    pub seconds: f64,
    /// The object did not finish, so `seconds` is a lower bound.
    pub is_unfinished: bool,
}

impl SlowObject {
    /// Returns the slowest object first. In a search, the objects are those of the highest passing step, or else of the lowest
    /// failing step.
    pub fn from_report(report: &Report) -> Vec<Self> {
        let step = Step::bounds(report).first().copied();
        let documents = report.documents.iter();
        documents
            .filter(|document| document.name == DOCUMENT_NAME)
            .filter_map(|document| serde_json::from_str::<Vec<Self>>(&document.text).ok())
            .flatten()
            .filter(|object| object.part.as_deref() == step)
            .collect()
    }

    /// Returns the name, followed by the class if the object has one.
    pub fn title(&self) -> String {
        match &self.class {
            Some(class) => format!("{} ({class})", self.name),
            None => self.name.clone(),
        }
    }

    /// Returns the start as `HH:MM:SS UTC`.
    pub fn start_time(&self) -> String {
        format!("{} UTC", self.start.get(11..19).unwrap_or_default())
    }

    pub fn format_latency(&self, format_value: impl Fn(f64, &str) -> String) -> String {
        let bound = if self.is_unfinished { "≥ " } else { "" };
        format!("{bound}{}", format_value(self.seconds, "seconds"))
    }
}
