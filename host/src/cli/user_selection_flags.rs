//! The flags that select the users of an audit log. They add to keys of the plugin's configuration.

use clap::Args;
use serde_json::{Map, Value};

use crate::input::units::parse_factor;

#[derive(Clone, Debug, Args)]
pub struct UserSelectionArgs {
    /// Select only this user's requests from an audit log.
    ///
    /// `*` matches any text, as in 'system:node:*'. An impersonated request belongs to the impersonated user.
    /// Repeatable.
    #[arg(long = "only-user", value_name = "USER", help_heading = "Input")]
    pub only_users: Vec<String>,
    /// Skip this user's requests in an audit log.
    ///
    /// `*` matches any text. Takes precedence over --only-user. Repeatable.
    #[arg(long = "exclude-user", value_name = "USER", help_heading = "Input")]
    pub exclude_users: Vec<String>,
}

impl UserSelectionArgs {
    /// Returns the configuration keys that the flags set.
    pub(super) fn to_config(&self) -> Map<String, Value> {
        [
            ("only_users", &self.only_users),
            ("exclude_users", &self.exclude_users),
        ]
        .into_iter()
        .filter(|(_, users)| !users.is_empty())
        .map(|(key, users)| (key.to_owned(), users.clone().into()))
        .collect()
    }
}

/// Adds the lists and maps of the flags to those of a configuration.
pub(super) fn merge_config(mut config: Value, flags: Map<String, Value>) -> Value {
    if let Some(fields) = config.as_object_mut() {
        for (key, value) in flags {
            match (fields.entry(key).or_insert(Value::Null), value) {
                (Value::Array(configured), Value::Array(users)) => configured.extend(users),
                (Value::Object(configured), Value::Object(factors)) => configured.extend(factors),
                (configured, value) if configured.is_null() => *configured = value,
                // Validation reports the configured value, which has the wrong type.
                _ => {}
            }
        }
    }
    config
}

/// Parses `USER=FACTOR`. The name of a user may contain `=`.
pub(super) fn parse_user_factor(text: &str) -> Result<(String, f64), String> {
    let (user, factor) = text
        .rsplit_once('=')
        .ok_or("expected USER=FACTOR, such as alice=3")?;
    match parse_factor(factor)? {
        factor if factor.is_finite() => Ok((user.to_owned(), factor)),
        _ => Err("expected a finite factor".to_owned()),
    }
}
