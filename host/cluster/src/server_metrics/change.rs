//! The change in each instance's metrics between two scrapes.

use std::time::Duration;

use super::{
    counters::Counters,
    sample::{InstanceSample, Sizes},
    scrape::{Scrape, ScrapeFailure},
};

/// The change in one instance's metrics between two scrapes, or accumulated over several.
#[derive(Clone, Debug)]
pub struct Change {
    /// Address and port at the last scrape.
    pub instance: String,
    pub elapsed: Duration,
    /// Number of cores that the instance can use.
    pub cores: Option<u32>,
    /// Resident memory at the first scrape.
    pub resident_before: Option<f64>,
    /// Resident memory at the last scrape.
    pub resident_after: Option<f64>,
    /// Maximum resident memory over all scrapes.
    pub resident_max: Option<f64>,
    /// Whether the counters were reset, so that the counts before the reset are missing.
    pub restarted: bool,
    pub counters: Counters,
    /// Gauge values at the last scrape.
    pub sizes: Sizes,
    /// Process start time at the first and at the last scrape.
    processes: (Option<f64>, Option<f64>),
}

impl Change {
    fn between(before: &InstanceSample, after: &InstanceSample) -> Self {
        let same = before.is_same_process(after);
        let (counters, anew) = if same {
            after.counters.since(&before.counters)
        } else {
            (after.counters.clone(), true)
        };
        Self {
            instance: after.instance.clone(),
            elapsed: after.taken.saturating_duration_since(before.taken),
            cores: after.cores(),
            resident_before: before.resident_bytes,
            resident_after: after.resident_bytes,
            resident_max: larger(before.resident_bytes, after.resident_bytes),
            restarted: anew,
            counters,
            sizes: after.sizes.clone(),
            processes: (before.start_time, after.start_time),
        }
    }

    /// Returns whether `next` is the following interval of the same instance.
    fn goes_on_in(&self, next: &Self) -> bool {
        match (self.processes.1, next.processes.0) {
            (Some(ours), Some(theirs)) => ours.total_cmp(&theirs).is_eq(),
            _ => self.instance == next.instance,
        }
    }

    /// Adds the next interval of the same instance.
    pub fn add(&mut self, next: &Self) {
        self.instance.clone_from(&next.instance);
        self.elapsed += next.elapsed;
        self.cores = next.cores.or(self.cores);
        self.resident_after = next.resident_after.or(self.resident_after);
        self.resident_max = larger(self.resident_max, next.resident_max);
        self.restarted |= next.restarted;
        self.counters.add(&next.counters);
        self.sizes.clone_from(&next.sizes);
        self.processes.1 = next.processes.1;
    }

    /// Returns the average number of cores used between the scrapes.
    pub fn cores_used(&self) -> Option<f64> {
        let seconds = self.elapsed.as_secs_f64();
        (seconds > 0.0)
            .then(|| self.counters.cpu_seconds.map(|cpu| cpu / seconds))
            .flatten()
    }
}

fn larger(one: Option<f64>, other: Option<f64>) -> Option<f64> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.max(other)),
        (one, other) => one.or(other),
    }
}

#[derive(Clone, Debug, Default)]
pub struct Changes {
    /// Instances that were present in both scrapes.
    pub instances: Vec<Change>,
    /// Instances that were present only in the second scrape, so that their earlier counts are unknown.
    pub came: Vec<String>,
    /// Instances that were present only in the first scrape.
    pub went: Vec<String>,
}

impl Changes {
    /// Matches instances by process start time, so that a different instance behind a load balancer is not mistaken for
    /// a restart. The remaining instances are matched by address if their process started after the first scrape.
    pub fn between(before: &Scrape, after: &Scrape) -> Self {
        let mut changes = Self::default();
        let mut earlier: Vec<&InstanceSample> = before.samples.iter().collect();
        let mut unmatched = Vec::new();
        for sample in &after.samples {
            match earlier
                .iter()
                .position(|known| known.is_same_process(sample))
            {
                Some(at) => changes
                    .instances
                    .push(Change::between(earlier.swap_remove(at), sample)),
                None => unmatched.push(sample),
            }
        }
        for sample in unmatched {
            let restarted = earlier.iter().position(|known| {
                known.instance == sample.instance && started_after(sample, known)
            });
            match restarted {
                Some(at) => changes
                    .instances
                    .push(Change::between(earlier.swap_remove(at), sample)),
                None => changes.came.push(sample.instance.clone()),
            }
        }
        changes.went = earlier
            .iter()
            .map(|sample| sample.instance.clone())
            .collect();
        changes
            .instances
            .sort_by(|one, other| one.instance.cmp(&other.instance));
        changes
    }

    /// Replaces `last` with an intermediate scrape and returns the delta. If scraping an instance failed, its previous
    /// sample stays in `last`, so that its next successful scrape covers the whole gap.
    pub fn up_to(last: &mut Scrape, mut look: Scrape) -> Self {
        let (silent, answered): (Vec<_>, Vec<_>) = std::mem::take(&mut last.samples)
            .into_iter()
            .partition(|known| {
                let failed = |failure: &ScrapeFailure| failure.instance == known.instance;
                !look
                    .samples
                    .iter()
                    .any(|sample| known.is_same_process(sample))
                    && look.failures.iter().any(failed)
            });
        last.samples = answered;
        let changes = Self::between(last, &look);
        look.samples.extend(silent);
        *last = look;
        changes
    }

    /// Returns whether the delta is complete: every instance was present in both scrapes, and none restarted.
    pub fn is_whole(&self) -> bool {
        self.came.is_empty()
            && self.went.is_empty()
            && !self.instances.is_empty()
            && self.instances.iter().all(|change| !change.restarted)
    }

    /// Sum over all instances.
    pub fn counters(&self) -> Counters {
        let mut all = Counters::default();
        for change in &self.instances {
            all.add(&change.counters);
        }
        all
    }

    /// Returns the seats summed over all instances, and the size of their shared storage.
    pub fn sizes(&self) -> Sizes {
        let mut all = Sizes::default();
        for one in self.instances.iter().map(|change| &change.sizes) {
            for (level, seats) in &one.seats {
                *all.seats.entry(level.clone()).or_default() += seats;
            }
            for (kind, objects) in &one.objects {
                let known = all.objects.entry(kind.clone()).or_default();
                *known = known.max(*objects);
            }
            all.storage_bytes = larger(all.storage_bytes, one.storage_bytes);
        }
        all
    }

    /// Adds the delta of the next interval.
    pub fn add(&mut self, next: &Self) {
        for change in &next.instances {
            match self
                .instances
                .iter_mut()
                .find(|known| known.goes_on_in(change))
            {
                Some(known) => known.add(change),
                None => self.instances.push(change.clone()),
            }
        }
        for (ours, theirs) in [(&mut self.came, &next.came), (&mut self.went, &next.went)] {
            for instance in theirs {
                if !ours.contains(instance) {
                    ours.push(instance.clone());
                }
            }
        }
    }
}

/// Returns whether the process of `sample` started after `earlier` was taken. Compares the server's timestamps, because
/// the local clock may be skewed.
fn started_after(sample: &InstanceSample, earlier: &InstanceSample) -> bool {
    /// The `Date` header has a resolution of one second.
    const SLACK_SECONDS: f64 = 1.5;
    match (sample.start_time, earlier.server_time) {
        (Some(start), Some(then)) => start >= then - SLACK_SECONDS,
        // Without timestamps, rely on the matching address.
        _ => true,
    }
}

#[cfg(test)]
mod tests;
