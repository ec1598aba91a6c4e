//! Measures what a controller does while its objects are ready and nothing changes. An endless reconcile shows here.

use std::{cell::Cell, collections::BTreeMap};

use kperf_sdk::benchmark::{
    prelude::*,
    servers::{Measure, Observer},
};
use workload::label;

use crate::{
    class::Class,
    controller_metrics::{create_observer, has_failed_scrape, is_standby},
    costs::{self, Requests, Total},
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
    cpu: Cell<Option<IdleCpu>>,
}

/// Waits for the end of the measurement, when the cost of a scrape is known.
struct IdleCpu {
    gross: Total,
    /// An endpoint reports its CPU time within a scrape, so one scrape lies between its two values.
    scrapes: f64,
    object_minutes: f64,
}

/// Observes the controller during the idle period, which lies within the period of the measurement. The host pauses all
/// periodic scrapes meanwhile.
struct IdleObserver(Observer);

impl IdleObserver {
    fn new(metrics: &Metrics) -> Result<Self, Failure> {
        create_observer(metrics, [], "idle").map(Self)
    }

    /// Returns false if the controller is unreachable.
    fn start(&self) -> bool {
        // No load has this name, so the user's thresholds on the controller are not evaluated a second time.
        self.0.start(Some("idle")).is_ok()
    }

    /// Returns nothing unless the first and the last scrape have reached the leader.
    fn finish(&self) -> Vec<Measure> {
        let measures = self.0.finish(Some(0)).measures;
        if is_standby(&measures) || has_failed_scrape(&measures) {
            return Vec::new();
        }
        measures
    }
}

impl IdlePeriod {
    pub(crate) fn new(duration: &Duration, metrics: Option<&Metrics>) -> Result<Self, Failure> {
        Ok(Self {
            duration_ns: duration.to_positive_ns("idle")?,
            controller: metrics.map(IdleObserver::new).transpose()?,
            cpu: Cell::default(),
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
        let measures = controller.map_or_else(Vec::new, IdleObserver::finish);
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
            let changes = Total {
                value: (after.events - before.events) as f64,
                // A list shows only the last of the changes that the watch has missed.
                bound: (after.relists > before.relists || behind[class] > 0)
                    .then(|| "at-least".to_owned()),
            };
            let object_minutes = objects as f64 * minutes;
            changes.report_per(
                object_minutes,
                metric::IDLE_CHANGES,
                "count",
                &results.labels,
            );
        }
        let object_minutes = all_objects as f64 * minutes;
        let labels = Vec::from_iter(part.map(|part| label("part", part)));
        if let Some(reconciles) = costs::reconciles(&measures) {
            reconciles.report_per(object_minutes, metric::IDLE_RECONCILES, "count", &labels);
        }
        if let Some(requests) = Requests::from_measures(&measures) {
            let writes = requests.writes();
            writes.report_per(object_minutes, metric::IDLE_WRITES, "requests", &labels);
        }
        self.cpu
            .set(costs::gross_cpu(&measures).map(|gross| IdleCpu {
                gross,
                scrapes: costs::scrapes(&measures),
                object_minutes,
            }));
        Ok(unobserved)
    }

    /// Reports the CPU time of the latest period, without the run's own scrapes.
    pub(crate) fn report_cpu(&self, seconds_per_scrape: f64, labels: &[Label]) {
        if let Some(cpu) = self.cpu.take() {
            let own = cpu.gross.minus(cpu.scrapes * seconds_per_scrape);
            own.report_per(cpu.object_minutes, metric::IDLE_CPU, "seconds", labels);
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
