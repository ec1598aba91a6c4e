//! What a metric means: its unit, its direction, how it merges, and its role in summaries, tables and comparisons.
//!
//! The host's metrics are described in [`host_metrics`]. A benchmark declares its descriptors under `x-metrics`, and its
//! report stores them. `default-metrics.yaml` describes the metrics of reports and plugins that have no descriptors.

mod declaration;
pub mod host_metrics;

use std::{borrow::Cow, collections::BTreeMap, sync::LazyLock};

use kperf_report::{Document, Metric, Report};
pub(crate) use run_result::metric_visibility::Visibility;
use run_result::metric_visibility::{DESCRIPTORS_DOCUMENT, match_pattern};
use serde::Deserialize;
use serde_json::{Map, Value};

pub use self::declaration::validate;
use crate::{compare::Measure, threshold::quote};

#[expect(clippy::expect_used, reason = "the table is a constant")]
static DEFAULTS: LazyLock<Descriptors> = LazyLock::new(|| {
    let table = yaml::from_str(include_str!("descriptor/default-metrics.yaml"));
    Descriptors::new(table.expect("a test reads the embedded table"))
});
static UNDESCRIBED: LazyLock<MetricDescriptor> = LazyLock::new(MetricDescriptor::default);

/// Describes a metric or a distribution. `docs/plugins/metrics.md` is the reference of the keys.
#[derive(Clone, Debug, Default, PartialEq, Deserialize)]
#[serde(default)]
pub struct MetricDescriptor {
    pub unit: Option<String>,
    pub(crate) better: Option<Direction>,
    pub(crate) merge: Aggregation,
    pub(crate) summary: Visibility,
    /// The noun of a cost in the block `Per object`. [`run_result::per_object`] reads it.
    pub per_object: Option<String>,
    /// Tables have a default column for the metric.
    pub(crate) column: bool,
    /// Templates of the default columns for each value of the label `load`.
    pub(crate) load_columns: Vec<String>,
    /// A default column of the metric does not affect the result of a gate.
    pub(crate) ungated: bool,
    pub(crate) role: Option<MetricRole>,
    /// Makes the metric the highest passing step of a search, and names the metric of the lowest failing step.
    pub(crate) lowest_failing: Option<String>,

    /// The name of the row in a comparison, in which `{KEY}` stands for the value of a label.
    pub(crate) row: Option<String>,
    pub(crate) measure: Option<Measure>,
    /// Makes the row an error ratio, and names the metric with the total.
    pub(crate) out_of: Option<String>,
    /// A smaller absolute change is no regression.
    pub(crate) min_change: f64,
    /// A smaller ratio of two values is no regression.
    pub(crate) min_factor: f64,
    /// Lower values are tested as this value, because 0 has no logarithm.
    pub(crate) floor: Option<f64>,
    /// The distribution that includes this one. `*` stands for the text that the last `*` of the name has matched.
    pub part_of: Option<String>,

    /// The metric that has the failures of this latency's requests, with the same labels.
    pub(crate) failures: Option<String>,
    /// A threshold that does not select a value of this label applies to the sum over its values.
    pub(crate) sum_over: Option<String>,
    /// The latency is a median, so only a majority of failures invalidates it.
    pub(crate) median: bool,
    /// A metric that has the same labels, and is reported even if this metric is unknown.
    pub(crate) expected_with: Option<String>,
    /// The metric by which an upper bound may be too high.
    pub(crate) overstated_by: Option<String>,
    /// Makes the metric a recovery time, which shows only after this many seconds at the baseline.
    pub(crate) recovery_window: Option<f64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Direction {
    Higher,
    Lower,
}

/// How the values of several runs are merged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Aggregation {
    Sum,
    Max,
    Min,
    #[default]
    PerRun,
    /// The host recomputes the value from the merged data.
    Derived,
}

/// A fact about the run that a metric supplies.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum MetricRole {
    /// The distribution that represents a benchmark in a table.
    MainLatency,
    /// Finished objects per second. An upper bound means that objects are unfinished.
    ObjectThroughput,
    /// A latency that no object without a sample has exceeded, for the distribution in the label `transition`.
    UntimedBound,
    /// The start of a stretch of measured work, in seconds since the start of the run.
    WorkStart,
    /// The duration of that stretch, in seconds.
    WorkDuration,
    /// A step of a search. Each run chooses its own steps, and some fail on purpose.
    SearchStep,
    /// The start of a disruption. The run's bulks and its unmeasured loads are the disruption.
    DisruptionStart,
    /// The impact of a disruption on the measured phase in the label `phase`.
    PhaseImpact,
    RecoveryTime,
    /// 1 if a disruption has degraded a load, otherwise 0.
    Degraded,
}

impl MetricDescriptor {
    /// Returns `None` unless the direction of the metric is known.
    pub(crate) fn measure(&self) -> Option<Measure> {
        self.measure.or(self.better.map(|better| match better {
            Direction::Higher => Measure::Score,
            Direction::Lower => Measure::Cost,
        }))
    }

    /// Substitutes `$load` in the templates of the columns. Between quotes, the name is escaped.
    pub(crate) fn columns_for_load(&self, load: &str) -> impl Iterator<Item = String> {
        let quoted = quote(load);
        let escaped = quoted[1..quoted.len() - 1].to_owned();
        self.load_columns.iter().map(move |template| {
            // The parts alternate between outside and inside quotes.
            let parts = template
                .split('"')
                .zip([load, &escaped].into_iter().cycle());
            Vec::from_iter(parts.map(|(part, name)| part.replace("$load", name))).join("\"")
        })
    }
}

/// The descriptors of one benchmark, by name or by a pattern with wildcards.
#[derive(Clone, Debug, Default)]
pub struct Descriptors {
    /// Keeps the keys of later releases through a merge.
    source: Map<String, Value>,
    by_name: BTreeMap<String, MetricDescriptor>,
    /// The most specific pattern is first.
    by_pattern: Vec<(String, MetricDescriptor)>,
}

impl Descriptors {
    /// Skips malformed entries, because a later release may have written them. [`validate`] rejects them.
    fn new(source: Map<String, Value>) -> Self {
        let entries = source.iter().filter_map(|(name, entry)| {
            let descriptor = MetricDescriptor::deserialize(entry).ok()?;
            Some((normalise(name).into_owned(), descriptor))
        });
        let (mut by_pattern, by_name): (Vec<_>, Vec<_>) =
            entries.partition(|(name, _)| name.contains('*'));
        by_pattern.sort_by_key(|(pattern, _)| std::cmp::Reverse(pattern.len()));
        Self {
            source,
            by_name: by_name.into_iter().collect(),
            by_pattern,
        }
    }

    /// The descriptors of reports and plugins that have none of their own.
    pub fn defaults() -> &'static Self {
        &DEFAULTS
    }

    /// Reads a plugin's `x-metrics`.
    pub fn from_declaration(keyword: &Value) -> Self {
        Self::new(keyword.as_object().cloned().unwrap_or_default())
    }

    /// Returns the descriptors that the report stores, or else the defaults.
    pub fn from_report(report: &Report) -> Cow<'static, Self> {
        let document = report
            .documents
            .iter()
            .find(|stored| stored.name == DESCRIPTORS_DOCUMENT);
        let source = document.and_then(|document| serde_json::from_str(&document.text).ok());
        source.map_or(Cow::Borrowed(&DEFAULTS), |source| {
            Cow::Owned(Self::new(source))
        })
    }

    /// Stores the descriptors, and gives their units to the metrics that have none.
    pub fn add_to(&self, report: &mut Report) {
        for metric in report
            .metrics
            .iter_mut()
            .filter(|metric| metric.unit.is_empty())
        {
            metric.unit = self.get(&metric.name).unit.clone().unwrap_or_default();
        }
        report
            .documents
            .retain(|stored| stored.name != DESCRIPTORS_DOCUMENT);
        report.documents.push(Document {
            name: DESCRIPTORS_DOCUMENT.to_owned(),
            text: Value::Object(self.source.clone()).to_string(),
            ..Document::default()
        });
    }

    /// Adds the descriptors of another run. If two runs disagree on how a metric merges, its values stay separate.
    pub(crate) fn merge(&mut self, other: &Self) {
        if self.source == other.source {
            return;
        }
        let mut source = std::mem::take(&mut self.source);
        for (name, entry) in &other.source {
            let known = source.entry(name).or_insert_with(|| entry.clone());
            if let Some(known) = known.as_object_mut()
                && known.get("merge") != entry.get("merge")
            {
                known.remove("merge");
            }
        }
        *self = Self::new(source);
    }

    /// The host's descriptor takes precedence, so that no plugin changes what the host's metrics mean.
    pub fn get(&self, name: &str) -> &MetricDescriptor {
        let name = &*normalise(name);
        host_metrics::descriptor(name)
            .or_else(|| self.by_name.get(name))
            .or_else(|| Some(self.match_pattern(name)?.1))
            .unwrap_or(&UNDESCRIBED)
    }

    /// Returns the text that the last wildcard has matched, and the descriptor.
    fn match_pattern<'n>(&self, name: &'n str) -> Option<(&'n str, &MetricDescriptor)> {
        self.by_pattern
            .iter()
            .find_map(|(pattern, descriptor)| Some((match_pattern(pattern, name)?, descriptor)))
    }

    /// Returns the name of the distribution that includes this one.
    pub(crate) fn whole_of(&self, name: &str) -> Option<String> {
        let whole = self.get(name).part_of.as_ref()?;
        let text = self.match_pattern(name).map_or("", |(text, _)| text);
        Some(whole.replace('*', text)).filter(|whole| whole != name)
    }

    /// The descriptors that have an exact name.
    pub(crate) fn named(&self) -> impl Iterator<Item = (&str, &MetricDescriptor)> {
        self.by_name
            .iter()
            .map(|(name, descriptor)| (&**name, descriptor))
    }
}

/// Returns the report's metrics that have this role.
pub(crate) fn with_role(report: &Report, role: MetricRole) -> impl Iterator<Item = &Metric> {
    let descriptors = Descriptors::from_report(report);
    let metrics = report.metrics.iter();
    metrics.filter(move |metric| descriptors.get(&metric.name).role == Some(role))
}

pub(crate) fn is_search(report: &Report) -> bool {
    with_role(report, MetricRole::SearchStep).next().is_some()
}

pub(crate) fn has_disruption(report: &Report) -> bool {
    with_role(report, MetricRole::DisruptionStart)
        .next()
        .is_some()
}

/// Thresholds treat `-` and `_` in a name as equal.
fn normalise(name: &str) -> Cow<'_, str> {
    match name.contains('-') {
        true => name.replace('-', "_").into(),
        false => name.into(),
    }
}
