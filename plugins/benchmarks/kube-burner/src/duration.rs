//! Durations in kube-burner configuration files.

use kperf_formats::go_duration;
use serde::{Deserialize, Deserializer, de::Error};
use serde_json::Value;

/// A duration in Go syntax, such as `1h30m`. kube-burner rejects numbers without a unit; here, 0 is accepted.
#[derive(Clone, Copy, Debug, Default)]
pub struct Duration {
    pub ns: i64,
}

impl Duration {
    pub(crate) const fn from_minutes(minutes: i64) -> Self {
        Self {
            ns: minutes * 60_000_000_000,
        }
    }
}

impl<'de> Deserialize<'de> for Duration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let ns = match Value::deserialize(deserializer)? {
            Value::String(text) => go_duration::parse(&text).map_err(D::Error::custom)?,
            value if value == 0 => 0,
            value => {
                let message =
                    format!("duration {value} has no unit; expected a value such as \"30s\"");
                return Err(D::Error::custom(message));
            }
        };
        Ok(Self { ns })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_nonzero_duration_without_unit() {
        let parse = |json: &str| serde_json::from_str::<Duration>(json).map(|duration| duration.ns);
        assert_eq!(parse("\"1m\"").unwrap(), 60_000_000_000);
        assert_eq!(parse("0").unwrap(), 0);
        let error = parse("3600").unwrap_err().to_string();
        assert!(error.contains("3600 has no unit"), "{error}");
    }
}
