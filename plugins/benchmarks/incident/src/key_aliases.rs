//! Resolves the keys that have a deprecated alias.

use kperf_sdk::benchmark::prelude::*;

/// The spelling of each key in the file. The host locates an error by its key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WrittenKeys {
    pub(crate) loads: &'static str,
    pub(crate) disruptions: &'static str,
}

/// Selects the key or its alias, whichever has a value. `prefix` is the path of both, for the error.
pub(crate) fn select<T>(
    prefix: &str,
    (key, value): (&'static str, Option<T>),
    (alias, alias_value): (&'static str, Option<T>),
) -> Result<(&'static str, Option<T>), Failure> {
    match (value, alias_value) {
        (value, None) => Ok((key, value)),
        (None, value) => Ok((alias, value)),
        (Some(_), Some(_)) => Err(Failure::invalid_config(
            format!("{prefix}{alias}"),
            format!("`{alias}` is an alias of `{key}`; remove one of them"),
        )),
    }
}
