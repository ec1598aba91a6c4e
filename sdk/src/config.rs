//! Parses a plugin's configuration, and derives its JSON Schema.
//!
//! The host validates the configuration against the schema and passes it to the plugin as JSON. If the JSON cannot be
//! deserialised into the plugin's type, the result is a [`Failure`] with the code `invalid-config`, whose hint `key` is
//! the path of the invalid value.

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::Failure;

/// The configuration of a plugin that takes none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct NoConfig {}

/// Returns the JSON Schema (draft 2020-12) of `C`. If `default` is given, it becomes the default at the schema's root.
///
/// `#[serde(deny_unknown_fields)]` becomes `additionalProperties: false`, doc comments become descriptions, and
/// attributes such as `#[schemars(range(min = 1))]` become validation keywords.
pub fn schema<C: JsonSchema>(default: Option<Value>) -> Value {
    let mut schema = SchemaSettings::draft2020_12()
        .with(|settings| settings.inline_subschemas = true)
        .into_generator()
        .into_root_schema_for::<C>();
    if let Some(default) = default {
        schema.insert("default".to_owned(), default);
    }
    schema.to_value()
}

/// Parses a configuration from JSON. An empty string is treated as `{}`.
///
/// # Errors
///
/// Fails with the code `invalid-config` if `json` is not a valid `C`.
pub fn parse<C: DeserializeOwned>(json: &str) -> Result<C, Failure> {
    let json = if json.trim().is_empty() { "{}" } else { json };
    let mut deserializer = serde_json::Deserializer::from_str(json);
    let config = serde_path_to_error::deserialize(&mut deserializer).map_err(|error| {
        let key = error.path().to_string();
        // The path `.` is the root object. In that case the message already names the key.
        if key == "." {
            return Failure::invalid_config("", error.inner().to_string());
        }
        let message = format!("{key}: {}", error.inner());
        Failure::invalid_config(key, message)
    })?;
    deserializer
        .end()
        .map_err(|error| Failure::invalid_config("", error.to_string()))?;
    Ok(config)
}

#[cfg(test)]
mod tests;
