//! The running trackers of a class: one for each source, and one for each kind of intermediate owner of its children.
//!
//! A silent watch may be stalled or disconnected. So only a later event or a list shows that nothing has happened.

use std::ops::RangeInclusive;

use kperf_sdk::benchmark::{prelude::*, tracking::ObjectEvent};

use super::{OWN, Observation, RESOURCE_VERSION, Source, Sources};
use crate::ownership::{OWNER_REFERENCES, OwnerReference, Ownership};

/// The minimum time from the end of a list to the next list of the same source.
const LIST_INTERVAL_NS: u64 = 1_000_000_000;
/// A starting API server rejects requests until it has loaded its RBAC roles and custom resources.
const MAX_REJECTED_LISTS: u32 = 10;
/// Unrelated objects in the same namespace may have owners of any number of kinds.
const MAX_OWNER_KINDS: usize = 16;

/// The current objects of one source.
pub(crate) struct Listing {
    pub(crate) source: usize,
    /// The period in which the watch was silent, and for which the list stands in.
    pub(crate) silence_ns: RangeInclusive<u64>,
    pub(crate) observations: Vec<Observation>,
}

/// The watch of one kind.
struct KindWatch {
    options: TrackerOptions,
    tracker: Tracker,
    /// All changes before this time are known, from a live event or from a list.
    synced_ns: u64,
    next_list_ns: u64,
    rejected_lists: u32,
}

impl KindWatch {
    fn start(options: TrackerOptions) -> Result<Self, Failure> {
        let tracker = Tracker::start(&options)?;
        // The first call starts the recording.
        tracker.events()?;
        Ok(Self {
            options,
            tracker,
            synced_ns: 0,
            next_list_ns: 0,
            rejected_lists: 0,
        })
    }

    /// Passes on the events up to `until_ns`. Under a steady stream, the next call gets the events that arrive meanwhile.
    fn poll(
        &mut self,
        until_ns: u64,
        mut on_event: impl FnMut(ObjectEvent),
    ) -> Result<(), Failure> {
        loop {
            let events = self.tracker.events()?;
            let is_last_page = events.last().is_none_or(|last| last.received_ns > until_ns);
            if let Some(live) = events.iter().rfind(|event| event.exact) {
                self.synced_ns = self.synced_ns.max(live.received_ns);
            }
            events.into_iter().for_each(&mut on_event);
            if is_last_page {
                return Ok(());
            }
        }
    }

    /// Returns a stopped tracker with the current objects, and the period of silence that it ends. Returns `None` if the caller
    /// should retry later. Blocks while the server is unreachable, for at most a minute.
    fn list(&mut self) -> Result<Option<(Tracker, RangeInclusive<u64>)>, Failure> {
        let start_ns = run::now_ns();
        if start_ns < self.next_list_ns {
            return Ok(None);
        }
        // A new tracker starts with a list, captures the same fields, and leaves the running watch undisturbed.
        let started = Tracker::start(&self.options);
        self.next_list_ns = run::now_ns() + LIST_INTERVAL_NS;
        let tracker = match started {
            Ok(tracker) => tracker,
            Err(failure)
                if matches!(&*failure.code, "unauthorized" | "forbidden" | "not-found")
                    && self.rejected_lists < MAX_REJECTED_LISTS =>
            {
                self.rejected_lists += 1;
                return Ok(None);
            }
            Err(failure) => return Err(failure),
        };
        tracker.stop();
        self.rejected_lists = 0;
        let silent_since_ns = std::mem::replace(&mut self.synced_ns, start_ns) + 1;
        Ok(Some((tracker, silent_since_ns..=start_ns)))
    }
}

/// Returns the states of the objects in a tracker's list. A list does not show when a state was reached.
fn listed(tracker: &Tracker) -> impl Iterator<Item = ObjectEvent> {
    let received_ns = run::now_ns();
    // An object that has appeared since the recording started has no captures here. Its events follow.
    let has_captures = |record: &ObjectRecord| record.captures.iter().any(|json| !json.is_empty());
    let records = tracker.all_records().filter(has_captures);
    records.map(move |record| ObjectEvent {
        satisfied: Vec::new(),
        namespace: record.namespace,
        name: record.name,
        uid: record.uid,
        received_ns,
        exact: false,
        deleted: false,
        captures: record.captures,
    })
}

/// One event of any watch of a class.
enum Change {
    Own(Observation),
    Child(Observation, Vec<OwnerReference>),
    Owner(ObjectEvent),
}

impl Change {
    fn from_source(source: &Source, event: ObjectEvent) -> Self {
        if source.index == OWN {
            return Self::Own(Observation::new(source, event));
        }
        let owners = OwnerReference::from_captures(&event.captures);
        Self::Child(Observation::new(source, event), owners)
    }

    fn received_ns(&self) -> u64 {
        match self {
            Self::Own(observation) | Self::Child(observation, _) => observation.event.received_ns,
            Self::Owner(event) => event.received_ns,
        }
    }
}

pub(crate) struct Watch {
    /// Empty if the measured objects are not in one namespace.
    namespace: String,
    sources: Vec<(Source, KindWatch)>,
    /// For each of [`Ownership::owner_kinds`], its watch or the reason why it has none.
    owners: Vec<Result<KindWatch, String>>,
    ownership: Ownership,
    /// The result of the next poll.
    observations: Vec<Observation>,
}

impl Watch {
    pub(crate) fn start(sources: &Sources, kind: &Kind, scope: &Scope) -> Result<Self, Failure> {
        let mut watch = Self {
            namespace: scope.namespace.clone(),
            sources: Vec::new(),
            owners: Vec::new(),
            ownership: Ownership::new(kind.clone()),
            observations: Vec::new(),
        };
        for source in sources.iter() {
            let started = KindWatch::start(source.options(kind, scope))?;
            // A measured object may adopt the owner of an existing child, as a claim takes a sandbox from a warm pool.
            if source.index != OWN {
                for event in listed(&started.tracker) {
                    let owners = OwnerReference::from_captures(&event.captures);
                    let mut observation = Observation::new(source, event);
                    observation.event.captures = Vec::new();
                    watch.ownership.on_child(observation, owners);
                }
            }
            watch.sources.push((source.clone(), started));
        }
        watch.watch_new_owner_kinds()?;
        watch.observations.clear();
        Ok(watch)
    }

    /// Returns the new events of the measured objects and of their children, in the order of their arrival.
    pub(crate) fn poll(&mut self) -> Result<Vec<Observation>, Failure> {
        let (mut changes, start_ns) = (Vec::new(), run::now_ns());
        for (source, watch) in &mut self.sources {
            watch.poll(start_ns, |event| {
                changes.push(Change::from_source(source, event));
            })?;
        }
        for watch in self.owners.iter_mut().flatten() {
            watch.poll(start_ns, |event| changes.push(Change::Owner(event)))?;
        }
        changes.sort_by_key(Change::received_ns);
        for change in changes {
            self.apply(change);
        }
        self.watch_new_owner_kinds()?;
        self.ownership.expire(start_ns);
        let mut observations = std::mem::take(&mut self.observations);
        observations.sort_by_key(|observation| observation.event.received_ns);
        Ok(observations)
    }

    fn apply(&mut self, change: Change) {
        let observations = match change {
            Change::Own(observation) => vec![observation],
            Change::Child(observation, owners) => self.ownership.on_child(observation, owners),
            Change::Owner(event) => {
                let owners = OwnerReference::from_captures(&event.captures);
                self.ownership.on_owner(&event, owners)
            }
        };
        self.observations.extend(observations);
    }

    fn apply_owners(&mut self, tracker: &Tracker) {
        for event in listed(tracker) {
            self.apply(Change::Owner(event));
        }
    }

    /// The listed owners may have owners of further kinds, which are watched too.
    fn watch_new_owner_kinds(&mut self) -> Result<(), Failure> {
        while let Some(kind) = self.ownership.owner_kinds.get(self.owners.len()) {
            let started = match self.start_owner_watch(kind) {
                Ok(watch) => {
                    self.apply_owners(&watch.tracker);
                    Ok(watch)
                }
                Err(failure) if matches!(&*failure.code, "interrupted" | "unreachable") => {
                    return Err(failure);
                }
                // The kind may be that of an unrelated object, so it matters only if a child is missing.
                Err(failure) => Err(failure.message),
            };
            self.owners.push(started);
        }
        Ok(())
    }

    fn start_owner_watch(&self, kind: &Kind) -> Result<KindWatch, Failure> {
        if self.owners.len() >= MAX_OWNER_KINDS {
            let message = format!(
                "the children have owners of more than {MAX_OWNER_KINDS} kinds; set `child.selector`"
            );
            return Err(Failure::new("too-many", message));
        }
        if !self.namespace.is_empty() && !cluster::discover(kind)?.namespaced {
            let message = "it is cluster-scoped, so a namespaced object cannot own it";
            return Err(Failure::new("invalid", message));
        }
        let scope = Scope::namespace(&self.namespace);
        let mut options = TrackerOptions::new(&kind.kind, kind.clone(), scope);
        // Every object has a resource version, so `listed` includes the objects without an owner.
        options.capture = Vec::from([OWNER_REFERENCES, RESOURCE_VERSION].map(str::to_owned));
        KindWatch::start(options.milestone(Milestone::new("seen")))
    }

    /// True if all changes up to this time are known.
    pub(crate) fn is_synced(&self, time_ns: u64) -> bool {
        let sources = self.sources.iter().map(|(_, watch)| watch);
        let mut watches = sources.chain(self.owners.iter().flatten());
        watches.all(|watch| watch.synced_ns >= time_ns)
    }

    /// Lists each kind whose watch has delivered nothing since `since_ns`, unless it was just listed.
    pub(crate) fn list_silent(&mut self, since_ns: u64) -> Result<Vec<Listing>, Failure> {
        // The owners come first, so that the listed children have a root.
        for index in 0..self.owners.len() {
            if let Ok(watch) = &mut self.owners[index]
                && watch.synced_ns < since_ns
                && let Some((tracker, _)) = watch.list()?
            {
                self.apply_owners(&tracker);
            }
        }
        let mut listings = Vec::new();
        for source in 0..self.sources.len() {
            if self.sources[source].1.synced_ns < since_ns {
                listings.extend(self.list(source)?);
            }
        }
        Ok(listings)
    }

    /// Returns `None` if the caller should retry later. Blocks while the server is unreachable, for at most a minute.
    pub(crate) fn list(&mut self, index: usize) -> Result<Option<Listing>, Failure> {
        let (source, watch) = &mut self.sources[index];
        let Some((tracker, silence_ns)) = watch.list()? else {
            return Ok(None);
        };
        let mut observations = Vec::new();
        for event in listed(&tracker) {
            let owners = OwnerReference::from_captures(&event.captures);
            let mut observation = Observation::new(source, event);
            if index != OWN {
                let root = self.ownership.root_of_listed(&observation, &owners);
                observation.owner_uid = root.unwrap_or_default();
            }
            observations.push(observation);
        }
        Ok(Some(Listing {
            source: index,
            silence_ns,
            observations,
        }))
    }

    /// Describes what the watch of a child has seen instead of children of the measured objects, if that may explain their absence.
    pub(crate) fn explain_missing_children(&self, index: usize) -> Option<String> {
        let (source, watch) = &self.sources[index];
        let (_, child) = source.child()?;
        let Some((name, chain)) = self.ownership.unattributed_child(index) else {
            let is_empty = watch.tracker.counts().seen == 0;
            let selector = child.selector.as_ref().filter(|_| is_empty)?;
            return Some(format!(
                "no {} matches the selector `{selector}`",
                child.kind
            ));
        };
        let mut parts =
            Vec::from_iter((chain.iter()).map(|owner| format!("is owned by {}", owner.describe())));
        let mut kinds = self.ownership.owner_kinds.iter().zip(&self.owners);
        let last = chain.last();
        parts.push(
            match kinds.find(|(kind, _)| last.is_some_and(|owner| owner.has_kind(kind))) {
                Some((_, Err(reason))) => format!("cannot be watched: {reason}"),
                _ => "has no owner".to_owned(),
            },
        );
        Some(format!("{} {name} {}", child.kind, parts.join(", which ")))
    }

    /// The counters of the tracker of the measured objects.
    pub(crate) fn counts(&self) -> TrackerCounts {
        self.sources[OWN].1.tracker.counts()
    }
}
