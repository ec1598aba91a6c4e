//! Passes the result of each measured object to the host, which streams them for `--raw-data` and keeps the slowest.

use std::collections::BTreeMap;

use kperf_sdk::benchmark::{prelude::*, tracking::ObjectResult};

use crate::{
    latencies::{Latencies, Wait},
    object::{Object, Outcome, Write},
};

/// A batch may end with all of its objects at once.
const MAX_UNREPORTED: usize = 1000;

/// Why an object has not succeeded.
#[derive(Clone, Copy)]
struct Shortfall {
    outcome: &'static str,
    wait: Option<Wait>,
}

pub(crate) struct ObjectResults {
    labels: Vec<Label>,
    /// The first shortfall of each object that has not ended, by its ID.
    shortfalls: BTreeMap<u64, Shortfall>,
    unreported: Vec<ObjectResult>,
}

impl ObjectResults {
    pub(crate) fn new(labels: Vec<Label>) -> Self {
        Self {
            labels,
            shortfalls: BTreeMap::new(),
            unreported: Vec::new(),
        }
    }

    /// Records the end of a measured write.
    pub(crate) fn on_outcome(&mut self, id: u64, object: &Object, outcome: &Outcome) {
        let (outcome, wait) = match outcome {
            Outcome::Reached(_) | Outcome::Expired => return,
            Outcome::Rejected(_) | Outcome::Failed(_) | Outcome::Vanished => ("failed", None),
            Outcome::TimedOut | Outcome::Abandoned => ("unfinished", current_wait(object)),
            Outcome::NoGeneration | Outcome::SameGeneration | Outcome::HeldBeforeUpdate => {
                ("not-measured", None)
            }
        };
        self.shortfalls
            .entry(id)
            .or_insert(Shortfall { outcome, wait });
    }

    /// Ends an object that is still in progress at the end of the measurement.
    pub(crate) fn on_cut_short(&mut self, id: u64, object: &Object, latencies: &mut Latencies) {
        self.shortfalls.entry(id).or_insert(Shortfall {
            outcome: "pending",
            wait: current_wait(object),
        });
        self.on_end(id, object, latencies);
    }

    pub(crate) fn on_end(&mut self, id: u64, object: &Object, latencies: &mut Latencies) {
        let shortfall = self.shortfalls.remove(&id);
        let latencies =
            latencies.take_of_object(id, shortfall.and_then(|shortfall| shortfall.wait));
        if object.created_ns == 0 || !object.is_measured(Write::Create) {
            return;
        }
        self.unreported.push(ObjectResult {
            namespace: object.namespace.clone(),
            name: object.name.clone(),
            labels: self.labels.clone(),
            start_ns: object.created_ns,
            latencies,
            outcome: shortfall
                .map_or("succeeded", |shortfall| shortfall.outcome)
                .to_owned(),
        });
        if self.unreported.len() >= MAX_UNREPORTED {
            self.flush();
        }
    }

    pub(crate) fn flush(&mut self) {
        if !self.unreported.is_empty() {
            tracking::report_object_results(&std::mem::take(&mut self.unreported));
        }
    }
}

/// Returns `None` unless the object waits for the controller. After its deadline, nothing is known about the object.
fn current_wait(object: &Object) -> Option<Wait> {
    let end_ns = run::now_ns().min(object.deadline_ns.unwrap_or(u64::MAX));
    object.is_pending().then(|| Wait {
        write: object.write(),
        age_ns: end_ns.saturating_sub(object.sent_ns),
    })
}
