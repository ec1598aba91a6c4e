//! Decides whether the name in `--set` or `--vary` means a variable or a key.

use serde_json::{Map, Value};

use super::Format;
use crate::{field_types, overrides::Override};

/// These keys describe the file, and are not settings of the test.
const FILE_METADATA: [&str; 2] = ["version", "description"];

impl Format<'_> {
    /// Moves an override below `variables`, unless it names a key. Fails if it could mean either.
    pub(super) fn qualify(&self, item: &Override, file: &Value) -> Result<Override, String> {
        let name = item.key();
        let is_key = self.keys.contains(&name);
        let means_key = match file["variables"].as_object() {
            Some(variables) if name != "variables" && variables.contains_key(name) => {
                is_key && self.collision_means_key(item, file, variables)?
            }
            _ => is_key || file.get(name).is_some(),
        };
        Ok(if means_key {
            item.clone()
        } else {
            item.clone().below("variables")
        })
    }

    /// Resolves a name that is both a key and a variable.
    fn collision_means_key(
        &self,
        item: &Override,
        file: &Value,
        variables: &Map<String, Value>,
    ) -> Result<bool, String> {
        let name = item.key();
        let is_collection = |value: &Value| value.is_array() || value.is_object();
        let is_nested = item.path.len() > 1;
        if is_nested && !is_collection(&variables[name]) {
            return Ok(true);
        }
        let key_uses_variable =
            kperf_variables::used_in(&file[name].to_string(), variables).contains(name);
        let value = item.value(file, self.schema);
        let is_single_value = !is_nested && !is_collection(&value) && !value.is_null();
        let fits_key = !is_single_value || field_types::accepts_scalar(self.schema, file, name);
        let is_profile_metadata = FILE_METADATA.contains(&name) && self.schema.is_null();
        if key_uses_variable || !fits_key || is_profile_metadata {
            return Ok(false);
        }
        Err(format!(
            "{}: `{name}` is both a variable and a key; write `variables.{name}` to set the variable, \
             or rename the variable to set the key",
            item.origin
        ))
    }
}
