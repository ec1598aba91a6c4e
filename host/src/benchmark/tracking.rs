//! `kperf:benchmark/tracking`: starts the trackers of `kperf_cluster::track` for a plugin, and converts their records.

mod latency;
mod spec;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use kperf_cluster::{
    Session,
    access::grant::Verb,
    api::Resource,
    track::{self, ObjectRecord, TrackError, TrackOptions, Tracker},
};
use kperf_report::{self as report, Severity};
use kperf_runtime::{
    Failure, Label, async_trait,
    benchmark::{
        Latency, MilestoneCount, Stamp, Tracked, TrackerCounts, TrackerHandle, TrackerOptions,
        TrackingHost,
    },
    failure,
};

use super::{
    board::Board,
    host::{Host, of_api, unless_stopped},
    reported::Reported,
};

/// The number of objects that one call returns, and that are read under one lock.
const PAGE: usize = 1000;
/// How long pods may be unschedulable before the reason is shown to the user.
const EXPLAIN_AFTER: Duration = Duration::from_secs(10);
/// Longer timeouts are clamped to this value, because adding them to an `Instant` could overflow.
const LONGEST_WAIT: Duration = Duration::from_secs(30 * 86_400);

#[async_trait]
impl TrackingHost for Host {
    async fn track(&self, options: TrackerOptions) -> Result<Box<dyn TrackerHandle>, Failure> {
        let namespace = &options.within.namespace;
        self.declare_access(&[Verb::List, Verb::Watch], &options.of, namespace);
        let resource = self.watchable(&options).await?;
        let spec = spec::of(&options, &resource)?;
        let track_options = TrackOptions::default();
        let started = Tracker::start(self.target.clone(), &spec, &track_options, self.epoch);
        let started = async { started.await.map_err(to_failure) };
        let tracker = self.unless_stopped(started).await?;
        self.session
            .retries()
            .add("list-watch", tracker.counts().failures);
        let followed = Arc::new(NamedTracker {
            tracker,
            milestones: spec.milestones.into_iter().map(|one| one.name).collect(),
            name: spec.name,
        });
        self.board.follow(&followed);
        Ok(Box::new(PluginTracker {
            followed,
            resource,
            session: Arc::clone(&self.session),
            reported: Arc::clone(&self.reported),
            board: Arc::clone(&self.board),
        }))
    }
}

impl Host {
    /// Resolves the resource and checks the permissions here, because a tracker lists and watches outside the session.
    async fn watchable(&self, options: &TrackerOptions) -> Result<Arc<Resource>, Failure> {
        let (version, kind) = (&options.of.api_version, &options.of.kind);
        let found = self.session.resource(version, kind).await;
        let resource = found.map_err(of_api)?;
        for verb in [Verb::List, Verb::Watch] {
            let namespace = &options.within.namespace;
            let allowed = self.session.allow(verb, &resource, "", namespace, "");
            allowed.map_err(of_api)?;
        }
        Ok(resource)
    }

    /// Warns once about unschedulable pods, regardless of how the benchmark waits for them. Never returns.
    pub(super) async fn explain_waits(&self) {
        let mut since = Instant::now();
        loop {
            tokio::time::sleep(Duration::from_secs(1)).await;
            match self.board.without_node() {
                None => since = Instant::now(),
                Some(_) if since.elapsed() < EXPLAIN_AFTER => {}
                Some(why) => {
                    self.board.warn(&why);
                    self.reported
                        .finding(Severity::Warning, "benchmark/no-node", why);
                    return std::future::pending().await;
                }
            }
        }
    }
}

/// A tracker with the names that the plugin gave to it and to its milestones. Shared by the plugin and the progress
/// display.
pub(super) struct NamedTracker {
    name: String,
    milestones: Vec<String>,
    tracker: Tracker,
}

impl NamedTracker {
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the number of objects seen, and a summary such as `created 120, scheduled 100, running 80`.
    pub(super) fn progress(&self) -> (u64, String) {
        let counts = self.tracker.counts();
        let reached = self.milestones.iter().zip(&counts.reached);
        let reached: Vec<String> = reached
            .map(|(name, reached)| format!("{name} {reached}"))
            .collect();
        (counts.seen, reached.join(", "))
    }

    pub(super) fn without_node(&self) -> Option<String> {
        self.tracker.counts().without_node()
    }

    fn index(&self, milestone: &str) -> Result<usize, Failure> {
        let found = self.milestones.iter().position(|name| name == milestone);
        found.ok_or_else(|| {
            let message = format!(
                "tracker `{}` has no milestone `{milestone}`; its milestones are {}",
                self.name,
                self.milestones.join(", ")
            );
            failure("invalid", message)
        })
    }

    /// Calls `visit` for every object, one page at a time.
    fn for_each(&self, mut look: impl FnMut(&ObjectRecord)) {
        for first in (0..).step_by(PAGE) {
            let page = self.tracker.objects(first..first + PAGE);
            page.iter().for_each(&mut look);
            if page.len() < PAGE {
                return;
            }
        }
    }

    async fn wait(&self, milestone: &str, count: u64, timeout: Duration) -> Result<(), Failure> {
        let deadline = Instant::now() + timeout.min(LONGEST_WAIT);
        let tracker = &self.tracker;
        let waited = match milestone {
            "present" => {
                let few_are_left = |counts: &track::Counts| counts.alive <= count;
                tracker.wait_for(deadline, few_are_left).await
            }
            "gone" => {
                let enough_are_gone = |counts: &track::Counts| counts.seen - counts.alive >= count;
                tracker.wait_for(deadline, enough_are_gone).await
            }
            name => tracker.wait(self.index(name)?, count, deadline).await,
        }
        .map_err(to_failure)?;
        if waited.reached {
            return Ok(());
        }
        let counts = waited.counts;
        let mut message = format!(
            "tracker `{}`: timed out after {:.1} s waiting for count {count} at `{milestone}`: {} seen, {} present",
            self.name,
            timeout.as_secs_f64(),
            counts.seen,
            counts.alive
        );
        for (name, reached) in self.milestones.iter().zip(&counts.reached) {
            message.push_str(&format!(", {name} {reached}"));
        }
        if let Some(why) = counts.without_node() {
            message.push_str(&format!("; {why}"));
        }
        if let Some(last) = &counts.last_failure {
            message.push_str(&format!("; last watch error: {last}"));
        }
        Err(failure("timeout", message))
    }
}

fn to_failure(error: TrackError) -> Failure {
    let code = match error {
        TrackError::Spec { .. } | TrackError::NoMilestone { .. } => "invalid",
        TrackError::Refused { status: 401, .. } => "unauthorized",
        TrackError::Refused { status: 403, .. } => "forbidden",
        TrackError::Refused { status: 404, .. } => "not-found",
        TrackError::Unavailable { .. } => "unreachable",
        TrackError::TooManyObjects { .. } => "too-large",
        TrackError::Stopped => "interrupted",
        _ => "failed",
    };
    failure(code, error.to_string())
}

/// A tracker owned by the plugin. Its progress is shown until the plugin stops or drops it.
struct PluginTracker {
    followed: Arc<NamedTracker>,
    resource: Arc<Resource>,
    session: Arc<Session>,
    reported: Arc<Reported>,
    board: Arc<Board>,
}

impl PluginTracker {
    /// Returns the timestamps of the request that created an object, or `None` if the run did not create it.
    fn created(&self, object: &ObjectRecord) -> Option<kperf_cluster::Stamp> {
        let stamps = self.session.stamps();
        stamps.get(&self.resource, &object.namespace, &object.name, &object.uid)
    }
}

impl Drop for PluginTracker {
    fn drop(&mut self) {
        self.board.unfollow(&self.followed);
    }
}

#[async_trait]
impl TrackerHandle for PluginTracker {
    fn counts(&self) -> TrackerCounts {
        let counts = self.followed.tracker.counts();
        let milestones = self.followed.milestones.iter().zip(&counts.reached);
        TrackerCounts {
            seen: counts.seen,
            present: counts.alive,
            milestones: milestones
                .map(|(name, reached)| MilestoneCount {
                    name: name.clone(),
                    reached: *reached,
                })
                .collect(),
            events: counts.events,
            reconnects: counts.reconnects,
            relists: counts.relists,
        }
    }

    async fn wait(&self, milestone: String, count: u64, timeout_ms: u64) -> Result<(), Failure> {
        let timeout = Duration::from_millis(timeout_ms);
        let waited = self.followed.wait(&milestone, count, timeout);
        unless_stopped(self.session.stop(), waited).await
    }

    fn objects(&self, offset: u64) -> Vec<Tracked> {
        let first = usize::try_from(offset).unwrap_or(usize::MAX);
        let page = first..first.saturating_add(PAGE);
        let objects = self.followed.tracker.objects(page);
        let tracked = objects.iter().map(|object| {
            let created = self.created(object);
            let captures = object.captures.iter();
            Tracked {
                namespace: object.namespace.to_string(),
                name: object.name.clone(),
                uid: object.uid.clone(),
                sent_ns: created.map_or(0, |stamp| stamp.sent_ns),
                answered_ns: created.map_or(0, |stamp| stamp.answered_ns),
                stamps: object
                    .stamps
                    .iter()
                    .map(Option::as_ref)
                    .map(stamp)
                    .collect(),
                captures: captures
                    .map(|value| value.as_deref().unwrap_or_default().to_owned())
                    .collect(),
            }
        });
        tracked.collect()
    }

    fn report_latency(
        &self,
        name: String,
        labels: Vec<Label>,
        from: &str,
        to: &str,
        clock: &str,
    ) -> Result<Latency, Failure> {
        let (values_ns, missing) = self.latencies(from, to, clock)?;
        let labels = labels.into_iter().map(Into::into);
        let distribution = self.reported.distribution(name, labels, values_ns, missing);
        let times = distribution.times;
        let at = |q| times.quantile_ns(q).unwrap_or(0);
        Ok(Latency {
            count: times.count,
            missing,
            min_ns: times.min_ns,
            p50_ns: at(0.5),
            p90_ns: at(0.9),
            p95_ns: at(0.95),
            p99_ns: at(0.99),
            max_ns: times.max_ns,
            mean_ns: times.mean_ns,
        })
    }

    fn report_objects(&self) {
        let milestone = |name: &String| report::Milestone {
            name: name.clone(),
            ..report::Milestone::default()
        };
        let mut table = report::ObjectTable {
            name: self.followed.name.clone(),
            api_version: self.resource.api_version(),
            kind: self.resource.kind.clone(),
            milestones: self.followed.milestones.iter().map(milestone).collect(),
            ..report::ObjectTable::default()
        };
        self.followed.for_each(|object| {
            table.namespaces.push(object.namespace.to_string());
            table.names.push(object.name.clone());
            for (at, milestone) in table.milestones.iter_mut().enumerate() {
                let stamp = stamp(object.stamps.get(at).and_then(Option::as_ref));
                milestone.received_ns.push(stamp.received_ns);
                milestone.api_unix_us.push(stamp.api_unix_us);
            }
        });
        self.reported.objects(table);
    }

    fn stop(&self) {
        self.followed.tracker.stop_soon();
        self.board.unfollow(&self.followed);
    }
}

fn stamp(reached: Option<&track::Stamp>) -> Stamp {
    let api_unix_us = reached.and_then(|stamp| stamp.api_unix_us);
    Stamp {
        // For the plugin, 0 means that the milestone was not reached.
        received_ns: reached.map_or(0, |stamp| stamp.received_ns.max(1)),
        api_unix_us: api_unix_us
            .and_then(|at| u64::try_from(at).ok())
            .unwrap_or(0),
        exact: reached.is_some_and(track::Stamp::exact),
    }
}
