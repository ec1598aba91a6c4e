//! The host's own metrics and counters. Their table also generates `docs/reference/metrics.md`.

use std::{collections::BTreeMap, sync::LazyLock};

use serde::Deserialize;

use super::{Aggregation, MetricDescriptor, normalise};

#[expect(clippy::expect_used, reason = "the table is a constant")]
static TABLE: LazyLock<BTreeMap<String, HostMetric>> = LazyLock::new(|| {
    let sections: Vec<Section> =
        yaml::from_str(include_str!("host-metrics.yaml")).expect("a test reads the embedded table");
    let mut table = BTreeMap::new();
    for section in sections {
        for mut metric in section.metrics {
            metric.source = metric.source.or(section.source);
            metric.is_counter = section.counters;
            metric.labels.extend(section.labels.iter().cloned());
            table.insert(metric.name.clone(), metric);
        }
    }
    table
});

#[derive(Deserialize)]
struct Section {
    source: Option<Source>,
    #[serde(default)]
    counters: bool,
    #[serde(default)]
    labels: Vec<String>,
    metrics: Vec<HostMetric>,
}

#[derive(Debug, Deserialize)]
pub struct HostMetric {
    pub name: String,
    #[serde(default)]
    pub labels: Vec<String>,
    /// The values of the label `statistic` of a component's metric.
    #[serde(default)]
    pub(crate) statistics: Vec<String>,
    source: Option<Source>,
    kind: Option<Kind>,
    #[serde(skip)]
    is_counter: bool,
    #[serde(flatten)]
    pub(crate) descriptor: MetricDescriptor,
}

/// The part of the host that reports a metric.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Source {
    /// A single value or a counter of a load.
    Load,
    LoadDistribution,
    Server,
    Component,
    /// The starts of the set-up's programs.
    Program,
    /// Merged reports and runner groups.
    Merge,
    /// Thresholds can use the metric only in a benchmark.
    Benchmark,
    Comparison,
    /// Thresholds have their own syntax for the metric, or cannot use it.
    Other,
}

/// How a metric relates to time. Thresholds need this for windows and bounds.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    /// A rate that follows from the counters of any interval.
    Rate,
    /// A counter that each series has, also in each interval.
    SeriesCounter,
    /// A counter that each interval has for the whole load, but not for each series.
    IntervalCounter,
    /// A result whose label `name` selects a workflow.
    Workflow,
    /// A server-side latency, or a part of one. It includes failed requests, which are often fast.
    ServerLatency,
    /// A sum over the time between two scrapes.
    Total,
    /// Describes an instant, or the scrapes themselves, so a restart of the server does not affect it.
    Instant,
}

impl HostMetric {
    /// Returns `None` if the metric has no unit, or if its unit varies.
    pub(crate) fn unit(&self) -> Option<&str> {
        self.descriptor
            .unit
            .as_deref()
            .filter(|unit| *unit != "varies")
    }
}

pub fn find(source: Source, name: &str) -> Option<&'static HostMetric> {
    get(name).filter(|metric| metric.source == Some(source))
}

pub fn get(name: &str) -> Option<&'static HostMetric> {
    TABLE.get(&*normalise(name))
}

pub fn has(source: Source, name: &str) -> bool {
    find(source, name).is_some()
}

pub fn from_source(source: Source) -> impl Iterator<Item = &'static HostMetric> {
    TABLE
        .values()
        .filter(move |metric| metric.source == Some(source))
}

pub fn names<'a>(source: Source) -> impl Iterator<Item = &'a str> {
    from_source(source).map(|metric| -> &str { &metric.name })
}

pub(crate) fn is_kind(kind: Kind, name: &str) -> bool {
    get(name).is_some_and(|metric| metric.kind == Some(kind))
}

pub(crate) fn is_derived(name: &str) -> bool {
    descriptor(name).is_some_and(|descriptor| descriptor.merge == Aggregation::Derived)
}

/// Plugins may use the names of counters and of a comparison's metrics, because a report keeps those apart.
pub(super) fn descriptor(name: &str) -> Option<&'static MetricDescriptor> {
    let metric = TABLE.get(name)?;
    (!metric.is_counter && metric.source != Some(Source::Comparison)).then_some(&metric.descriptor)
}
