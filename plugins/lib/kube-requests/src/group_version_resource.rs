//! Group, version and resource of a request, and the path of their collection.

use kperf_sdk::Failure;

use crate::join_path;

/// A validated group, version and plural resource name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resource {
    group: String,
    version: String,
    resource: String,
}

impl Resource {
    /// Validates the fields with kperf's rules.
    ///
    /// The group `core` is not special: it results in `/apis/core/…`, as in kperf.
    pub fn new(group: &str, version: &str, resource: &str) -> Result<Self, Failure> {
        let required = |key: &str, value: &str| {
            if value.is_empty() {
                let message = format!("kube metadata: {key} is required");
                return Err(Failure::invalid_config(key, message));
            }
            Ok(value.to_owned())
        };
        Ok(Self {
            group: group.to_owned(),
            version: required("version", version)?,
            resource: required("resource", resource)?,
        })
    }

    /// Returns the path of the collection, within `namespace` unless that is empty. The path is not yet
    /// percent-encoded.
    pub fn path(&self, namespace: &str) -> String {
        let root = if self.group.is_empty() {
            "api".to_owned()
        } else {
            format!("apis/{}", self.group)
        };
        if namespace.is_empty() {
            return join_path(&[&root, &self.version, &self.resource]);
        }
        let scope = ["namespaces", namespace];
        join_path(&[&root, &self.version, scope[0], scope[1], &self.resource])
    }
}

#[cfg(test)]
mod tests;
