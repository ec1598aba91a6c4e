//! Watches the objects of a class and their children. The host evaluates the checks, and timestamps the events.
//!
//! A tracker is the host's watch of one kind, and a source describes what one tracker watches. A check is a condition on an
//! object. A capture is a field whose JSON each event includes.
//!
//! A silent watch may be stalled or disconnected. So only a later event or a list shows that nothing has happened.

use std::ops::RangeInclusive;

use kperf_sdk::benchmark::{prelude::*, tracking::ObjectEvent};

use crate::{file::Child, goal::Goal, status_text};

pub(crate) const CONDITIONS: &str = "/status/conditions";
pub(crate) const FINALIZERS: &str = "/metadata/finalizers";
pub(crate) const RESOURCE_VERSION: &str = "/metadata/resourceVersion";
/// Many kinds explain their phase in these fields.
pub(crate) const STATUS_DETAILS: [&str; 2] = ["/status/reason", "/status/message"];
/// The index of the source that has the measured objects themselves.
pub(crate) const OWN: usize = 0;
/// The position of [`CONDITIONS`] in the captures of every source.
const CONDITIONS_CAPTURE: usize = 1;
/// The minimum time from the end of a list to the next list of the same source.
const LIST_INTERVAL_NS: u64 = 1_000_000_000;
/// A starting API server rejects requests until it has loaded its RBAC roles and custom resources.
const MAX_REJECTED_LISTS: u32 = 10;

/// One check of one source.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CheckId {
    pub(crate) source: usize,
    check: usize,
}

/// What one tracker watches.
pub(crate) struct Source {
    index: usize,
    /// The child, after the key of the file that first names it. `None` for the measured objects themselves.
    child: Option<(String, Child)>,
    checks: Vec<Check>,
    /// For a child, the first is the UID of its owner.
    captures: Vec<String>,
}

pub(crate) struct Sources {
    owner_kind: String,
    all: Vec<Source>,
}

/// The state of a measured object, or of one of its children, in one watch event.
#[derive(Clone, Debug)]
pub(crate) struct Observation {
    pub(crate) source: usize,
    pub(crate) event: ObjectEvent,
}

impl Child {
    pub(crate) fn kind(&self) -> Kind {
        Kind::new(&self.api_version, &self.kind)
    }
}

impl Source {
    fn new(index: usize, child: Option<(String, Child)>, first_capture: String) -> Self {
        let captures = [&first_capture, CONDITIONS]
            .into_iter()
            .chain(STATUS_DETAILS);
        Self {
            index,
            child,
            checks: Vec::new(),
            captures: captures.map(str::to_owned).collect(),
        }
    }

    pub(crate) fn add_check(&mut self, check: Check) -> CheckId {
        self.checks.push(check);
        CheckId {
            source: self.index,
            check: self.checks.len() - 1,
        }
    }

    pub(crate) fn capture(&mut self, path: &str) {
        if self.captures.iter().all(|known| known != path) {
            self.captures.push(path.to_owned());
        }
    }

    pub(crate) fn child(&self) -> Option<(&str, &Child)> {
        self.child
            .as_ref()
            .map(|(key, child)| (key.as_str(), child))
    }

    /// `scope` selects the measured objects.
    fn options(&self, kind: &Kind, scope: &Scope) -> TrackerOptions {
        let mut options = match self.child() {
            None => TrackerOptions::new(&kind.kind, kind.clone(), scope.clone()),
            Some((_, child)) => {
                let scope = Scope::namespace(&scope.namespace)
                    .labels(child.selector.clone().unwrap_or_default());
                TrackerOptions::new(&child.kind, child.kind(), scope)
            }
        };
        let checks = self.checks.iter().enumerate();
        options.milestones = checks
            .map(|(index, check)| Milestone::new(format!("check {index}")).when(check.clone()))
            .collect();
        options.capture.clone_from(&self.captures);
        // A tracker needs a milestone, even if all goals are those of children.
        options.milestone(Milestone::new("seen"))
    }
}

impl Sources {
    pub(crate) fn new(owner_kind: String) -> Self {
        let mut own = Source::new(OWN, None, FINALIZERS.to_owned());
        own.capture(RESOURCE_VERSION);
        Self {
            owner_kind,
            all: vec![own],
        }
    }

    pub(crate) fn own(&mut self) -> &mut Source {
        &mut self.all[OWN]
    }

    /// Goals with the same child share a source.
    pub(crate) fn for_goal(&mut self, goal: &Goal) -> &mut Source {
        let is_same =
            |source: &Source| source.child().map(|(_, child)| child) == goal.child.as_ref();
        let index = self.all.iter().position(is_same).unwrap_or(self.all.len());
        if index == self.all.len() {
            let child = goal
                .child
                .clone()
                .map(|child| (format!("{}.child", goal.key), child));
            let owner_uid = format!("/metadata/ownerReferences/[kind={}]/uid", self.owner_kind);
            self.all.push(Source::new(index, child, owner_uid));
        }
        &mut self.all[index]
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Source> {
        self.all.iter()
    }

    /// Returns the JSON of a captured field, if the object has it.
    pub(crate) fn field<'a>(&self, observation: &'a Observation, path: &str) -> Option<&'a str> {
        let paths = &self.all.get(observation.source)?.captures;
        let json = observation
            .event
            .captures
            .get(paths.iter().position(|known| known == path)?)?;
        Some(json.as_str()).filter(|json| !json.is_empty())
    }

    /// Declares the watches in a dry run.
    pub(crate) fn declare(&self, kind: &Kind, scope: &Scope) {
        for source in &self.all {
            Tracker::start(&source.options(kind, scope)).ok();
        }
    }
}

impl Observation {
    /// Each object keeps its latest observations, so their size must not depend on the length of its status.
    fn new(source: usize, mut event: ObjectEvent) -> Self {
        for (index, json) in event.captures.iter_mut().enumerate() {
            match index {
                CONDITIONS_CAPTURE => status_text::shorten_conditions(json),
                _ => status_text::shorten(json),
            }
        }
        Self { source, event }
    }

    /// The state of a listed object. A list does not show when the state was reached.
    fn from_record(source: usize, record: ObjectRecord, received_ns: u64) -> Self {
        let satisfied = record.timestamps.iter().map(Timestamp::is_reached);
        let event = ObjectEvent {
            satisfied: satisfied.collect(),
            namespace: record.namespace,
            name: record.name,
            uid: record.uid,
            received_ns,
            exact: false,
            deleted: false,
            captures: record.captures,
        };
        Self::new(source, event)
    }

    /// The deletion of a measured object that a list no longer has.
    pub(crate) fn deletion(uid: &str, received_ns: u64) -> Self {
        let event = ObjectEvent {
            namespace: String::new(),
            name: String::new(),
            uid: uid.to_owned(),
            received_ns,
            exact: false,
            deleted: true,
            satisfied: Vec::new(),
            captures: Vec::new(),
        };
        Self { source: OWN, event }
    }

    /// A live event of a measured object that satisfies only these checks. Every captured field has the value 1.
    #[cfg(test)]
    pub(crate) fn satisfying(check_ids: &[CheckId], received_ns: u64) -> Self {
        const SLOTS: usize = 16;
        let is_satisfied = |index| check_ids.iter().any(|check_id| check_id.check == index);
        let event = ObjectEvent {
            namespace: String::new(),
            name: String::new(),
            uid: "uid".to_owned(),
            received_ns,
            exact: true,
            deleted: false,
            satisfied: (0..SLOTS).map(is_satisfied).collect(),
            captures: vec!["1".to_owned(); SLOTS],
        };
        Self { source: OWN, event }
    }

    pub(crate) fn satisfies(&self, check_id: CheckId) -> bool {
        self.source == check_id.source && self.event.satisfied.get(check_id.check) == Some(&true)
    }

    /// The UID of the measured object. Empty for a child of another kind of owner.
    pub(crate) fn owner_uid(&self) -> &str {
        match self.source {
            OWN => &self.event.uid,
            _ => self
                .event
                .captures
                .first()
                .map_or("", |json| json.trim_matches('"')),
        }
    }
}

/// The current objects of one source.
pub(crate) struct Listing {
    pub(crate) source: usize,
    /// The period in which the watch was silent, and for which the list stands in.
    pub(crate) silence_ns: RangeInclusive<u64>,
    pub(crate) observations: Vec<Observation>,
}

struct SourceWatch {
    options: TrackerOptions,
    tracker: Tracker,
    /// All changes before this time are known, from a live event or from a list.
    synced_ns: u64,
    next_list_ns: u64,
    rejected_lists: u32,
}

/// The running trackers of a class, in the order of its sources.
pub(crate) struct Watch(Vec<SourceWatch>);

impl Watch {
    pub(crate) fn start(sources: &Sources, kind: &Kind, scope: &Scope) -> Result<Self, Failure> {
        let watches = sources.iter().map(|source| {
            let options = source.options(kind, scope);
            let tracker = Tracker::start(&options)?;
            // The first call starts the recording.
            tracker.events()?;
            Ok(SourceWatch {
                options,
                tracker,
                synced_ns: 0,
                next_list_ns: 0,
                rejected_lists: 0,
            })
        });
        watches.collect::<Result<_, _>>().map(Self)
    }

    /// Returns the new events in the order of their arrival.
    pub(crate) fn poll(&mut self) -> Result<Vec<Observation>, Failure> {
        let (mut observations, start_ns) = (Vec::new(), run::now_ns());
        for (source, watch) in self.0.iter_mut().enumerate() {
            loop {
                let events = watch.tracker.events()?;
                // Under a steady stream, the next call gets the events that arrive meanwhile.
                let is_last_page = events.last().is_none_or(|last| last.received_ns > start_ns);
                if let Some(live) = events.iter().rfind(|event| event.exact) {
                    watch.synced_ns = watch.synced_ns.max(live.received_ns);
                }
                observations.extend(
                    events
                        .into_iter()
                        .map(|event| Observation::new(source, event)),
                );
                if is_last_page {
                    break;
                }
            }
        }
        observations.sort_by_key(|observation| observation.event.received_ns);
        Ok(observations)
    }

    /// True if all changes up to this time are known.
    pub(crate) fn is_synced(&self, time_ns: u64) -> bool {
        self.0.iter().all(|watch| watch.synced_ns >= time_ns)
    }

    /// Lists each source whose watch has delivered nothing since `since_ns`, unless it was just listed.
    pub(crate) fn list_silent(&mut self, since_ns: u64) -> Result<Vec<Listing>, Failure> {
        let mut listings = Vec::new();
        for source in 0..self.0.len() {
            if self.0[source].synced_ns < since_ns {
                listings.extend(self.list(source)?);
            }
        }
        Ok(listings)
    }

    /// Returns `None` if the caller should retry later. Blocks while the server is unreachable, for at most a minute.
    pub(crate) fn list(&mut self, source: usize) -> Result<Option<Listing>, Failure> {
        let (watch, start_ns) = (&mut self.0[source], run::now_ns());
        if start_ns < watch.next_list_ns {
            return Ok(None);
        }
        // A new tracker starts with a list, applies the same checks, and leaves the running watch undisturbed.
        let started = Tracker::start(&watch.options);
        let end_ns = run::now_ns();
        watch.next_list_ns = end_ns + LIST_INTERVAL_NS;
        let tracker = match started {
            Ok(tracker) => tracker,
            Err(failure)
                if matches!(&*failure.code, "unauthorized" | "forbidden" | "not-found")
                    && watch.rejected_lists < MAX_REJECTED_LISTS =>
            {
                watch.rejected_lists += 1;
                return Ok(None);
            }
            Err(failure) => return Err(failure),
        };
        tracker.stop();
        watch.rejected_lists = 0;
        let silent_since_ns = std::mem::replace(&mut watch.synced_ns, start_ns) + 1;
        let observations = tracker
            .all_records()
            .map(|record| Observation::from_record(source, record, end_ns));
        Ok(Some(Listing {
            source,
            silence_ns: silent_since_ns..=start_ns,
            observations: observations.collect(),
        }))
    }

    /// The counters of the tracker of the measured objects.
    pub(crate) fn counts(&self) -> TrackerCounts {
        self.0[OWN].tracker.counts()
    }
}
