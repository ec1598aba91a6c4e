//! Enums for the status fields of a report.
//!
//! The fields themselves are strings, so that a reader preserves values that a later host adds. `parse` and the typed
//! accessors return `None` for such values.

use std::fmt;

/// Defines an enum and its conversions to and from the values in a report.
macro_rules! status_enum {
    ($(#[$meta:meta])* $name:ident { $($(#[$doc:meta])* $variant:ident = $value:literal,)+ }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        #[non_exhaustive]
        pub enum $name {
            $($(#[$doc])* $variant,)+
        }

        impl $name {
            /// All variants, in the order of their declaration.
            pub const ALL: &[Self] = &[$(Self::$variant),+];

            /// Returns the value that represents this variant in a report.
            #[must_use]
            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => $value,)+
                }
            }

            /// Parses a value from a report. Returns `None` if the value is unknown.
            #[must_use]
            pub fn parse(value: &str) -> Option<Self> {
                match value {
                    $($value => Some(Self::$variant),)+
                    _ => None,
                }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }
    };
}

status_enum! {
    /// How a run or a phase ended: the field `ended`. Ordered from best to worst.
    #[derive(PartialOrd, Ord)]
    EndState {
        /// Ended as planned.
        Completed = "completed",
        /// Was stopped early.
        Interrupted = "interrupted",
        /// Ended with an error.
        Failed = "failed",
    }
}

status_enum! {
    /// The result of the load generator's self-check: the field `verdict`. Ordered from best to worst.
    #[derive(PartialOrd, Ord)]
    LoadGeneratorStatus {
        /// The load generator did not distort the measurements.
        Ok = "certified",
        /// The load generator may have distorted the measurements.
        Degraded = "suspect",
        /// The requested load was not generated, so the measurements are not valid.
        Saturated = "invalid",
    }
}

status_enum! {
    /// The severity of a finding. Ordered from least to most severe.
    #[derive(PartialOrd, Ord)]
    Severity {
        /// Needs no action.
        Info = "info",
        /// May affect the results.
        Warning = "warning",
        /// A part of the run failed, or its results are not valid.
        Error = "error",
    }
}

status_enum! {
    /// The overall result of a run: the field `answer.outcome`.
    Outcome {
        /// The run completed and had no thresholds.
        Completed = "measured",
        /// All thresholds passed, and so did the benchmark.
        Passed = "passed",
        /// A threshold or the benchmark failed.
        Failed = "missed",
        /// There is not enough data to pass or fail the run.
        Inconclusive = "no-answer",
        /// Objects of the run could not be deleted.
        Leftovers = "left-behind",
        /// The run was stopped early.
        Interrupted = "interrupted",
        /// The server was unreachable, or rejected all credentials.
        Unreachable = "unreachable",
        /// Some results are missing, such as the report of a runner.
        Incomplete = "incomplete",
        /// The run ended with an error.
        Error = "failed",
    }
}

status_enum! {
    /// The result of a benchmark, or of one of its own thresholds. Ordered from best to worst.
    #[derive(PartialOrd, Ord)]
    CriterionStatus {
        /// The criterion held.
        Passed = "passed",
        /// The run does not show whether the criterion held.
        Inconclusive = "inconclusive",
        /// The criterion did not hold.
        Failed = "failed",
    }
}

status_enum! {
    /// Why the status of a threshold does not follow from its value: the field `cause`.
    ThresholdCause {
        /// The load generator was saturated or late, so the threshold was not evaluated.
        GeneratorSaturated = "generator-saturated",
        /// A generator plugin failed, so the threshold was not evaluated.
        GeneratorFailed = "generator-failed",
        /// Work without a sample could change the result, so the threshold was not evaluated.
        MissingSamples = "missing-samples",
        /// No work succeeded, so a latency threshold failed although it has no value.
        NoSuccess = "no-success",
    }
}

impl ThresholdCause {
    /// Returns the `reason` of a threshold with this cause. Its wording may change.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::GeneratorSaturated => "the load generator was saturated or late",
            Self::GeneratorFailed => "a generator plugin failed",
            Self::MissingSamples => "missing samples could change the result",
            Self::NoSuccess => "all of the work failed or did not finish, so there are no samples",
        }
    }
}

status_enum! {
    /// A check of the load generator: the field `check` of a self-check.
    Check {
        /// Actions of a bulk operation waited for its in-flight limit.
        BulkLate = "bulk-late",
        /// The load generator lowered the rate of a bulk operation.
        BulkRate = "bulk-rate",
        /// Requests waited for a DNS lookup or a reconnect.
        ConnectionWait = "connection-wait",
        /// Requests waited for renewed credentials.
        CredentialWait = "credential-wait",
        /// Scheduled requests were never sent.
        Dropped = "dropped",
        /// A generator plugin did not supply requests in time.
        FeedStarved = "feed-starved",
        /// No request of a phase succeeded.
        NoSuccess = "no-success",
        /// The achieved rate was below the target rate.
        RateMissed = "rate-missed",
        /// Requests were sent late, or the process was paused.
        SendLag = "send-lag",
        /// A thread of the load generator lacked CPU time.
        ShardCpu = "shard-cpu",
        /// The machine ran out of sockets or ports.
        SocketLimit = "socket-limit",
        /// Requests waited for an HTTP/2 stream.
        StreamWait = "stream-wait",
        /// The load generator did not keep up with the watch events of tracked objects.
        TrackerCpu = "tracker-cpu",
        /// The count of dropped requests is only a lower bound.
        UncountedDrops = "uncounted-drops",
    }
}

status_enum! {
    /// A condition of a run or a phase: the field `kind` of a condition.
    ConditionKind {
        /// A load had no schedule: each client sent its next request after its last response.
        ClosedLoop = "closed-loop",
        /// An open loop sent requests faster than they completed.
        Backlog = "backlog",
        /// A load did not hold all its watches.
        WatchesNotHeld = "watches-not-held",
        /// A load never sent more than 1% of its scheduled requests.
        LoadNotDelivered = "load-not-delivered",
        /// Admission webhooks failed open in more calls than 1% of the run's writes, and more than once.
        WebhookFailedOpen = "webhook-failed-open",
        /// The run has its own rules, such as those of an incident, so a webhook that failed open does not decide its result.
        FailOpenAccepted = "fail-open-accepted",
        /// Reports or intervals of a load's runners are missing.
        MissingRunners = "missing-runners",
        /// The cluster denied every operation of a check.
        AllDenied = "all-denied",
        /// A threshold aborted the run.
        Aborted = "aborted",
        /// `--timeout` ended the run.
        TimedOut = "timed-out",
        /// The server was unreachable for longer than `--max-outage`.
        ServerUnreachable = "server-unreachable",
        /// A plugin ended with an error.
        PluginFailed = "plugin-failed",
        /// The error of a plugin was a timeout.
        PluginTimedOut = "plugin-timed-out",
        /// A benchmark rejected its configuration.
        InvalidConfig = "invalid-config",
        /// A benchmark could not continue, because the server denied one of its requests or rejected its credentials.
        AccessDenied = "access-denied",
        /// The error of a plugin shows a defect, such as a trap or an exceeded limit. The plugin did not return it.
        PluginCrashed = "plugin-crashed",
        /// An API server restarted between two scrapes.
        ServerRestarted = "server-restarted",
        /// The scraped metrics also cover other runner groups.
        ScrapesCoverOtherGroups = "scrapes-cover-other-groups",
        /// The scraped metrics also cover unmeasured work, such as a warm-up.
        ScrapesCoverUnmeasuredWork = "scrapes-cover-unmeasured-work",
        /// Each threshold of a merged report has the worst result of its own runs.
        SeparateThresholds = "separate-thresholds",
        /// A merge omitted metric values, because there were too many.
        MetricsOmitted = "metrics-omitted",
        /// The report lacks metrics, distributions or phases of a benchmark, which exceeded its size limits.
        MeasurementsOmitted = "measurements-omitted",
        /// A scrape omitted time series of an API server, because there were too many.
        ServerSeriesOmitted = "server-series-omitted",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_results_round_trip_through_their_stable_json_values() {
        let values: Vec<_> = Outcome::ALL
            .iter()
            .map(|outcome| outcome.as_str())
            .collect();
        assert_eq!(
            values.join(" "),
            "measured passed missed no-answer left-behind interrupted unreachable incomplete failed"
        );
        for &outcome in Outcome::ALL {
            assert_eq!(Outcome::parse(outcome.as_str()), Some(outcome));
        }
    }

    #[test]
    fn unknown_values_parse_as_none() {
        assert_eq!(Severity::parse("critical"), None);
        assert_eq!(EndState::parse(""), None);
    }
}
