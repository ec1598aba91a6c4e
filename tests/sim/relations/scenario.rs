//! The dimensions of the relations: the kinds of run, and the events that decide how a run ends.

/// Declares an enum and the list of its variants, so that the tables cannot omit a variant.
macro_rules! enum_with_list {
    ($(#[$meta:meta])* $name:ident { $($(#[$variant_meta:meta])* $variant:ident,)* }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub(super) enum $name {
            $($(#[$variant_meta])* $variant,)*
        }

        impl $name {
            pub(super) const ALL: &[Self] = &[$(Self::$variant),*];
        }
    };
}

enum_with_list! {
    /// The slow kinds come first, so that they do not delay the end of a test.
    Kind {
        Incident,
        IncidentWithRunners,
        Search,
        Profile,
        Loads,
        LocalRunners,
        RunnerGroup,
        Experiment,
        Operator,
        OperatorFlow,
        KubeBurner,
        ClusterLoader2,
        Perfscale,
        Bench,
        ThirdPartyBenchmark,
    }
}

enum_with_list! {
    Event {
        InvalidInput,
        RejectedCredentials,
        /// An object of the set-up never becomes ready.
        FailedSetup,
        FailedThreshold,
        Abort,
        Timeout,
        FailedPlugin,
        FailedOutput,
        /// An object cannot be deleted before the cleanup times out.
        FailedCleanup,
        Keep,
        SignalInSetup,
        SignalInMeasurement,
        SignalInCleanup,
        ThirdSignalInCleanup,
        KillInCleanup,
    }
}

impl Kind {
    /// Whether the input file has the requests of a load profile.
    pub(super) fn has_load(self) -> bool {
        self.has_common_keys() && !self.is_operator()
    }

    pub(super) fn is_operator(self) -> bool {
        matches!(self, Self::Operator | Self::OperatorFlow)
    }

    /// The files of other tools and kperf's scenarios have no `setup`.
    pub(super) fn has_common_keys(self) -> bool {
        !matches!(
            self,
            Self::KubeBurner | Self::ClusterLoader2 | Self::Perfscale | Self::Bench
        )
    }

    /// Whether the input file is a load profile that runs as written.
    pub(super) fn is_profile(self) -> bool {
        matches!(
            self,
            Self::Profile | Self::Loads | Self::LocalRunners | Self::RunnerGroup | Self::Experiment
        )
    }
}

/// The requests of a load. The other kinds always create objects, except for `bench`, which lists them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Requests {
    Creates,
    /// The server rejects about a quarter of the requests, because their objects have an invalid name.
    CreatesAndFailures,
    /// Also modifies and deletes objects that existed before the run.
    CreatesAndChanges,
    /// Reads two objects, and needs grants for them.
    ThirdPartyGenerator,
}

#[derive(Clone, Debug)]
pub(super) struct Scenario {
    pub(super) kind: Kind,
    pub(super) events: &'static [Event],
    pub(super) requests: Requests,
    pub(super) has_setup: bool,
    pub(super) has_warm_up: bool,
    /// Whether the server fails the deletion of Gadgets for as long as the cleanup is held.
    pub(super) fails_deletions: bool,
    pub(super) thresholds: Vec<&'static str>,
}

impl Scenario {
    /// A threshold that only [`Requests::CreatesAndFailures`] fails.
    pub(super) const NO_ERRORS: &str = "errors ratio < 1%";
    /// A threshold that every run fails, however fast the machine is.
    pub(super) const FEW_REQUESTS: &str = "sent < 6";

    pub(super) fn new(kind: Kind, events: &'static [Event]) -> Self {
        // A search extends its steps for a high latency limit, and for any threshold other than a low percentile.
        let [passing, failing, aborting] = match kind {
            Kind::Search => [
                "response p50 > 1ns",
                "response p50 < 1ns",
                "response p50 < 1ns abort",
            ],
            _ => [Self::NO_ERRORS, Self::FEW_REQUESTS, "sent < 6 abort"],
        };
        let mut thresholds = vec![passing];
        thresholds.extend(events.iter().filter_map(|event| match event {
            Event::FailedThreshold => Some(failing),
            Event::Abort => Some(aborting),
            Event::InvalidInput => Some("respnse p99 < 1s"),
            _ => None,
        }));
        Self {
            kind,
            events,
            requests: Requests::Creates,
            has_setup: kind.has_common_keys(),
            has_warm_up: false,
            fails_deletions: false,
            thresholds,
        }
    }

    pub(super) fn has(&self, event: Event) -> bool {
        self.events.contains(&event)
    }

    pub(super) fn has_any(&self, events: &[Event]) -> bool {
        events.iter().any(|event| self.has(*event))
    }

    /// Whether only an event can end the measurement in time.
    pub(super) fn is_endless(&self) -> bool {
        self.has_any(&[Event::Abort, Event::Timeout, Event::SignalInMeasurement])
    }

    /// Whether the file has a threshold that its benchmark would evaluate after the measurement that an event ends.
    pub(super) fn has_pending_threshold(&self) -> bool {
        use Kind::{ClusterLoader2, Incident, IncidentWithRunners, KubeBurner};
        self.is_endless()
            && [Incident, IncidentWithRunners, KubeBurner, ClusterLoader2].contains(&self.kind)
    }

    pub(super) fn reaches_measurement(&self) -> bool {
        !self.has_any(&[
            Event::InvalidInput,
            Event::RejectedCredentials,
            Event::FailedSetup,
            Event::SignalInSetup,
        ])
    }
}
