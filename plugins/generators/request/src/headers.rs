//! Compiles the headers of a request.

use std::collections::BTreeMap;

use kperf_sdk::generator::prelude::*;

use crate::{
    config::{conceal, invalid},
    encoding::Encoding,
    pattern::Pattern,
    scope::Scope,
};

pub(crate) const IMPERSONATE_USER: &str = "impersonate-user";
/// Headers that the host sets. It also rejects them, but cannot report their line in the profile.
const RESERVED: [&str; 14] = [
    "authorization",
    "connection",
    "content-length",
    "expect",
    "host",
    "http2-settings",
    "keep-alive",
    "proxy-authenticate",
    "proxy-authorization",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];
/// Headers that only a template can set.
const CONSTANT_ONLY: [&str; 5] = [
    "accept",
    "accept-encoding",
    "content-type",
    "impersonate-group",
    "user-agent",
];

/// Headers by their lowercase names.
#[derive(Default)]
pub(crate) struct Headers {
    pub(crate) constant: BTreeMap<String, String>,
    pub(crate) variable: Vec<(String, Pattern)>,
}

impl Headers {
    pub(crate) fn compile(
        config: &BTreeMap<String, Value>,
        scope: &Scope,
    ) -> Result<Self, Failure> {
        let mut headers = Self::default();
        let mut counts = BTreeMap::<String, usize>::new();
        for name in config.keys() {
            *counts.entry(name.to_ascii_lowercase()).or_default() += 1;
        }
        for (name, value) in config {
            let key = format!("headers.{name}");
            let error = |message: &str| invalid(&key, message);
            let name = name.to_ascii_lowercase();
            let is_constant_only = CONSTANT_ONLY.contains(&name.as_str());
            if !is_header_name(&name) {
                return Err(error("not a valid header name"));
            }
            if RESERVED.contains(&name.as_str())
                || name.starts_with("impersonate-") && !is_constant_only && name != IMPERSONATE_USER
            {
                return Err(error(
                    "this header is reserved for kperf-host; credentials come from the kubeconfig",
                ));
            }
            if counts.get(&name) != Some(&1) {
                return Err(error("duplicate header: names are case-insensitive"));
            }
            let pieces = scope.resolve(&scalar_text(&key, value)?, None);
            let pieces = pieces.map_err(|message| conceal(&error(&message)))?;
            let mut pattern = Pattern::default();
            pattern
                .push_pieces(&pieces, Encoding::HeaderValue, Encoding::HeaderValue)
                .map_err(|message| error(&message))?;
            pattern.fix_padding();
            if let Some(value) = pattern.as_constant() {
                headers
                    .constant
                    .insert(name, String::from_utf8_lossy(value).into_owned());
            } else if is_constant_only {
                return Err(error(
                    "this header must have the same value in every request",
                ));
            } else {
                headers.variable.push((name, pattern));
            }
        }
        Ok(headers)
    }
}

/// RFC 9110, section 5.6.2.
pub(crate) fn is_header_name(name: &str) -> bool {
    let is_token_byte =
        |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    !name.is_empty() && name.bytes().all(is_token_byte)
}

/// Formats the value of a header or query parameter.
pub(crate) fn scalar_text(key: &str, value: &Value) -> Result<String, Failure> {
    match value {
        Value::Null | Value::Array(_) | Value::Object(_) => {
            Err(invalid(key, "expected a string, a number or a boolean"))
        }
        scalar => Ok(kperf_variables::to_text(scalar.clone())),
    }
}
