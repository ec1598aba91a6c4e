//! The format of the files in `docs/metrics_and_findings/`, and of the table of the host's metrics. Texts are Markdown.
//! Upper case in a name or a code is a placeholder.

use std::{fs, sync::LazyLock};

use kperf_tests::repo_root;
use serde::{
    Deserialize,
    de::{DeserializeOwned, IgnoredAny},
};

const HOST_METRICS: &str = "host/results/src/descriptor/host-metrics.yaml";

pub(super) static METRICS: LazyLock<Vec<MetricSection>> = LazyLock::new(|| {
    read([
        HOST_METRICS,
        "docs/metrics_and_findings/plugin-metrics.yaml",
    ])
});
pub(super) static FINDINGS: LazyLock<Vec<FindingSection>> = LazyLock::new(|| {
    read([
        "docs/metrics_and_findings/host-findings.yaml",
        "docs/metrics_and_findings/plugin-findings.yaml",
    ])
});

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MetricSection {
    pub(super) title: String,
    /// The runs that report these metrics. Absent if thresholds cannot use them. The metrics of `load tests` must be
    /// those that the threshold parser knows.
    pub(super) reported_in: Option<String>,
    /// A threshold on one of these metrics.
    pub(super) example: Option<String>,
    #[serde(default)]
    pub(super) notes: String,
    /// Names of the directories whose sources report these metrics.
    by: Vec<String>,
    /// Defaults to `run`.
    #[serde(rename = "in")]
    locations: Option<Vec<Location>>,
    /// Labels that all of these metrics can have.
    #[serde(default)]
    pub(super) labels: Vec<String>,
    metrics: Vec<MetricEntry>,
    #[serde(default, rename = "source")]
    _source: IgnoredAny,
    #[serde(default, rename = "counters")]
    _counters: IgnoredAny,
}

/// Only the host reads the keys that this type ignores.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MetricEntry {
    pub(super) name: String,
    pub(super) meaning: String,
    /// Absent for counters and distributions, and if the unit varies.
    pub(super) unit: Option<String>,
    #[serde(default)]
    pub(super) labels: Vec<String>,
    /// Overrides the section's value.
    pub(super) by: Option<Vec<String>>,
    /// Overrides the section's value.
    #[serde(rename = "in")]
    locations: Option<Vec<Location>>,
    /// Only for [`Location::Series`], whose exported names do not derive from the metric's name.
    pub(super) prometheus: Option<String>,
    #[serde(default, rename = "source")]
    _source: IgnoredAny,
    #[serde(default, rename = "kind")]
    _kind: IgnoredAny,
    #[serde(default, rename = "statistics")]
    _statistics: IgnoredAny,
    #[serde(default, rename = "merge")]
    _merge: IgnoredAny,
    #[serde(default, rename = "summary")]
    _summary: IgnoredAny,
    #[serde(default, rename = "failures")]
    _failures: IgnoredAny,
    #[serde(default, rename = "role")]
    _role: IgnoredAny,
    #[serde(default, rename = "better")]
    _better: IgnoredAny,
    #[serde(default, rename = "min_change")]
    _min_change: IgnoredAny,
    #[serde(default, rename = "column")]
    _column: IgnoredAny,
    #[serde(default, rename = "ungated")]
    _ungated: IgnoredAny,
}

/// Where the report stores a metric.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Location {
    /// `metrics`
    Run,
    /// `phases[].metrics`
    Phase,
    /// `phases[].counters`
    PhaseCounters,
    /// `series[].counters`
    SeriesCounters,
    /// `intervals[].counters` or `intervals[].series[].counters`, and nowhere else.
    Intervals,
    /// `distributions`
    Distributions,
    /// A fixed field of every series.
    Series,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FindingSection {
    pub(super) title: String,
    #[serde(default)]
    pub(super) notes: String,
    /// Names of the directories whose sources report these codes.
    pub(super) by: Vec<String>,
    pub(super) findings: Vec<Finding>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Finding {
    pub(super) code: String,
    pub(super) severity: Vec<String>,
    pub(super) meaning: String,
    #[serde(default)]
    pub(super) fix: String,
}

/// A metric, with the defaults of its section.
#[derive(Clone, Copy)]
pub(super) struct Metric {
    pub(super) section: &'static MetricSection,
    pub(super) entry: &'static MetricEntry,
}

impl Metric {
    pub(super) fn name(self) -> &'static str {
        &self.entry.name
    }

    pub(super) fn by(self) -> &'static [String] {
        self.entry.by.as_ref().unwrap_or(&self.section.by)
    }

    pub(super) fn locations(self) -> &'static [Location] {
        let locations = self.entry.locations.as_deref();
        locations
            .or(self.section.locations.as_deref())
            .unwrap_or(&[Location::Run])
    }

    pub(super) fn is_in(self, location: Location) -> bool {
        self.locations().contains(&location)
    }

    pub(super) fn has_label(self, label: &str) -> bool {
        let mut labels = self.section.labels.iter().chain(&self.entry.labels);
        labels.any(|registered| registered == label)
    }
}

impl MetricSection {
    pub(super) fn metrics(&'static self) -> impl Iterator<Item = Metric> {
        let section = self;
        self.metrics
            .iter()
            .map(move |entry| Metric { section, entry })
    }
}

pub(super) fn metrics() -> impl Iterator<Item = Metric> {
    METRICS.iter().flat_map(MetricSection::metrics)
}

fn read<T: DeserializeOwned>(paths: [&str; 2]) -> Vec<T> {
    let read_file = |path| {
        let text = fs::read_to_string(repo_root().join(path)).unwrap();
        yaml::from_str::<Vec<T>>(&text).unwrap_or_else(|error| panic!("{path}: {error}"))
    };
    paths.into_iter().flat_map(read_file).collect()
}

/// Replaces each placeholder with `*`.
pub(super) fn to_pattern(name: &str) -> String {
    let mut pattern: Vec<char> = name.replace(char::is_uppercase, "*").chars().collect();
    pattern.dedup_by(|a, b| (*a, *b) == ('*', '*'));
    pattern.into_iter().collect()
}

/// True if `name` is the `registered` name, with any text for its placeholders.
pub(super) fn is_instance(name: &str, registered: &str) -> bool {
    fn matches(name: &str, pattern: &str) -> bool {
        let Some((start, pattern)) = pattern.split_once('*') else {
            return name == pattern;
        };
        name.strip_prefix(start).is_some_and(|rest| {
            (1..=rest.len()).any(|end| rest.get(end..).is_some_and(|tail| matches(tail, pattern)))
        })
    }
    matches(name, &to_pattern(registered))
}
