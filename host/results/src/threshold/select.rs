//! Selects the values in a report that a threshold refers to.

use kperf_report::{Counts, Distribution, Labels, Metric, Report, Series};

use super::Measured;

/// Selects series, distributions or metrics by name and labels; all labels must match. An empty selector selects the
/// total of all requests.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Selector {
    pub(super) name: Option<String>,
    pub(super) labels: Vec<(String, String)>,
}

impl Selector {
    /// The series with exactly this name, or the overall series if the selector is empty.
    pub(super) fn series<'a>(&self, whole: &'a Report) -> Vec<&'a Series> {
        if *self == Self::default() {
            return vec![&whole.overall];
        }
        whole
            .series
            .iter()
            .filter(|one| {
                self.name.as_ref().is_none_or(|name| *name == one.name)
                    && self.has_labels(&one.labels)
            })
            .collect()
    }

    pub(super) fn distributions<'a>(
        &self,
        whole: &'a Report,
    ) -> impl Iterator<Item = &'a Distribution> {
        whole
            .distributions
            .iter()
            .filter(|one| self.is_named(&one.name) && self.has_labels(&one.labels))
    }

    /// The matching metrics of the run or, if there are none, those of its phases.
    pub(super) fn metrics(&self, whole: &Report) -> Vec<Measured> {
        let matching = |metrics: &[Metric]| -> Vec<Measured> {
            metrics
                .iter()
                .filter(|one| self.is_named(&one.name) && self.has_labels(&one.labels))
                .map(|one| Measured {
                    value: one.value,
                    unit: one.unit.clone(),
                })
                .collect()
        };
        let of_run = matching(&whole.metrics);
        if !of_run.is_empty() {
            return of_run;
        }
        let phases = whole.phases.iter();
        phases.flat_map(|one| matching(&one.metrics)).collect()
    }

    /// A counter by name; `None` if the selector has labels, because counters have no labels.
    pub(super) fn counter(&self, whole: &Report) -> Option<Measured> {
        if !self.labels.is_empty() || whole.phases.is_empty() {
            return None;
        }
        let own = [
            ("sent", whole.overall.sent),
            ("succeeded", whole.overall.succeeded),
            ("failed", whole.overall.failed),
        ];
        if let Some((_, value)) = own.into_iter().find(|(name, _)| self.is_named(name)) {
            return Some(Measured::count(value));
        }
        let sum = self
            .sum(whole.phases.iter().map(|phase| &phase.counters))
            .or_else(|| self.sum([&whole.overall.counters]));
        // Reports may omit these two counters if they are 0.
        let known = ["late", "dropped"].iter().any(|name| self.is_named(name));
        sum.or(known.then_some(0)).map(Measured::count)
    }

    fn sum<'a>(&self, counters: impl IntoIterator<Item = &'a Counts>) -> Option<u64> {
        counters
            .into_iter()
            .flatten()
            .filter(|(name, _)| self.is_named(name))
            .map(|(_, count)| *count)
            .reduce(u64::saturating_add)
    }

    fn is_named(&self, name: &str) -> bool {
        self.name.as_ref().is_some_and(|asked| is_same(asked, name))
    }

    /// A missing label matches the empty value.
    fn has_labels(&self, labels: &Labels) -> bool {
        let mut asked = self.labels.iter();
        asked.all(|(name, text)| {
            let found = labels.iter().find(|(known, _)| is_same(known, name));
            found.map_or("", |(_, found)| found) == text
        })
    }
}

/// Compares names, treating `-` and `_` as equal, because formats differ in which they use.
pub(super) fn is_same(one: &str, other: &str) -> bool {
    let plain = |c| if c == '_' { '-' } else { c };
    one.chars().map(plain).eq(other.chars().map(plain))
}
