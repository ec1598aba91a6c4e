//! The warnings about the entries of a set-up.

use std::collections::BTreeMap;

use serde_json::Value;

use super::Setup;
use crate::input::request_config::{UNUSED_PAYLOAD, uses_payload};

impl Setup {
    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = self.unused_payload_warnings();
        warnings.extend(self.owner_warning());
        warnings
    }

    fn unused_payload_warnings(&self) -> Vec<String> {
        let is_in_variables = uses_payload(&Value::from(self.variables.clone()).to_string());
        let mut is_used_by_entry = BTreeMap::<&str, bool>::new();
        for (entry, manifest) in self
            .manifests()
            .filter(|(entry, _)| entry.payload_bytes > 0)
        {
            *is_used_by_entry.entry(&entry.path).or_default() |=
                !entry.is_literal && (is_in_variables || uses_payload(&manifest.to_string()));
        }
        is_used_by_entry
            .into_iter()
            .filter(|(_, is_used)| !is_used)
            .map(|(path, _)| format!("{path}: {UNUSED_PAYLOAD}"))
            .collect()
    }

    fn owner_warning(&self) -> Option<String> {
        let mut owned = self.templates().filter(|template| {
            template.first().value["metadata"]["ownerReferences"][0].is_object()
        });
        let first = owned.next()?;
        Some(format!(
            "{}: the garbage collector deletes an object whose owners do not exist; \
             remove `metadata.ownerReferences` from exported objects (found in {})",
            first.location(),
            kperf_text::count(owned.count() + 1, "manifest")
        ))
    }
}
