//! Durations in Go's syntax.

use std::borrow::Cow;

use kperf_formats::go_duration;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::{Deserializer, Error, Visitor};
use serde::{Deserialize, Serialize};

/// A duration in a workload file: Go syntax (`30m`, `1h30m`, `1.5s`) or a bare number of nanoseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct GoDuration {
    /// Negative values parse, but have no meaning for any workload key.
    pub ns: i64,
}

impl GoDuration {
    pub const fn from_secs(seconds: i64) -> Self {
        Self {
            ns: seconds.saturating_mul(1_000_000_000),
        }
    }
}

impl<'de> Deserialize<'de> for GoDuration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct DurationVisitor;

        impl Visitor<'_> for DurationVisitor {
            type Value = GoDuration;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("a duration such as \"30s\", or a number of nanoseconds")
            }

            fn visit_str<E: Error>(self, text: &str) -> Result<GoDuration, E> {
                let ns = go_duration::parse(text).map_err(E::custom)?;
                Ok(GoDuration { ns })
            }

            fn visit_i64<E: Error>(self, ns: i64) -> Result<GoDuration, E> {
                Ok(GoDuration { ns })
            }

            fn visit_u64<E: Error>(self, ns: u64) -> Result<GoDuration, E> {
                let ns = i64::try_from(ns)
                    .map_err(|_| E::custom("duration exceeds the limit of 292 years"))?;
                Ok(GoDuration { ns })
            }
        }

        deserializer.deserialize_any(DurationVisitor)
    }
}

impl JsonSchema for GoDuration {
    fn schema_name() -> Cow<'static, str> {
        "GoDuration".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "anyOf": [
                {"type": "string", "pattern": "^[+-]?([0-9.]+(ns|us|µs|μs|ms|s|m|h))+$|^[+-]?0$"},
                {"type": "integer"}
            ]
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_bare_integer_as_nanoseconds() {
        let parse = |json: &str| serde_json::from_str::<GoDuration>(json);
        assert_eq!(parse("30").unwrap().ns, 30);
        assert_eq!(parse("\"30s\"").unwrap(), GoDuration::from_secs(30));
        assert!(parse("1.5").is_err());
        assert!(
            parse("\"30\"")
                .unwrap_err()
                .to_string()
                .contains("missing unit")
        );
    }
}
