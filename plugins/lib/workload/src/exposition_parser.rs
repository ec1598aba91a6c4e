//! Parses the Prometheus text exposition format and serialises samples in the JSON format of Go's `model.Samples`.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};
use serde_json::json;

/// Lines grouped by metric name. Each line is parsed only when it is serialised, because an API server exposes 100,000
/// or more.
pub type Metrics<'a> = BTreeMap<&'a str, Vec<Line<'a>>>;

pub struct Line<'a> {
    name: &'a str,
    rest: &'a str,
}

pub struct Sample<'a> {
    /// Labels, with the name as `__name__`.
    pub metric: BTreeMap<&'a str, String>,
    pub value: f64,
}

pub fn group_by_name(text: &str) -> Metrics<'_> {
    let mut metrics = Metrics::new();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        if let Some(end) = line.find(['{', ' ']) {
            let (name, rest) = line.split_at(end);
            metrics.entry(name).or_default().push(Line { name, rest });
        }
    }
    metrics
}

impl<'a> Line<'a> {
    /// Parses the line. Returns `None` if it is malformed.
    pub fn sample(&self) -> Option<Sample<'a>> {
        let mut metric = BTreeMap::from([("__name__", self.name.to_owned())]);
        let mut rest = self.rest;
        while let Some(labels) = rest.strip_prefix(['{', ',']) {
            rest = labels;
            if rest.starts_with('}') {
                break;
            }
            let (key, quoted) = rest.split_once("=\"")?;
            let (mut chars, mut value) = (quoted.chars(), String::new());
            loop {
                value.push(match chars.next()? {
                    '"' => break,
                    '\\' => chars.next().map(|c| if c == 'n' { '\n' } else { c })?,
                    c => c,
                });
            }
            metric.insert(key, value);
            rest = chars.as_str();
        }
        let value = rest.trim_start_matches('}').split_whitespace().next()?;
        let value = value.parse().ok()?;
        Some(Sample { metric, value })
    }
}

impl Serialize for Line<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let sample_json = self.sample().map(|Sample { metric, value }| {
            let value = match value {
                f64::INFINITY => "+Inf".to_owned(),
                f64::NEG_INFINITY => "-Inf".to_owned(),
                value => value.to_string(),
            };
            json!({"metric": metric, "value": [0, value]})
        });
        sample_json.serialize(serializer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn serialises_samples_like_go_model_samples() {
        let text = "# TYPE a gauge\na{b=\"x\\\"},\\n\",c=\"\"} 1.5e+09\n\nup +Inf 7\nup{cut=\"\n";
        let expected = json!({
            "a": [{"metric": {"__name__": "a", "b": "x\"},\n", "c": ""}, "value": [0, "1500000000"]}],
            "up": [{"metric": {"__name__": "up"}, "value": [0, "+Inf"]}, null],
        });
        assert_eq!(json!(group_by_name(text)), expected);
    }
}
