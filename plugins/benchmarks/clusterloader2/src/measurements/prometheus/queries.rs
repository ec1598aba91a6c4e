//! `GenericPrometheusQuery`: user-defined queries that together form one metric.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use workload::label;

use super::{ask, value_of};
use crate::cl2::decode::Fields;
use crate::execute::{Execution, Trouble};
use crate::summaries::{DataItem, PerfData};

#[derive(Clone, Debug)]
pub struct Queries {
    metric: String,
    /// Format version of the summary.
    version: String,
    unit: String,
    /// Labels that distinguish the values of one query.
    dimensions: Vec<String>,
    queries: Vec<Query>,
}

#[derive(Clone, Debug)]
struct Query {
    name: String,
    /// A PromQL expression, in which `%v` is replaced by the duration of the measurement.
    expression: String,
    limit: Option<f64>,
    /// True if `threshold` is a minimum instead of a maximum.
    is_lower_bound: bool,
    /// True if an empty query result is a violation.
    needs_samples: bool,
}

impl Queries {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        fields.decode_as_config();
        let path = fields.path_of("queries");
        let mut queries = Vec::new();
        for (at, query) in fields.list("queries")?.iter().enumerate() {
            let mut query = Fields::of(query, format!("{path}[{at}]"))?;
            queries.push(Query {
                name: query.required_string("name")?,
                expression: query.required_string("query")?,
                limit: query.number("threshold")?,
                is_lower_bound: query.boolean("lowerBound")?.unwrap_or(false),
                needs_samples: query.boolean("requireSamples")?.unwrap_or(false),
            });
        }
        Ok(Self {
            metric: fields.required_string("metricName")?,
            version: fields.required_string("metricVersion")?,
            unit: fields.required_string("unit")?,
            dimensions: fields.strings("dimensions")?,
            queries,
        })
    }

    pub(super) fn ask(
        &self,
        window: &str,
        execution: &Execution<'_>,
    ) -> Result<Vec<String>, Trouble> {
        let mut items: BTreeMap<Vec<String>, DataItem> = BTreeMap::new();
        let mut violations = Vec::new();
        for query in &self.queries {
            let samples = ask(&query.expression.replace("%v", window))?;
            if samples.is_empty() {
                let message = format!(
                    "{} {}: the query returned no samples",
                    self.metric, query.name
                );
                if query.needs_samples {
                    violations.push(message);
                } else {
                    findings::info("no-values", &message);
                }
            }
            for sample in samples {
                violations.extend(query.violation(sample.value));
                let place: Vec<String> = self
                    .dimensions
                    .iter()
                    .map(|name| value_of(&sample, name))
                    .collect();
                self.report(query, &place, sample.value, execution);
                // JSON has no infinity and no NaN.
                if !sample.value.is_finite() {
                    continue;
                }
                let item = items.entry(place.clone()).or_insert_with(|| DataItem {
                    data: BTreeMap::new(),
                    unit: self.unit.clone(),
                    labels: self.dimensions.iter().cloned().zip(place).collect(),
                });
                if item.data.contains_key(&query.name) {
                    violations.push(format!(
                        "{}: the query returned multiple samples; add the labels that distinguish them to `dimensions`",
                        query.name
                    ));
                } else {
                    item.data.insert(query.name.clone(), sample.value);
                }
            }
        }
        violations.dedup();
        execution.document(
            &format!("GenericPrometheusQuery {}", self.metric),
            &PerfData {
                version: self.version.clone(),
                data_items: items.into_values().collect(),
            },
        );
        Ok(violations)
    }

    fn report(&self, query: &Query, place: &[String], value: f64, execution: &Execution<'_>) {
        let mut labels = vec![
            label("measurement", &self.metric),
            label("test", &execution.shared.test.name),
            label("query", &query.name),
        ];
        let dimensions = self.dimensions.iter().zip(place);
        labels.extend(dimensions.map(|(name, value)| label(name, value)));
        run::report_metric("prometheus_query", value, &self.unit, &labels);
    }
}

impl Query {
    /// Returns a message if `value` violates the threshold.
    fn violation(&self, value: f64) -> Option<String> {
        let limit = self.limit?;
        let (is_violated, relation) = match self.is_lower_bound {
            true => (value < limit, "is below"),
            false => (value > limit, "exceeds"),
        };
        is_violated.then(|| {
            format!(
                "{} is {value}, which {relation} the threshold of {limit}",
                self.name
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_the_most_or_the_least() {
        let query = |limit, is_lower_bound| Query {
            name: "Perc99".to_owned(),
            expression: String::new(),
            limit,
            is_lower_bound,
            needs_samples: false,
        };
        assert_eq!(query(None, false).violation(9.0), None);
        assert_eq!(query(Some(5.0), false).violation(5.0), None);
        assert_eq!(
            query(Some(5.0), false).violation(6.5).unwrap(),
            "Perc99 is 6.5, which exceeds the threshold of 5"
        );
        assert!(query(Some(5.0), true).violation(4.0).is_some());
    }
}
