//! The warnings about the entries of a set-up.

use std::collections::BTreeMap;

use kperf_input::{
    request_config::{payload_warning, uses_payload},
    warning::Warning,
};
use serde_json::Value;

use super::{Setup, programs::count_redirects};

impl Setup {
    pub fn warnings(&self) -> Vec<Warning> {
        let mut warnings = self.payload_warnings();
        warnings.extend(self.owner_warning().map(Warning::General));
        warnings.extend(self.namespace_warning().map(Warning::General));
        warnings.extend(self.webhook_warning().map(Warning::General));
        warnings
    }

    /// The program may register its webhooks itself.
    fn webhook_warning(&self) -> Option<String> {
        let program = self.programs().find(|program| program.webhooks.is_some())?;
        let mut manifests = self.manifests();
        manifests.all(|(_, manifest)| count_redirects(manifest) == 0).then(|| format!(
            "{}: `webhooks` redirects nothing, because no manifest of the set-up has a webhook with a `service`; add the webhook configurations to `setup`",
            program.location
        ))
    }

    fn payload_warnings(&self) -> Vec<Warning> {
        let values = Value::from(self.variables.clone()).to_string();
        // In a value, a letter may follow the name directly.
        let is_in_variables = uses_payload(&values) || values.contains("$payload");
        // The length of the payload of each entry, and whether a manifest uses it.
        let mut entries = BTreeMap::<&str, (Option<u64>, bool)>::new();
        for (entry, manifest) in self.manifests() {
            let may_use_variable = is_in_variables && entry.payload_bytes.is_some();
            let (_, is_used) = entries
                .entry(&entry.path)
                .or_insert((entry.payload_bytes, false));
            *is_used |=
                !entry.is_literal && (may_use_variable || uses_payload(&manifest.to_string()));
        }
        let warning = |(path, (bytes, is_used))| {
            let warning = payload_warning(bytes, is_used)?;
            Some(warning.with_message(format!("{path}: {warning}")))
        };
        entries.into_iter().filter_map(warning).collect()
    }

    fn namespace_warning(&self) -> Option<String> {
        let template = self
            .templates()
            .find(|template| self.is_existing_namespace(template))?;
        let metadata = &template.first().value["metadata"];
        let keys: Vec<&str> = ["labels", "annotations"]
            .iter()
            .filter_map(|field| metadata[field].as_object())
            .flat_map(|entries| entries.keys().map(String::as_str))
            .collect();
        (!keys.is_empty()).then(|| format!(
            "{}: the run does not change the namespace of --namespace; make sure that it already has these labels or annotations: {}",
            template.location(),
            keys.join(", ")
        ))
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
