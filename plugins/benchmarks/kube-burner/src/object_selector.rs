//! Selects objects by kind and label selector.

use kperf_sdk::benchmark::prelude::*;
use workload::{Problems, bulk_operations, manifest, ms};

use crate::{
    config_file::Job,
    names::code,
    rate_limiter::{PacedBulk, RateLimiter},
    watch_scope,
};

/// Interval between progress updates.
const PROGRESS_INTERVAL_MS: u64 = 2_000;

/// Fields captured from each object, in this order.
const CAPTURES: [&str; 2] = [
    "/metadata/labels/kube-burner.io~1job-iteration",
    "/metadata/labels/kube-burner.io~1replica",
];

/// Versions to try if the server does not serve the version in the file: kube-burner matches only the API group.
const FALLBACK_VERSIONS: [&str; 3] = ["v1", "v2", "v1beta1"];

/// A resource from the server's discovery API.
#[derive(Deserialize)]
pub(crate) struct ApiResource {
    /// The plural name used in URL paths, such as `pods`.
    pub(crate) name: String,
    pub(crate) kind: String,
}

/// Looks up the resource of a kind. kube-burner files may write the kind in lower case.
pub(crate) fn discover_resource(kind: &manifest::Kind) -> Option<ApiResource> {
    let root = if kind.group().is_empty() {
        "api"
    } else {
        "apis"
    };
    let reply = workload::fetch(&format!("/{root}/{}", kind.api_version)).ok()?;
    let mut list: Value = serde_json::from_slice(&reply.body).ok()?;
    let resources: Vec<ApiResource> =
        serde_json::from_value(list.get_mut("resources")?.take()).ok()?;
    let matches_kind = |resource: &ApiResource| resource.kind.eq_ignore_ascii_case(&kind.kind);
    let mut top_level = resources
        .into_iter()
        .filter(|resource| !resource.name.contains('/'));
    top_level.find(matches_kind)
}

/// Starts a tracker for a kind. If the server uses another spelling or another version of the group, updates `kind` to
/// match.
pub(crate) fn start_tracker(
    kind: &mut manifest::Kind,
    options: impl Fn(Kind) -> TrackerOptions,
) -> Result<Tracker, Failure> {
    let is_unknown = |result: &Result<Tracker, Failure>| matches!(result, Err(failure) if failure.code == "no-such-kind");
    let result = Tracker::start(&options(Kind::from(&*kind)));
    if !is_unknown(&result) {
        return result;
    }
    if let Some(resource) = discover_resource(kind).filter(|resource| resource.kind != kind.kind) {
        kind.kind = resource.kind;
        return Tracker::start(&options(Kind::from(&*kind)));
    }
    if kind.group().is_empty() {
        return result;
    }
    for version in FALLBACK_VERSIONS {
        let fallback = manifest::Kind {
            api_version: format!("{}/{version}", kind.group()),
            kind: kind.kind.clone(),
        };
        let fallback_result = Tracker::start(&options(Kind::from(&fallback)));
        if !is_unknown(&fallback_result) {
            *kind = fallback;
            return fallback_result;
        }
    }
    result
}

/// Reports an unknown kind as a problem, once per job and kind.
pub(crate) fn report_unknown_kind(job: &Job, failure: &Failure, problems: &mut Problems) {
    let message = format!("job {}: {}", job.name, failure.message);
    if !problems.0.contains(&message) {
        problems.add(code::NO_SUCH_KIND, message);
    }
}

/// The objects that match a selector, with a watch that detects their deletion.
pub(crate) struct Selection {
    pub(crate) kind: manifest::Kind,
    /// An error if the server does not know the kind.
    pub(crate) tracker: Result<Tracker, Failure>,
    pub(crate) objects: Vec<SelectedObject>,
}

pub(crate) struct SelectedObject {
    pub(crate) namespace: String,
    pub(crate) name: String,
    /// The iteration in which a job created the object. Like `replica`, it is 0 if no job created the object.
    pub(crate) iteration: u64,
    pub(crate) replica: u64,
    /// The full object as JSON, if it was requested and is small enough for the tracker to store.
    pub(crate) body: String,
}

impl SelectedObject {
    fn new(tracked: ObjectRecord) -> Self {
        let number = |index: usize| {
            let text = tracked.captures.get(index);
            text.and_then(|text| text.trim_matches('"').parse().ok())
                .unwrap_or(0)
        };
        Self {
            iteration: number(0),
            replica: number(1),
            body: tracked.captures.into_iter().nth(2).unwrap_or_default(),
            namespace: tracked.namespace,
            name: tracked.name,
        }
    }
}

/// How the objects of a selection are deleted.
pub(crate) enum Pacing<'a> {
    Limited(&'a mut RateLimiter),
    Unlimited,
    /// Unlimited, and outside the measurement.
    Cleanup,
}

impl Selection {
    pub(crate) fn new(kind: &manifest::Kind, selector: &str) -> Result<Self, Failure> {
        Self::with_captures(&CAPTURES, kind, selector)
    }

    /// Like [`Self::new`], but also captures the full objects.
    pub(crate) fn with_bodies(kind: &manifest::Kind, selector: &str) -> Result<Self, Failure> {
        let [iteration, replica] = CAPTURES;
        let whole_object = "";
        Self::with_captures(&[iteration, replica, whole_object], kind, selector)
    }

    fn with_captures(
        captures: &[&str],
        kind: &manifest::Kind,
        selector: &str,
    ) -> Result<Self, Failure> {
        let mut kind = kind.clone();
        let name = format!("{} with {selector}", kind.kind);
        let tracker = start_tracker(&mut kind, |kind| {
            let scope = watch_scope::for_kind(&kind).labels(selector);
            let options = TrackerOptions::new(&name, kind, scope)
                .milestone(Milestone::new("deleted").on_deletion());
            (captures.iter()).fold(options, |options, path| options.capture(*path))
        });
        if let Err(failure) = &tracker
            && failure.code != "no-such-kind"
        {
            return Err(failure.clone());
        }
        let objects = tracker
            .iter()
            .flat_map(Tracker::all_records)
            .map(SelectedObject::new)
            .collect();
        Ok(Self {
            kind,
            tracker,
            objects,
        })
    }

    /// Deletes the objects with foreground propagation, so their dependents are deleted first. Returns
    /// the number of successful deletions.
    pub(crate) fn delete_in_foreground(
        &self,
        name: &str,
        pacing: Pacing<'_>,
        problems: &mut Problems,
    ) -> Result<u64, Failure> {
        let operations = self.objects.iter().map(|object| {
            let kind = Kind::from(&self.kind);
            let mut deletion = Operation::delete(kind, &object.namespace, &object.name);
            deletion.body = json!({"propagationPolicy": "Foreground"}).to_string();
            deletion
        });
        let count = self.objects.len() as u64;
        let (outcome, failures) = match pacing {
            Pacing::Limited(limiter) => {
                let mut bulk = PacedBulk::new(name.to_owned(), count);
                for operation in operations {
                    bulk.push(limiter, operation)?;
                }
                bulk.finish(limiter)?
            }
            Pacing::Unlimited | Pacing::Cleanup => {
                let options = bulk_operations::options(name, None);
                let bulk = match pacing {
                    Pacing::Cleanup => Bulk::unmeasured(&options),
                    _ => Bulk::new(&options),
                };
                let outcome = bulk_operations::run_all(&bulk, name, count, operations.map(Ok))?;
                let failures = bulk_operations::failure_message(name, &outcome);
                (outcome, failures)
            }
        };
        if let Some(message) = failures {
            problems.add(code::DELETION_FAILED, message);
        }
        Ok(outcome.succeeded)
    }

    pub(crate) fn wait_for_deletions(
        &self,
        count: u64,
        job: &Job,
        problems: &mut Problems,
    ) -> Result<(), Failure> {
        // The host's milestone `gone` counts deleted objects.
        self.wait("gone", count, job, problems)
    }

    pub(crate) fn wait_until_empty(
        &self,
        job: &Job,
        problems: &mut Problems,
    ) -> Result<(), Failure> {
        // For the host's milestone `present`, the count is a maximum.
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
            let remaining_ms = ms(deadline.saturating_sub(run::now_ns()));
            match tracker.wait(milestone, count, remaining_ms.min(PROGRESS_INTERVAL_MS)) {
                Err(failure) if failure.code == "timeout" => {}
                result => return result,
            }
            let counts = tracker.counts();
            let deleted = counts.seen - counts.present;
            run::progress("wait for object deletion", deleted, counts.seen);
            if remaining_ms <= PROGRESS_INTERVAL_MS {
                let (remaining, kind) = (counts.present, &self.kind.kind);
                let message = format!(
                    "timed out waiting for deletion: {remaining} of {} {kind} objects still exist",
                    counts.seen
                );
                problems.add(code::DELETION_TIMEOUT, message);
                return Ok(());
            }
        }
    }
}
