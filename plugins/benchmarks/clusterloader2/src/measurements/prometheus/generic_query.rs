//! `GenericPrometheusQuery`: user-defined queries that together form one metric.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use workload::label;

use super::{label_value, run_query};
use crate::summary_files::{DataItem, PerfData};
use crate::test_config::decode::Fields;
use crate::{
    execute::{Execution, StepError},
    names::{code, metric},
};

#[derive(Clone, Debug)]
pub struct GenericQueries {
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
    threshold: Option<f64>,
    /// True if `threshold` is a minimum instead of a maximum.
    is_lower_bound: bool,
    /// True if an empty query result is a violation.
    require_samples: bool,
}

impl GenericQueries {
    pub(super) fn read(fields: &mut Fields<'_>) -> Result<Self, Failure> {
        fields.decode_as_config();
        let path = fields.field_path("queries");
        let mut queries = Vec::new();
        for (index, query) in fields.list("queries")?.iter().enumerate() {
            let mut query = Fields::new(query, format!("{path}[{index}]"))?;
            queries.push(Query {
                name: query.required_string("name")?,
                expression: query.required_string("query")?,
                threshold: query.number("threshold")?,
                is_lower_bound: query.boolean("lowerBound")?.unwrap_or(false),
                require_samples: query.boolean("requireSamples")?.unwrap_or(false),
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

    pub(super) fn evaluate(
        &self,
        window: &str,
        execution: &Execution<'_>,
    ) -> Result<Vec<String>, StepError> {
        let mut items: BTreeMap<Vec<String>, DataItem> = BTreeMap::new();
        let mut violations = Vec::new();
        for query in &self.queries {
            let samples = run_query(&query.expression.replace("%v", window))?;
            if samples.is_empty() {
                let message = format!(
                    "{} {}: the query returned no samples",
                    self.metric, query.name
                );
                if query.require_samples {
                    violations.push(message);
                } else {
                    findings::info(code::NO_VALUES, &message);
                }
            }
            for sample in samples {
                violations.extend(query.violation(sample.value));
                let dimension_values: Vec<String> = self
                    .dimensions
                    .iter()
                    .map(|name| label_value(&sample, name))
                    .collect();
                self.report(query, &dimension_values, sample.value, execution);
                // JSON has no infinity and no NaN.
                if !sample.value.is_finite() {
                    continue;
                }
                let item = items
                    .entry(dimension_values.clone())
                    .or_insert_with(|| DataItem {
                        data: BTreeMap::new(),
                        unit: self.unit.clone(),
                        labels: self
                            .dimensions
                            .iter()
                            .cloned()
                            .zip(dimension_values)
                            .collect(),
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
        execution.report_document(
            &format!("GenericPrometheusQuery {}", self.metric),
            &PerfData {
                version: self.version.clone(),
                data_items: items.into_values().collect(),
            },
        );
        Ok(violations)
    }

    fn report(
        &self,
        query: &Query,
        dimension_values: &[String],
        value: f64,
        execution: &Execution<'_>,
    ) {
        let mut labels = vec![
            label("measurement", &self.metric),
            label("test", &execution.shared.test.name),
            label("query", &query.name),
        ];
        let dimensions = self.dimensions.iter().zip(dimension_values);
        labels.extend(dimensions.map(|(name, value)| label(name, value)));
        run::report_metric(metric::PROMETHEUS_QUERY, value, &self.unit, &labels);
    }
}

impl Query {
    /// Returns a message if `value` violates the threshold.
    fn violation(&self, value: f64) -> Option<String> {
        let threshold = self.threshold?;
        let (is_violated, relation) = match self.is_lower_bound {
            true => (value < threshold, "is below"),
            false => (value > threshold, "exceeds"),
        };
        is_violated.then(|| {
            format!(
                "{} is {value}, which {relation} the threshold of {threshold}",
                self.name
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_threshold_is_upper_or_lower_bound() {
        let query = |threshold, is_lower_bound| Query {
            name: "Perc99".to_owned(),
            expression: String::new(),
            threshold,
            is_lower_bound,
            require_samples: false,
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
