//! Reports the latencies of a group. Every object that was due counts, either as a sample or as missing.

use kperf_sdk::benchmark::prelude::*;

use super::Group;
use crate::{catch_up, label, names::metric, readiness::Milestone};

impl Group {
    /// Reports the latency to every milestone except deletion.
    pub fn report_creation(&self) -> Result<(), Failure> {
        if self.tracker.counts().seen < self.created {
            // An interrupted run still reports its measurements so far.
            catch_up([(&self.tracker, "created", self.created)]).ok();
        }
        for (index, milestone) in self.readiness.milestones.iter().enumerate() {
            let name = &milestone.name;
            // A due milestone needs a distribution even without samples, or a threshold would evaluate only the
            // other groups.
            let is_due = self.last_due_milestone().is_some_and(|last| index <= last);
            if milestone.on_deletion
                || self.latency_origin == name
                || (self.reached(name) == 0 && !is_due)
            {
                continue;
            }
            self.report_between(self.latency_origin, name, clock::RECEIVED, &self.labels)?;
            if name != "created" {
                self.report_since_creation(milestone)?;
            }
        }
        Ok(())
    }

    fn report_between(
        &self,
        from: &str,
        to: &str,
        clock: &str,
        labels: &[Label],
    ) -> Result<(), Failure> {
        let samples = LatencySamples {
            // The host cannot determine to which group a failed creation belongs.
            failed: self.failed,
            creations: None,
            ..self.tracker.samples(from, to, clock)?
        };
        // The tracker cannot count the objects that its watch never delivered.
        let unseen = self.created.saturating_sub(self.tracker.counts().seen);
        let total = samples.objects.len() as u64 + unseen;
        tracking::report_latencies_by_arrival(
            &format!("{from}_to_{to}"),
            labels,
            &samples.padded_to(total),
            &self.tracker.arrivals(from, to, clock)?,
        );
        Ok(())
    }

    fn report_since_creation(&self, milestone: &Milestone) -> Result<(), Failure> {
        if milestone.api_time.is_some() {
            let labels = [&self.labels[..], &[label("clock", "api")]].concat();
            self.report_between("created", &milestone.name, clock::API, &labels)?;
        } else if milestone.is_timed_by_watch && self.latency_origin == "sent" {
            self.report_between("created", &milestone.name, clock::RECEIVED, &self.labels)?;
        }
        Ok(())
    }

    /// Reports deletion latencies, measured from the request that deleted all objects.
    pub fn report_deletion(&self, requested_ns: u64) {
        let Some(deleted) = self.readiness.position("deleted") else {
            return;
        };
        let samples = self.tracker.all_records().filter_map(|object| {
            let stamp = object
                .timestamps
                .get(deleted)
                .filter(|stamp| stamp.is_reached());
            let Some(stamp) = stamp else {
                return Some(LatencySample::Unfinished);
            };
            // Churn may have deleted the object before the request.
            let latency_ns = stamp.received_ns.checked_sub(requested_ns)?;
            Some(match stamp.exact {
                true => LatencySample::Exact(latency_ns),
                false => LatencySample::Untimed(Some(latency_ns)),
            })
        });
        let samples: LatencySamples = samples.collect();
        let arrivals_ns = vec![requested_ns; samples.objects.len()];
        tracking::report_latencies_by_arrival(
            metric::DELETION,
            &self.labels,
            &samples,
            &arrivals_ns,
        );
    }
}
