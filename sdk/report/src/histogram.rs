//! Latency histograms.

use std::fmt;

use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{Error, MapAccess, Visitor},
};

/// A latency distribution. If `count` is 0, all other fields are 0 or empty.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
// Reports from before the first release omit the other fields if `count` is 0. The schema describes the current output.
#[serde(default)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(!default))]
pub struct Histogram {
    /// Number of recorded values.
    pub count: u64,
    /// Minimum value, in nanoseconds.
    pub min_ns: u64,
    /// Maximum value, in nanoseconds.
    pub max_ns: u64,
    /// Arithmetic mean, in nanoseconds.
    pub mean_ns: f64,
    /// Standard deviation, in nanoseconds.
    pub stddev_ns: f64,
    /// Percentiles in nanoseconds, in ascending order: `p0`, `p50`, `p75`, `p90`, `p95`, `p99`, `p99.9`, `p99.99` and
    /// `p100`. Each is the smallest recorded value that is greater than or equal to that percentage of all values,
    /// within the histogram's precision.
    pub percentiles_ns: Quantiles,
    /// The complete histogram in HdrHistogram's V2 encoding, deflate-compressed and base64-encoded. Such histograms can
    /// be merged without loss. Omitted if `count` is 0, or if another histogram in the report has the same values.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[cfg_attr(
        feature = "schema",
        schemars(extend("contentEncoding" = "base64"))
    )]
    pub hdr_v2_deflate_base64: String,
}

impl Histogram {
    /// Returns the value at quantile `q` in nanoseconds, or `None` if the report lacks that quantile.
    ///
    /// Reports contain the quantiles 0, 0.5, 0.75, 0.9, 0.95, 0.99, 0.999, 0.9999 and 1.
    #[must_use]
    pub fn quantile_ns(&self, q: f64) -> Option<u64> {
        let mut matching = self
            .percentiles_ns
            .0
            .iter()
            .filter(|quantile| (quantile.q - q).abs() < 1e-9);
        matching.next().map(|quantile| quantile.value_ns)
    }
}

/// Quantiles in ascending order. They serialise as a JSON object in which, for example, 0.999 has the key `p99.9`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Quantiles(pub Vec<Quantile>);

/// A quantile and its value.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Quantile {
    /// The quantile, from 0 to 1.
    pub q: f64,
    /// The smallest recorded value that is greater than or equal to the fraction `q` of all values, in nanoseconds.
    pub value_ns: u64,
}

impl Quantiles {
    /// Creates quantiles from `(q, value_ns)` pairs, which must be in ascending order.
    #[must_use]
    pub fn new(pairs: &[(f64, u64)]) -> Self {
        let pairs = pairs.iter();
        Self(
            pairs
                .map(|&(q, value_ns)| Quantile { q, value_ns })
                .collect(),
        )
    }
}

impl Quantile {
    /// Returns the percentile name, such as `p99.9`. Four decimals exceed the precision of any histogram, and rounding
    /// avoids names such as `p99.99000000000001`.
    fn name(self) -> String {
        let text = format!("{:.4}", self.q * 100.0);
        format!("p{}", text.trim_end_matches('0').trim_end_matches('.'))
    }
}

impl Serialize for Quantiles {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(
            self.0
                .iter()
                .map(|quantile| (quantile.name(), quantile.value_ns)),
        )
    }
}

impl<'de> Deserialize<'de> for Quantiles {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct QuantilesVisitor;
        impl<'de> Visitor<'de> for QuantilesVisitor {
            type Value = Quantiles;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("percentiles by name, such as `p99.9`")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Quantiles, A::Error> {
                let mut quantiles = Vec::new();
                while let Some((name, value_ns)) = map.next_entry::<String, u64>()? {
                    // Dividing 99.9 by 100 does not give exactly 0.999, but parsing 99.9e-2 does.
                    let q = name.strip_prefix('p');
                    let q = q
                        .and_then(|percent| format!("{percent}e-2").parse().ok())
                        .ok_or_else(|| {
                            A::Error::custom(format!(
                                "invalid percentile `{name}`; expected a name such as `p99.9`"
                            ))
                        })?;
                    quantiles.push(Quantile { q, value_ns });
                }
                Ok(Quantiles(quantiles))
            }
        }
        deserializer.deserialize_map(QuantilesVisitor)
    }
}

#[cfg(feature = "schema")]
impl schemars::JsonSchema for Quantiles {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "Quantiles".into()
    }

    fn json_schema(_: &mut schemars::SchemaGenerator) -> schemars::Schema {
        schemars::json_schema!({
            "type": "object",
            "propertyNames": { "pattern": "^p[0-9]+([.][0-9]+)?$" },
            "additionalProperties": { "type": "integer", "format": "uint64", "minimum": 0 },
        })
    }
}
