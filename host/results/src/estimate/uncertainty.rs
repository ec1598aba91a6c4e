//! The reasons for the bounds of an estimate, and their remedies.

use std::fmt;

/// Why a measured value may differ from the true value.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Uncertainty {
    /// The load generator sent requests, and so also read responses, up to this many seconds late.
    SendLag { seconds: f64 },
    /// The clients of a closed loop waited for HTTP/2 streams, and may have had to wait as long for the server otherwise.
    StreamWait,
    /// Requests waited in the load generator while its credentials were renewed.
    CredentialWait,
    /// The load generator was the bottleneck, so the server did not receive the planned load.
    UndeliveredLoad,
    /// A replay ended with more unsent requests than it could count.
    UncountedDrops,
    /// A load ended with an error of its generator plugin.
    GeneratorFailed,
    /// This fraction of the requests, iterations or objects has no latency.
    MissingSamples {
        ratio: f64,
        noun: &'static str,
        cause: MissingCause,
    },
    /// A throughput or a cost per object also counts the objects that did not finish.
    UnfinishedObjects,
    /// A quantile comes from a histogram of a server or of a component.
    HistogramBucket,
    /// A latency is the difference of two timestamps in whole seconds.
    TimestampResolution,
    /// A latency starts at an object's first watch event, which follows its creation.
    LateFirstEvent,
    /// A scrape was late or failed.
    ScrapeGap,
    /// The first scrape of the API servers ended after a part of the load had been served.
    LateScrape,
    /// The scraped API servers do not account for the run's requests.
    UnscrapedServer,
    /// A scrape omitted some of the API server's time series.
    OmittedSeries,
    /// An instance of the server or of the component restarted.
    Restart,
    /// The samples cover another period than the run.
    PartialPeriod,
    /// The scrapes also cover time before and after the work, which matters in a short run.
    IdleTime,
    /// A rate includes the wait for the last response or iteration, which matters in a short run.
    LastResponse,
    /// A window lacks the later steps of a workflow, because they were not yet due.
    WorkflowRampUp,
    /// Such a ramp-up lasted until the end of its spec, so the full rate is unknown.
    UnfinishedRampUp,
    /// Every client was thinking during a window, in which arrivals may have been due.
    NoFreeClient,
    /// A measured load of an incident has no recovery time, or a restarted program has not caught up.
    RecoveryNotObserved,
    /// A load sent nothing while it waited for the timeouts of a period, so it may have missed the recovery.
    PausedLoad,
    /// The load generator or a stall has disturbed a period of an incident.
    UncertainImpact,
    /// A period of an incident has too few responses for a statistic.
    TooFewResponses,
    /// The capacity lies between two steps of a search.
    SearchPrecision,
    /// A growth is fitted to noisy samples.
    ConfidenceInterval { is_heap: bool },
}

/// Why work has no latency.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingCause {
    TimedOut,
    Failed,
    /// A creation failed, and a selector may or may not have matched its objects.
    PossiblyFailed,
    Unfinished,
    /// The work was in progress when the measurement ended, and had not exceeded the limit.
    Pending,
    /// The work finished, but its start or its end was not observed.
    Untimed,
    NeverSent,
    /// The run ended early, and did not wait for the response.
    Abandoned,
}

impl Uncertainty {
    /// The remedy for a value that is not compared with a limit, such as a cell of a table.
    pub(crate) fn remedy_without_limit(&self) -> &'static str {
        match self {
            Self::SendLag { .. } => "give the load generator more CPU",
            Self::HistogramBucket => "use the mean, or a client-side latency",
            Self::TimestampResolution => "use a latency between watch events",
            Self::LateFirstEvent => "create the objects in smaller bursts",
            Self::IdleTime | Self::ConfidenceInterval { .. } => "measure for longer",
            _ => self.remedy(),
        }
    }

    pub fn remedy(&self) -> &'static str {
        match self {
            Self::SendLag { .. } => {
                "give the load generator more CPU, or leave a wider margin to the limit"
            }
            Self::UndeliveredLoad => {
                "follow the warnings of the load generator, lower the rate, or add runners"
            }
            Self::UncountedDrops => "add clients, or lower the load",
            Self::StreamWait => "raise --conns (`conns` in a profile)",
            Self::CredentialWait => {
                "use credentials that outlast the run, or limit the service time"
            }
            Self::GeneratorFailed => "fix the error of the generator plugin",
            Self::MissingSamples { cause, .. } => match cause {
                MissingCause::TimedOut => "raise --deadline or --drain",
                MissingCause::Failed | MissingCause::PossiblyFailed => {
                    "fix the errors, or limit them with a threshold"
                }
                MissingCause::Unfinished => "allow more time for the work to finish",
                MissingCause::Pending => {
                    "make the benchmark wait for its objects, as with kube-burner's waitWhenFinished or perfscale's \
                     iterationCreationWait"
                }
                MissingCause::Untimed => {
                    "use an idle machine, a lower rate, or objects that stay in each state long enough to be observed"
                }
                MissingCause::Abandoned => "run the load to its end",
                MissingCause::NeverSent => "remove or raise a fixed --client, or lower the rate",
            },
            Self::UnfinishedObjects => {
                "fix the cause that the warnings about the objects name, or allow more time for them to finish"
            }
            Self::HistogramBucket => {
                "use the mean, a client-side latency, or a limit with `<=` at a boundary of a bucket"
            }
            Self::TimestampResolution => {
                "use a latency between watch events, or leave a margin of 1 s to the limit"
            }
            Self::LateFirstEvent => {
                "create the objects in smaller bursts, or leave a wider margin to the limit"
            }
            Self::ScrapeGap | Self::PartialPeriod => {
                "check the warnings about the scrapes, or scrape more often during a longer run"
            }
            Self::LateScrape => "measure for longer (--step in a search)",
            Self::UnscrapedServer => {
                "run from a machine that reaches every API server, and after all of them have started"
            }
            Self::OmittedSeries => "use a client-side metric, or a Prometheus query",
            Self::Restart => "find the cause of the restart, and repeat the run",
            Self::ConfidenceInterval { is_heap: true } => {
                "client-go caches each Event for six minutes, so allow 2 MiB for each Event per object and 2 MiB for noise, \
                 or measure for much longer than six minutes"
            }
            Self::IdleTime | Self::ConfidenceInterval { is_heap: false } => {
                "measure for longer, or leave a wider margin to the limit"
            }
            Self::LastResponse => {
                "run the load for much longer than its latency and its think times"
            }
            Self::WorkflowRampUp | Self::UnfinishedRampUp => {
                "make the spec outlast its first iteration by more than one window"
            }
            Self::NoFreeClient => "remove or raise a fixed --client, or lower the rate",
            Self::RecoveryNotObserved => {
                "set a longer `periods.after` in an incident, or else a longer `duration`"
            }
            Self::PausedLoad => "lower --deadline, or let the outage end within `periods.during`",
            Self::UncertainImpact => {
                "repeat the run on a machine with idle CPU cores, or limit `incident_slowdown`"
            }
            Self::TooFewResponses => "fix the errors of the load, or raise its rate",
            Self::SearchPrecision => "lower --precision",
        }
    }
}

impl fmt::Display for Uncertainty {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // The status of the load generator, or its warning, has the figure.
            Self::SendLag { .. } => f.write_str("the load generator was late"),
            Self::UndeliveredLoad => {
                f.write_str("the load generator did not deliver the planned load")
            }
            Self::UncountedDrops => f.write_str("not all dropped requests were counted"),
            Self::StreamWait => f.write_str("requests waited for an HTTP/2 stream"),
            Self::CredentialWait => {
                f.write_str("requests waited while the credentials were renewed")
            }
            Self::GeneratorFailed => f.write_str("a generator plugin failed"),
            Self::MissingSamples { ratio, noun, cause } => {
                if *ratio < 0.01 {
                    f.write_str("less than 1 % of the ")?;
                } else {
                    write!(f, "{:.0} % of the ", ratio * 100.0)?;
                }
                match cause {
                    MissingCause::TimedOut => write!(f, "{noun} timed out"),
                    MissingCause::Failed => write!(f, "{noun} failed or were rejected"),
                    MissingCause::PossiblyFailed => {
                        write!(f, "{noun} may be missing because creations failed")
                    }
                    MissingCause::Unfinished => write!(f, "{noun} did not finish"),
                    MissingCause::Pending => write!(f, "{noun} were still in progress at the end"),
                    MissingCause::Untimed => write!(f, "{noun} were not timed"),
                    MissingCause::Abandoned => {
                        write!(f, "{noun} were abandoned when the run ended early")
                    }
                    MissingCause::NeverSent => write!(f, "scheduled {noun} were never sent"),
                }
            }
            Self::UnfinishedObjects => f.write_str("some objects did not finish"),
            Self::HistogramBucket => f.write_str("a histogram shows only the bucket of a quantile"),
            Self::TimestampResolution => {
                f.write_str("the objects' timestamps have only whole seconds")
            }
            Self::LateFirstEvent => {
                f.write_str("the objects were first seen some time after their create requests")
            }
            Self::ScrapeGap => f.write_str("the metric was not sampled throughout the run"),
            Self::LateScrape => f.write_str("the first scrape missed a part of the load"),
            Self::UnscrapedServer => {
                f.write_str("an API server that received a part of the load was not scraped")
            }
            Self::OmittedSeries => {
                f.write_str("the API server has too many time series to read them all")
            }
            Self::Restart => f.write_str("an instance restarted, which reset its metrics"),
            Self::PartialPeriod => {
                f.write_str("the samples do not cover the same period as the run")
            }
            Self::IdleTime => {
                f.write_str("the scrapes include idle time before and after the work")
            }
            Self::WorkflowRampUp => f.write_str("a workflow was still ramping up"),
            Self::UnfinishedRampUp => f.write_str("the spec ended with the ramp-up of a workflow"),
            Self::NoFreeClient => f.write_str("no client was free to send a request"),
            Self::LastResponse => f.write_str("the rate includes the wait for the last response"),
            Self::RecoveryNotObserved => {
                f.write_str("the run ended before a recovery was observed")
            }
            Self::PausedLoad => {
                f.write_str("the load paused for timeouts at the end of the incident")
            }
            Self::UncertainImpact => f.write_str(
                "the load generator or a stall in the baseline disturbed the measurement",
            ),
            Self::TooFewResponses => f.write_str("a period has too few successful responses"),
            Self::SearchPrecision => f.write_str("a search finds only a range"),
            Self::ConfidenceInterval { .. } => {
                f.write_str("a growth is known only within its confidence interval")
            }
        }
    }
}
