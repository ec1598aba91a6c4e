//! Samples the numbers of objects in each state, for the charts of a measurement.

use std::collections::BTreeMap;

use kperf_sdk::{benchmark::prelude::*, report::labels};
use run_result::time_series::{
    BACKLOG, DOCUMENT_NAME, OBJECT_RATE, OBJECTS, Point, TimeSeries, Timeline,
};

use crate::{
    class_results::ClassResults,
    object::{Object, Write},
};

/// A rate over a shorter time is noisy.
const MIN_RATE_SECONDS: f64 = 1.0;

/// The numbers of writes of one kind that were sent, and that have reached their goal.
#[derive(Clone, Copy, Default)]
struct WriteTotals {
    sent: f64,
    reached: f64,
}

/// Times are seconds since the Unix epoch.
#[derive(Default)]
pub(crate) struct ObjectTimeline {
    series: Vec<TimeSeries>,
    /// The start of the current period of the rates, and the totals at that time.
    rate_start: Option<(f64, Vec<f64>)>,
}

impl ObjectTimeline {
    /// `planned` is the number of arrivals that the stages have planned so far.
    pub(crate) fn sample(
        &mut self,
        now: f64,
        results: &[ClassResults<'_>],
        objects: &BTreeMap<u64, Object>,
        planned: Option<f64>,
    ) {
        // The number of pending objects by class, write and next milestone.
        let mut backlog = BTreeMap::<(usize, Write, usize), u64>::new();
        for object in objects.values().filter(|object| object.is_pending()) {
            let milestone = object.next_milestone();
            *backlog
                .entry((object.class, object.write(), milestone))
                .or_default() += 1;
        }
        for (index, class_results) in results.iter().enumerate() {
            let class = class_results.class;
            let milestones = class
                .milestones
                .iter()
                .enumerate()
                .map(|(at, milestone)| (Write::Create, at, &*milestone.name));
            // The first write is the create. The other writes have no milestones.
            let later_writes = class_results
                .writes
                .keys()
                .skip(1)
                .map(|write| (*write, 0, write.goal()));
            for (write, milestone, goal) in milestones.chain(later_writes) {
                let count = backlog
                    .get(&(index, write, milestone))
                    .copied()
                    .unwrap_or(0);
                self.push(
                    BACKLOG,
                    (&class.name, &format!("before {goal}")),
                    now,
                    count as f64,
                );
            }
        }
        let totals = |write| {
            let counts = results
                .iter()
                .filter_map(|results| results.writes.get(&write));
            counts.fold(WriteTotals::default(), |sum, counts| WriteTotals {
                sent: sum.sent + counts.sent as f64,
                reached: sum.reached + (counts.reached + counts.expired) as f64,
            })
        };
        if results
            .iter()
            .all(|results| results.class.mode().has_steady_state())
        {
            let existing: u64 = results.iter().map(|results| results.existing.value).sum();
            self.push(OBJECTS, ("", "existing"), now, existing as f64);
        } else {
            for write in Write::ALL
                .into_iter()
                .filter(|write| totals(*write).sent > 0.0)
            {
                self.push(
                    OBJECTS,
                    ("", &format!("{}d", write.verb())),
                    now,
                    totals(write).sent,
                );
                self.push(OBJECTS, ("", write.goal()), now, totals(write).reached);
            }
            self.push(
                OBJECTS,
                ("", "pending"),
                now,
                backlog.values().sum::<u64>() as f64,
            );
        }
        let (creates, deletes) = (totals(Write::Create), totals(Write::Delete));
        self.sample_rates(
            now,
            [creates.sent, creates.reached, deletes.reached]
                .into_iter()
                .chain(planned)
                .collect(),
        );
    }

    /// `totals` has the numbers of created, ready, gone and, with stages, planned objects.
    fn sample_rates(&mut self, now: f64, totals: Vec<f64>) {
        let (start, earlier) = self
            .rate_start
            .get_or_insert_with(|| (now, totals.clone()))
            .clone();
        if now - start < MIN_RATE_SECONDS {
            return;
        }
        for ((state, total), earlier) in ["created", "ready", "gone", "planned"]
            .into_iter()
            .zip(&totals)
            .zip(earlier)
        {
            let series = self.series(OBJECT_RATE, ("", state), "per-second");
            series.push(Point::new(start, now, (total - earlier) / (now - start)));
        }
        self.rate_start = Some((now, totals));
    }

    fn push(&mut self, name: &str, class_and_state: (&str, &str), now: f64, count: f64) {
        let series = self.series(name, class_and_state, "count");
        let start = series.points.last().map_or(now, |point| point.end);
        series.push(Point::new(start, now, count));
    }

    fn series(&mut self, name: &str, (class, state): (&str, &str), unit: &str) -> &mut TimeSeries {
        let labels = labels(
            [("class", class), ("state", state)]
                .into_iter()
                .filter(|(_, value)| !value.is_empty()),
        );
        let position = self
            .series
            .iter()
            .position(|series| series.name == name && series.labels == labels);
        let index = position.unwrap_or(self.series.len());
        if position.is_none() {
            self.series.push(TimeSeries {
                name: name.to_owned(),
                labels,
                unit: unit.to_owned(),
                ..TimeSeries::default()
            });
        }
        &mut self.series[index]
    }

    pub(crate) fn report(self) {
        let timeline = Timeline {
            series: self.series,
            events: Vec::new(),
        };
        run::report_document(
            DOCUMENT_NAME,
            &[],
            &serde_json::to_string(&timeline).unwrap_or_default(),
        );
    }
}
