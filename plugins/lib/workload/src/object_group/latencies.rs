//! Reports the latencies of a group. Every object that was due counts, either as a sample or as missing.

use kperf_sdk::benchmark::prelude::*;

use super::Group;
use crate::{
    MissingSamples, catch_up, describe_missing_samples, label,
    names::metric,
    readiness::Milestone,
    receive_time::{latency_ns, receive_times},
    report_latencies,
    tracked_objects::objects,
};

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
            self.report_by_watch(name, index)?;
            if name != "created" {
                self.report_since_creation(milestone)?;
            }
        }
        Ok(())
    }

    /// Describes the next distribution, because the host cannot determine to which group a failed creation belongs. With 0
    /// `unfinished` objects, the tracker classifies the objects.
    fn describe_missing_samples(&self, unfinished: u64) {
        describe_missing_samples(&MissingSamples {
            failed: self.failed,
            unfinished,
            ..MissingSamples::default()
        });
    }

    fn report_by_watch(&self, milestone: &str, index: usize) -> Result<(), Failure> {
        let (origin, labels) = (self.latency_origin, &self.labels);
        let name = format!("{origin}_to_{milestone}");
        if self.tracker.counts().seen >= self.created {
            self.describe_missing_samples(0);
            self.tracker
                .report_latency(&name, labels, origin, milestone, clock::RECEIVED)?;
            return Ok(());
        }
        // The tracker cannot count the objects that its watch never delivered.
        let latencies_ns: Vec<u64> = objects(&self.tracker)
            .filter_map(|object| match origin {
                "sent" if object.sent_ns == 0 => None,
                "sent" => exact_ns(&object, index)?.checked_sub(object.sent_ns),
                _ => latency_ns(&receive_times(&object), 0, index),
            })
            .collect();
        let missing = (self.created as usize).saturating_sub(latencies_ns.len());
        self.describe_missing_samples(missing as u64);
        report_latencies(&name, labels, &latencies_ns, missing);
        Ok(())
    }

    fn report_since_creation(&self, milestone: &Milestone) -> Result<(), Failure> {
        let (to, mut labels) = (&milestone.name, self.labels.clone());
        let name = format!("created_to_{to}");
        if milestone.api_time.is_some() {
            labels.push(label("clock", "api"));
            self.describe_missing_samples(0);
            self.tracker
                .report_latency(&name, &labels, "created", to, clock::API)?;
        } else if milestone.is_timed_by_watch && self.latency_origin == "sent" {
            self.describe_missing_samples(0);
            self.tracker
                .report_latency(&name, &labels, "created", to, clock::RECEIVED)?;
        }
        Ok(())
    }

    /// Reports deletion latencies, measured from the request that deleted all objects.
    pub fn report_deletion(&self, requested_ns: u64) {
        let Some(deleted) = self.readiness.position("deleted") else {
            return;
        };
        let (mut latencies_ns, mut missing) = (Vec::new(), 0);
        for object in objects(&self.tracker) {
            match object.stamps.get(deleted) {
                // Churn deleted the object before the request.
                Some(stamp) if (1..requested_ns).contains(&stamp.received_ns) => {}
                Some(stamp) if stamp.exact && stamp.received_ns > 0 => {
                    latencies_ns.push(stamp.received_ns - requested_ns);
                }
                _ => missing += 1,
            }
        }
        report_latencies(metric::DELETION, &self.labels, &latencies_ns, missing);
    }
}

fn exact_ns(object: &Tracked, milestone: usize) -> Option<u64> {
    let stamp = object.stamps.get(milestone)?;
    (stamp.exact && stamp.received_ns > 0).then_some(stamp.received_ns)
}
