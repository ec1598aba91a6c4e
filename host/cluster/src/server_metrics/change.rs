//! What happened on every instance between two looks.

use std::time::Duration;

use super::{
    counters::Counters,
    sample::{InstanceSample, Sizes},
    scrape::{Scrape, ScrapeFailure},
};

/// One instance between two looks, or over several.
#[derive(Clone, Debug)]
pub struct Change {
    /// Address and port at the last look.
    pub instance: String,
    pub elapsed: Duration,
    /// Cores that the instance may use at once.
    pub cores: Option<u32>,
    /// At the first look.
    pub resident_before: Option<f64>,
    /// At the last look.
    pub resident_after: Option<f64>,
    /// Largest at any of the looks.
    pub resident_max: Option<f64>,
    /// True if the counters began anew: what was counted before is missing.
    pub restarted: bool,
    pub counters: Counters,
    /// At the last look.
    pub sizes: Sizes,
    /// Start of the process at the first and at the last look.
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

    /// True if `next` begins where this one ends.
    fn goes_on_in(&self, next: &Self) -> bool {
        match (self.processes.1, next.processes.0) {
            (Some(ours), Some(theirs)) => ours.total_cmp(&theirs).is_eq(),
            _ => self.instance == next.instance,
        }
    }

    /// Adds the next change of the same instance.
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

    /// Average over the time between the looks.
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
    /// Seen at both looks.
    pub instances: Vec<Change>,
    /// Seen at the second look only, so that it is not known what they did before.
    pub came: Vec<String>,
    /// Seen at the first look only.
    pub went: Vec<String>,
}

impl Changes {
    /// Matches instances by the start of their process, so that another instance behind a load balancer is not taken
    /// for a restart; then by address, if the process is younger than the first look.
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

    /// Replaces `last` by a look in the middle, and returns the changes in between. An instance that only failed this
    /// time stays in `last` as it was: its next answer brings all of it, so that nothing is lost.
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

    /// True if nothing is missing: every instance was seen at both looks, and none began anew.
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

    /// Seats of all instances together, and the storage that they share.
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

    /// Adds the changes of the next interval.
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

/// True if a process began after another sample was taken. Both times are by the server's clock, as ours may be off.
fn started_after(sample: &InstanceSample, earlier: &InstanceSample) -> bool {
    /// The header `date` has whole seconds.
    const SLACK_SECONDS: f64 = 1.5;
    match (sample.start_time, earlier.server_time) {
        (Some(start), Some(then)) => start >= then - SLACK_SECONDS,
        // Without times, the same address has to do.
        _ => true,
    }
}

#[cfg(test)]
mod tests;
