//! Reports what one object costs the controller: reconciles, CPU time and API requests.

use kperf_sdk::benchmark::{prelude::*, servers::Measure};
use run_result::{names::metric as observed, observer_measures::GROUP_MEASURE};
use workload::label;

use crate::{
    controller_metrics::{RECONCILES, REQUESTS, highest, label_value, scraped},
    names::metric,
};

const CONFLICT: &str = "409";
/// The verbs of the audit log, and the methods of client-go's metric.
const WRITES: [&str; 9] = [
    "create",
    "update",
    "patch",
    "delete",
    "deletecollection",
    "POST",
    "PUT",
    "PATCH",
    "DELETE",
];

/// An amount of work in one period.
pub(crate) struct Total {
    pub(crate) value: f64,
    /// The label `bound` of an incomplete value.
    pub(crate) bound: Option<String>,
}

impl Total {
    pub(crate) fn from_measure(measure: &Measure) -> Self {
        Self {
            value: measure.value,
            bound: label_value(measure, "bound").map(str::to_owned),
        }
    }

    #[must_use]
    pub(crate) fn minus(self, value: f64) -> Self {
        Self {
            value: (self.value - value).max(0.0),
            ..self
        }
    }

    /// Reports nothing if the divisor is 0.
    pub(crate) fn report_per(&self, divisor: f64, name: &str, unit: &str, labels: &[Label]) {
        let mut labels = labels.to_vec();
        labels.extend(self.bound.as_deref().map(|bound| label("bound", bound)));
        if divisor > 0.0 {
            run::report_metric(name, self.value / divisor, unit, &labels);
        }
    }
}

/// The controller's requests by type: from the audit log if there is one, and otherwise from the client's metric.
pub(crate) struct Requests<'a>(Vec<&'a Measure>);

impl<'a> Requests<'a> {
    pub(crate) fn from_measures(measures: &'a [Measure]) -> Option<Self> {
        let audited = measures
            .iter()
            .filter(|measure| measure.name == observed::COMPONENT_REQUESTS);
        let counted = measures.iter().filter(|measure| {
            measure.name == GROUP_MEASURE && label_value(measure, "metric") == Some(REQUESTS)
        });
        let sources = [Vec::from_iter(audited), Vec::from_iter(counted)];
        sources.into_iter().find(|rows| !rows.is_empty()).map(Self)
    }

    pub(crate) fn writes(&self) -> Total {
        self.sum(|row| WRITES.contains(&verb(row)))
    }

    /// A gap in any row may hide selected requests too.
    fn sum(&self, is_selected: impl Fn(&Measure) -> bool) -> Total {
        let selected = self.0.iter().filter(|row| is_selected(row));
        let bound = self.0.iter().find_map(|row| label_value(row, "bound"));
        Total {
            value: selected.fold(0.0, |sum, row| sum + row.value),
            bound: bound.map(str::to_owned),
        }
    }

    fn report(&self, objects: f64, labels: &[Label]) {
        let all = self.sum(|_| true);
        let conflicts = self.sum(|row| label_value(row, "code") == Some(CONFLICT));
        for (name, total) in [
            (metric::CONTROLLER_REQUESTS_PER_OBJECT, all),
            (metric::CONTROLLER_CONFLICTS_PER_OBJECT, conflicts),
        ] {
            total.report_per(objects, name, "requests", labels);
        }
        for row in self.0.iter().filter(|row| row.value > 0.0) {
            let mut labels = labels.to_vec();
            labels.push(label("verb", verb(row)));
            for key in ["resource", "code"] {
                labels.extend(label_value(row, key).map(|value| label(key, value)));
            }
            let name = metric::CONTROLLER_API_CALLS_PER_OBJECT;
            Total::from_measure(row).report_per(objects, name, "requests", &labels);
        }
    }
}

fn verb(row: &Measure) -> &str {
    let verb = label_value(row, "verb").or(label_value(row, "method"));
    verb.unwrap_or_default()
}

/// The CPU time of the process, including the run's own scrapes.
pub(crate) fn gross_cpu(measures: &[Measure]) -> Option<Total> {
    highest(measures, observed::COMPONENT_CPU_TIME, None).map(Total::from_measure)
}

pub(crate) fn reconciles(measures: &[Measure]) -> Option<Total> {
    let mut counts = scraped(measures, RECONCILES, "count");
    counts.next().map(Total::from_measure)
}

/// The number of the run's own scrapes within the period.
pub(crate) fn scrapes(measures: &[Measure]) -> f64 {
    highest(measures, observed::COMPONENT_SCRAPES, None).map_or(0.0, |count| count.value)
}

fn scrape_seconds(measures: &[Measure]) -> f64 {
    highest(measures, observed::COMPONENT_SCRAPE_CPU_TIME, None).map_or(0.0, |time| time.value)
}

/// The CPU time that one scrape costs the controller.
pub(crate) fn seconds_per_scrape(measures: &[Measure]) -> f64 {
    scrape_seconds(measures) / scrapes(measures).max(1.0)
}

/// Without objects, only the total CPU time is reported.
pub(crate) fn report(measures: &[Measure], objects: u64, labels: &[Label]) {
    let objects = objects as f64;
    if let Some(reconciles) = reconciles(measures) {
        let name = metric::CONTROLLER_RECONCILES_PER_OBJECT;
        reconciles.report_per(objects, name, "count", labels);
    }
    if let Some(cpu) = gross_cpu(measures) {
        let cpu = cpu.minus(scrape_seconds(measures));
        cpu.report_per(1.0, metric::CONTROLLER_CPU, "seconds", labels);
        cpu.report_per(
            objects,
            metric::CONTROLLER_CPU_PER_OBJECT,
            "seconds",
            labels,
        );
    }
    if let Some(requests) = Requests::from_measures(measures) {
        requests.report(objects, labels);
    }
}
