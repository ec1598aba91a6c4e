//! Writes the Prometheus text exposition format, version 0.0.4.
//!
//! The samples of a metric family are grouped under one HELP and one TYPE line. Samples are unique and have no
//! timestamps, and every line ends with a line feed. The Pushgateway rejects duplicates, so counters and distributions
//! with the same labels are summed, and a gauge keeps its last value.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::{self, Write},
};

use crate::latency_histogram::Latency;

pub(crate) const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

#[derive(Debug, Default)]
pub(crate) struct Exposition {
    families: BTreeMap<String, Family>,
    /// Names of the labels that the Pushgateway sets on every sample.
    pub(crate) grouping: BTreeSet<String>,
}

#[derive(Debug)]
struct Family {
    help: String,
    samples: Samples,
}

#[derive(Debug)]
enum Samples {
    Counter(BTreeMap<Labels, u64>),
    Gauge(BTreeMap<Labels, f64>),
    Histogram(BTreeMap<Labels, Latency>),
    Summary(BTreeMap<Labels, Latency>),
}

/// Label pairs of a sample. Names are sanitised. Empty values are dropped, because Prometheus treats an empty label as
/// absent.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Labels(Vec<(String, String)>);

impl Labels {
    pub(crate) fn new() -> Self {
        Self::default()
    }

    fn get(&self, name: &str) -> Option<&str> {
        let label = self.0.iter().find(|(key, _)| key == name);
        label.map(|(_, value)| value.as_str())
    }

    /// Adds a label defined by this exporter.
    pub(crate) fn with(mut self, name: &str, value: &str) -> Self {
        if !value.is_empty() {
            self.0.push((name.to_owned(), value.to_owned()));
        }
        self
    }

    /// Adds a label from the report under its own name, or with the prefix `label_` if that name is taken.
    pub(crate) fn with_unprefixed(self, name: &str, value: &str) -> Self {
        if self.0.iter().any(|(existing, _)| existing == name) {
            self.with_prefixed(name, value)
        } else {
            self.with(name, value)
        }
    }

    /// Adds a label from the report with the prefix `label_`, so that it cannot collide with the labels of this
    /// exporter or of Prometheus. Names that are equal after sanitising get a numeric suffix.
    pub(crate) fn with_prefixed(mut self, name: &str, value: &str) -> Self {
        let prefixed = format!("label_{}", sanitise_name(name));
        let mut unique = prefixed.clone();
        let mut number = 1_u32;
        while self.0.iter().any(|(existing, _)| *existing == unique) {
            number = number.saturating_add(1);
            unique = format!("{prefixed}_{number}");
        }
        if !value.is_empty() {
            self.0.push((unique, value.to_owned()));
        }
        self
    }
}

impl Exposition {
    /// Adds to a counter. `name` must end in `_total`.
    pub(crate) fn counter(&mut self, name: &str, help: &str, labels: Labels, value: u64) {
        if let Samples::Counter(samples) =
            self.family(name, help, || Samples::Counter(BTreeMap::new()))
        {
            let total = samples.entry(labels).or_default();
            *total = total.saturating_add(value);
        }
    }

    /// Sets a gauge. `name` must not end in a suffix reserved for another metric type.
    pub(crate) fn gauge(&mut self, name: &str, help: &str, labels: Labels, value: f64) {
        if let Samples::Gauge(samples) = self.family(name, help, || Samples::Gauge(BTreeMap::new()))
        {
            samples.insert(labels, value);
        }
    }

    pub(crate) fn histogram(&mut self, name: &str, help: &str, labels: Labels, value: &Latency) {
        if let Samples::Histogram(samples) =
            self.family(name, help, || Samples::Histogram(BTreeMap::new()))
        {
            samples.entry(labels).or_default().add(value);
        }
    }

    pub(crate) fn summary(&mut self, name: &str, help: &str, labels: Labels, value: &Latency) {
        if let Samples::Summary(samples) =
            self.family(name, help, || Samples::Summary(BTreeMap::new()))
        {
            samples.entry(labels).or_default().add(value);
        }
    }

    fn family(&mut self, name: &str, help: &str, empty: impl FnOnce() -> Samples) -> &mut Samples {
        let family = self
            .families
            .entry(name.to_owned())
            .or_insert_with(|| Family {
                help: help.to_owned(),
                samples: empty(),
            });
        &mut family.samples
    }

    /// Renames the labels whose values the Pushgateway would overwrite with the values in `grouping`. The prefix is
    /// `exported_`, as in Prometheus. Returns a map from old to new names.
    pub(crate) fn rename_colliding_labels(
        &mut self,
        grouping: &BTreeMap<String, String>,
    ) -> BTreeMap<String, String> {
        let mut renames = BTreeMap::new();
        for (name, value) in grouping
            .iter()
            .filter(|(name, _)| self.grouping.contains(*name))
        {
            let mut renamed = format!("exported_{name}");
            while grouping.contains_key(&renamed) {
                renamed.insert_str(0, "exported_");
            }
            for family in self.families.values_mut() {
                let collided = match &mut family.samples {
                    Samples::Counter(samples) => rename_label(samples, (name, value), &renamed),
                    Samples::Gauge(samples) => rename_label(samples, (name, value), &renamed),
                    Samples::Histogram(samples) | Samples::Summary(samples) => {
                        rename_label(samples, (name, value), &renamed)
                    }
                };
                if collided {
                    renames.insert(name.clone(), renamed.clone());
                }
            }
        }
        renames
    }

    pub(crate) fn to_text(&self) -> String {
        let mut text = String::new();
        for (name, family) in &self.families {
            // Writing to a String cannot fail.
            let _ = family.write(name, &mut text);
        }
        text
    }
}

/// Renames a label in a family, unless no sample has the label or all samples have the grouping value. Returns true if
/// the label was renamed.
fn rename_label<T>(
    samples: &mut BTreeMap<Labels, T>,
    (name, value): (&str, &str),
    renamed: &str,
) -> bool {
    let values = || samples.keys().map(|labels| labels.get(name));
    if values().all(|sample_value| sample_value.is_none())
        || values().all(|sample_value| sample_value == Some(value))
    {
        return false;
    }
    for (mut labels, sample) in std::mem::take(samples) {
        for (key, _) in labels.0.iter_mut().filter(|(key, _)| key == name) {
            renamed.clone_into(key);
        }
        samples.insert(labels, sample);
    }
    true
}

impl Family {
    fn write(&self, name: &str, out: &mut String) -> fmt::Result {
        let kind = match self.samples {
            Samples::Counter(_) => "counter",
            Samples::Gauge(_) => "gauge",
            Samples::Histogram(_) => "histogram",
            Samples::Summary(_) => "summary",
        };
        writeln!(
            out,
            "# HELP {name} {}",
            self.help.replace('\\', "\\\\").replace('\n', "\\n")
        )?;
        writeln!(out, "# TYPE {name} {kind}")?;
        match &self.samples {
            Samples::Counter(samples) => {
                for (labels, value) in samples {
                    write_sample(out, name, "", labels, None, value)?;
                }
            }
            Samples::Gauge(samples) => {
                for (labels, value) in samples {
                    write_sample(out, name, "", labels, None, format_float(*value))?;
                }
            }
            Samples::Histogram(samples) => {
                for (labels, latency) in samples {
                    for (bound, count) in latency.cumulative() {
                        write_sample(out, name, "_bucket", labels, Some(("le", bound)), count)?;
                    }
                    write_sum_and_count(out, name, labels, latency)?;
                }
            }
            Samples::Summary(samples) => {
                for (labels, latency) in samples {
                    for (q, seconds) in latency.quantiles() {
                        let quantile = Some(("quantile", *q));
                        write_sample(out, name, "", labels, quantile, format_float(*seconds))?;
                    }
                    write_sum_and_count(out, name, labels, latency)?;
                }
            }
        }
        Ok(())
    }
}

fn write_sum_and_count(
    out: &mut String,
    name: &str,
    labels: &Labels,
    latency: &Latency,
) -> fmt::Result {
    let sum = format_float(latency.sum_seconds());
    write_sample(out, name, "_sum", labels, None, sum)?;
    write_sample(out, name, "_count", labels, None, latency.count())
}

fn write_sample(
    out: &mut String,
    name: &str,
    suffix: &str,
    labels: &Labels,
    extra_label: Option<(&str, f64)>,
    value: impl fmt::Display,
) -> fmt::Result {
    write!(out, "{name}{suffix}")?;
    let extra_label = extra_label.map(|(name, value)| (name.to_owned(), format_float(value)));
    let mut separator = '{';
    for (label, value) in labels.0.iter().chain(&extra_label) {
        write!(out, "{separator}{label}=\"{}\"", escape_label_value(value))?;
        separator = ',';
    }
    if separator == ',' {
        out.push('}');
    }
    writeln!(out, " {value}")
}

fn escape_label_value(value: &str) -> String {
    value
        .replace('\\', "\\\\")
        .replace('"', "\\\"")
        .replace('\n', "\\n")
}

/// Formats a float in Go's syntax: decimal notation, `NaN`, `+Inf` or `-Inf`.
fn format_float(value: f64) -> String {
    if value == f64::INFINITY {
        "+Inf".to_owned()
    } else if value == f64::NEG_INFINITY {
        "-Inf".to_owned()
    } else {
        value.to_string()
    }
}

/// Replaces everything except ASCII letters and digits with `_`.
pub(crate) fn sanitise_name(name: &str) -> String {
    name.chars()
        .map(|c| if c.is_ascii_alphanumeric() { c } else { '_' })
        .collect()
}

#[cfg(test)]
mod tests;
