//! Measures what a controller does while its objects are ready and nothing changes. An endless reconcile shows here.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;
use workload::label;

use crate::{
    class::Class,
    controller_metrics::IdleObserver,
    file::{Duration, Metrics},
    names::metric,
    object::Write,
    population::Population,
    watch::{OWN, Observation, RESOURCE_VERSION, Watch},
};

/// The write that makes an object ready usually causes one more reconcile, which is not idle work.
const SETTLE_NS: u64 = 1_000_000_000;
const POLL_MS: u64 = 50;
const POLL_NS: u64 = POLL_MS * 1_000_000;
/// How long a watch may take to deliver the changes that a list has shown.
const MAX_CATCH_UP_NS: u64 = 3_000_000_000;
const NS_PER_MINUTE: f64 = 60e9;

pub(crate) struct IdlePeriod {
    pub(crate) duration_ns: u64,
    controller: Option<IdleObserver>,
}

/// An amount of work in the idle period.
pub(crate) struct IdleTotal {
    pub(crate) metric: &'static str,
    pub(crate) unit: &'static str,
    pub(crate) value: f64,
    /// The label `bound` of an incomplete value.
    pub(crate) bound: Option<String>,
}

impl IdlePeriod {
    pub(crate) fn new(duration: &Duration, metrics: Option<&Metrics>) -> Result<Self, Failure> {
        Ok(Self {
            duration_ns: duration.to_positive_ns("idle")?,
            controller: metrics.map(IdleObserver::new).transpose()?,
        })
    }

    /// Waits for the period, and reports the work per object and minute. All objects are ready. Returns one sentence for each
    /// class whose changes the watch has missed.
    pub(crate) fn measure(
        &self,
        population: &mut Population<'_>,
        part: Option<&str>,
    ) -> Result<Vec<String>, Failure> {
        run::progress("idle", 0, 0);
        wait(population, SETTLE_NS)?;
        // The results of the whole measurement explain an unreachable controller.
        let controller = self.controller.as_ref().filter(|observer| observer.start());
        let counts = |population: &Population<'_>| {
            Vec::from_iter(population.watches.iter().map(Watch::counts))
        };
        let (before, start_ns) = (counts(population), run::now_ns());
        let waited = wait(population, self.duration_ns).and_then(|()| catch_up(population));
        let (after, end_ns) = (counts(population), run::now_ns());
        let totals = controller.map_or_else(Vec::new, IdleObserver::finish);
        let behind = waited?;
        let minutes = (end_ns - start_ns) as f64 / NS_PER_MINUTE;
        let mut all_objects = 0;
        let mut unobserved = Vec::new();
        for (class, results) in population.results.iter().enumerate() {
            let (before, after) = (&before[class], &after[class]);
            if behind[class] > 0 {
                unobserved.push(format!(
                    "{}the watch missed changes of {} in the idle period; check the API server and any proxy in front of it",
                    results.class.prefix(),
                    kperf_text::count(behind[class], "object")
                ));
            }
            let objects = results.planned(Write::Create);
            all_objects += objects;
            let changes = IdleTotal {
                metric: metric::IDLE_CHANGES,
                unit: "count",
                value: (after.events - before.events) as f64,
                // A list shows only the last of the changes that the watch has missed.
                bound: (after.relists > before.relists || behind[class] > 0)
                    .then(|| "at-least".to_owned()),
            };
            changes.report(objects as f64 * minutes, results.labels.clone());
        }
        for total in totals {
            total.report(
                all_objects as f64 * minutes,
                Vec::from_iter(part.map(|part| label("part", part))),
            );
        }
        Ok(unobserved)
    }
}

impl IdleTotal {
    fn report(self, object_minutes: f64, mut labels: Vec<Label>) {
        labels.extend(self.bound.map(|bound| label("bound", bound)));
        if object_minutes > 0.0 {
            run::report_metric(self.metric, self.value / object_minutes, self.unit, &labels);
        }
    }
}

/// Lists the objects, and waits until their watches have delivered the listed versions. Returns the number of objects of each class
/// whose watch remains behind.
fn catch_up(population: &mut Population<'_>) -> Result<Vec<u64>, Failure> {
    let mut listed_versions = BTreeMap::new();
    for class in 0..population.watches.len() {
        let listing = loop {
            match population.watches[class].list(OWN)? {
                Some(listing) => break listing,
                None => wait(population, POLL_NS)?,
            }
        };
        for observation in listing.observations {
            let version = resource_version(population.results[class].class, &observation);
            listed_versions.insert(observation.event.uid, version);
        }
    }
    let deadline_ns = run::now_ns() + MAX_CATCH_UP_NS;
    loop {
        population.poll()?;
        let mut behind = vec![0; population.watches.len()];
        for object in population.objects.values() {
            let watched = object
                .latest
                .iter()
                .find(|observation| observation.source == OWN)
                .and_then(|own| resource_version(population.results[object.class].class, own));
            // The watch has yet to report the deletion of an object that is not listed.
            let listed = listed_versions.get(&object.uid);
            behind[object.class] += u64::from(listed.is_none_or(|listed| watched < *listed));
        }
        if behind.iter().all(|count| *count == 0) || run::now_ns() >= deadline_ns {
            return Ok(behind);
        }
        run::sleep(POLL_MS)?;
    }
}

/// The resource versions of one resource are increasing integers (KEP-5504).
fn resource_version(class: &Class, observation: &Observation) -> Option<u64> {
    let json = class.sources.field(observation, RESOURCE_VERSION)?;
    json.trim_matches('"').parse().ok()
}

/// Keeps reading the events, because an endless reconcile would fill the host's queue.
fn wait(population: &mut Population<'_>, duration_ns: u64) -> Result<(), Failure> {
    let end_ns = run::now_ns().saturating_add(duration_ns);
    while let Some(remaining_ns @ 1..) = end_ns.checked_sub(run::now_ns()) {
        run::sleep(workload::ms(remaining_ns).min(POLL_MS))?;
        population.poll()?;
    }
    Ok(())
}
