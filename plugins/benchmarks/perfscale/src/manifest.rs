//! The objects and namespaces that a workload creates, with the labels of perfscale-load-generator.

use go_template::MissingValue;
use serde_json::{Value, json};
use workload::manifest::Kind;

/// Label set on every namespace and object of a run. Its value is the run ID.
pub const WORKLOAD_LABEL: &str = "kubevirt-load-generator-workload";

/// Label that identifies the objects of one entry and iteration within the run.
pub(crate) const ENTRY_LABEL: &str = "kubevirt-density/entry";

#[derive(Clone, Debug, PartialEq)]
pub struct Manifest {
    pub iteration: u64,
    pub replica: u64,
    /// Namespace in which the object is created.
    pub namespace: String,
    pub object: Value,
    /// Undefined variables that the template uses.
    pub missing: Vec<MissingValue>,
    /// The rendered template.
    pub(crate) text: String,
}

impl Manifest {
    /// `metadata.name`; `None` if the server generates the name.
    pub fn name(&self) -> Option<&str> {
        self.object
            .pointer("/metadata/name")
            .and_then(Value::as_str)
    }

    pub fn kind(&self) -> Kind {
        Kind::from_manifest(&self.object)
    }
}

pub(crate) fn namespace(name: &str, run_id: &str) -> Value {
    json!({
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": name, "labels": {WORKLOAD_LABEL: run_id}}
    })
}

/// Returns a valid label value of at most 63 characters; invalid characters become `-`. The workload and object indexes
/// make the value unique even if the workload name is not.
pub(crate) fn entry_name(
    workload: &str,
    workload_index: usize,
    index: usize,
    iteration: u64,
) -> String {
    let name: String = workload
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' })
        .take(24)
        .collect();
    format!(
        "{}-w{workload_index}-o{index}-i{iteration}",
        name.trim_matches('-')
    )
    .trim_start_matches('-')
    .to_owned()
}

#[cfg(test)]
mod tests;
