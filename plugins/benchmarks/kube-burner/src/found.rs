//! Selects objects by kind and label selector.

use kperf_sdk::benchmark::prelude::*;
use workload::{Problems, changes, manifest, ms};

use crate::{
    file::Job,
    pace::{Limiter, PacedBulk},
};

/// Interval between progress updates.
const NEWS_MS: u64 = 2_000;

/// Fields captured from each object, in this order.
const CAPTURES: [&str; 2] = [
    "/metadata/labels/kube-burner.io~1job-iteration",
    "/metadata/labels/kube-burner.io~1replica",
];

/// Versions to try if the server does not serve the version in the file: kube-burner matches only the API group.
const VERSIONS: [&str; 3] = ["v1", "v2", "v1beta1"];

/// A resource from the server's discovery API.
#[derive(Deserialize)]
pub(crate) struct Served {
    /// The plural name used in URL paths, such as `pods`.
    pub(crate) name: String,
    kind: String,
}

/// Looks up the resource of a kind. kube-burner files may write the kind in lower case.
pub(crate) fn served(kind: &manifest::Kind) -> Option<Served> {
    let root = if kind.group().is_empty() {
        "api"
    } else {
        "apis"
    };
    let call = cluster::Call::fetch(&format!("/{root}/{}", kind.api_version), workload::NOW);
    let mut list: Value = serde_json::from_slice(&workload::reply(&call.ok()?).ok()?.body).ok()?;
    let resources: Vec<Served> = serde_json::from_value(list.get_mut("resources")?.take()).ok()?;
    let is_named = |one: &Served| one.kind.eq_ignore_ascii_case(&kind.kind);
    let mut whole = resources.into_iter().filter(|one| !one.name.contains('/'));
    whole.find(is_named)
}

/// Starts a tracker for a kind. If the server uses another spelling or another version of the group, updates `kind` to
/// match.
pub(crate) fn follow(
    kind: &mut manifest::Kind,
    options: impl Fn(Kind) -> TrackerOptions,
) -> Result<Tracker, Failure> {
    let is_unknown = |started: &Result<Tracker, Failure>| matches!(started, Err(failure) if failure.code == "no-such-kind");
    let started = Tracker::start(&options(Kind::from(&*kind)));
    if !is_unknown(&started) {
        return started;
    }
    if let Some(served) = served(kind).filter(|served| served.kind != kind.kind) {
        kind.kind = served.kind;
        return Tracker::start(&options(Kind::from(&*kind)));
    }
    if kind.group().is_empty() {
        return started;
    }
    for version in VERSIONS {
        let other = manifest::Kind {
            api_version: format!("{}/{version}", kind.group()),
            kind: kind.kind.clone(),
        };
        let found = Tracker::start(&options(Kind::from(&other)));
        if !is_unknown(&found) {
            *kind = other;
            return found;
        }
    }
    started
}

/// Reports an unknown kind as a problem, once per job and kind.
pub(crate) fn note_unknown_kind(job: &Job, unknown: &Failure, problems: &mut Problems) {
    let message = format!("job {}: {}", job.name, unknown.message);
    if !problems.0.contains(&message) {
        problems.add("no-such-kind", message);
    }
}

/// The objects that match a selector, with a watch that detects their deletion.
pub(crate) struct Found {
    pub(crate) kind: manifest::Kind,
    /// An error if the server does not know the kind.
    pub(crate) tracker: Result<Tracker, Failure>,
    pub(crate) objects: Vec<FoundObject>,
}

pub(crate) struct FoundObject {
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// The iteration in which a job created the object. Like `replica`, it is 0 if no job created the object.
    pub(crate) iteration: u64,
    pub(crate) replica: u64,
    /// The full object as JSON, if it was requested and is small enough for the tracker to store.
    pub(crate) stored: String,
}

impl FoundObject {
    fn new(tracked: Tracked) -> Self {
        let number = |at: usize| {
            let text = tracked.captures.get(at);
            text.and_then(|text| text.trim_matches('"').parse().ok())
                .unwrap_or(0)
        };
        Self {
            iteration: number(0),
            replica: number(1),
            stored: tracked.captures.into_iter().nth(2).unwrap_or_default(),
            namespace: tracked.namespace,
            name: tracked.name,
        }
    }
}

impl Found {
    pub(crate) fn by(kind: &manifest::Kind, selector: &str) -> Result<Self, Failure> {
        Self::with(&CAPTURES, kind, selector)
    }

    /// Like [`Self::new`], but also captures the full objects.
    pub(crate) fn whole(kind: &manifest::Kind, selector: &str) -> Result<Self, Failure> {
        let [iteration, replica] = CAPTURES;
        Self::with(&[iteration, replica, ""], kind, selector)
    }

    fn with(captures: &[&str], kind: &manifest::Kind, selector: &str) -> Result<Self, Failure> {
        let mut kind = kind.clone();
        let name = format!("{} with {selector}", kind.kind);
        let tracker = follow(&mut kind, |kind| {
            let within = Scope::everywhere().labels(selector);
            let options = TrackerOptions::new(&name, kind, within)
                .milestone(Milestone::new("deleted").on_deletion());
            (captures.iter()).fold(options, |options, path| options.capture(*path))
        });
        if let Err(failure) = &tracker
            && failure.code != "no-such-kind"
        {
            return Err(failure.clone());
        }
        let objects = tracker.iter().flat_map(workload::tracked::objects);
        let objects = objects.map(FoundObject::new).collect();
        Ok(Self {
            kind,
            tracker,
            objects,
        })
    }

    /// Deletes the objects with foreground propagation, so their dependents are deleted first. Without a limiter, the
    /// rate is unlimited. Returns the number of successful deletions.
    pub(crate) fn delete_in_foreground(
        &self,
        name: &str,
        limiter: Option<&mut Limiter>,
        problems: &mut Problems,
    ) -> Result<u64, Failure> {
        let operations = self.objects.iter().map(|object| {
            let kind = Kind::from(&self.kind);
            let mut deletion = Operation::delete(kind, &object.namespace, &object.name);
            deletion.body = json!({"propagationPolicy": "Foreground"}).to_string();
            deletion
        });
        let count = self.objects.len() as u64;
        let (outcome, failures) = match limiter {
            Some(limiter) => {
                let mut bulk = PacedBulk::new(name.to_owned(), count);
                for operation in operations {
                    bulk.push(limiter, operation)?;
                }
                bulk.finish(limiter)?
            }
            None => {
                let outcome = changes::all(name, None, count, operations.map(Ok))?;
                let failures = changes::failures(name, &outcome);
                (outcome, failures)
            }
        };
        if let Some(message) = failures {
            problems.add("deletion-failed", message);
        }
        Ok(outcome.succeeded)
    }

    pub(crate) fn wait_gone(
        &self,
        count: u64,
        job: &Job,
        problems: &mut Problems,
    ) -> Result<(), Failure> {
        self.wait("gone", count, job, problems)
    }

    pub(crate) fn wait_none_left(&self, job: &Job, problems: &mut Problems) -> Result<(), Failure> {
        self.wait("present", 0, job, problems)
    }

    fn wait(
        &self,
        milestone: &str,
        count: u64,
        job: &Job,
        problems: &mut Problems,
    ) -> Result<(), Failure> {
        let Ok(tracker) = &self.tracker else {
            return Ok(());
        };
        let deadline = run::now_ns().saturating_add(job.max_wait_ns());
        loop {
            let left_ms = ms(deadline.saturating_sub(run::now_ns()));
            match tracker.wait(milestone, count, left_ms.min(NEWS_MS)) {
                Err(failure) if failure.code == "timeout" => {}
                result => return result,
            }
            let counts = tracker.counts();
            let gone = counts.seen - counts.present;
            run::progress("wait for object deletion", gone, counts.seen);
            if left_ms <= NEWS_MS {
                let (left, kind) = (counts.present, &self.kind.kind);
                let message = format!(
                    "timed out waiting for deletion: {left} of {} {kind} objects still exist",
                    counts.seen
                );
                problems.add("deletion-timeout", message);
                return Ok(());
            }
        }
    }
}
