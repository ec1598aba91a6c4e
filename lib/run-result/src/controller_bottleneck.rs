//! The cause of a slow controller, and the advice. A benchmark reports it, and comparisons repeat it.

use kperf_formats::report_names::MetricName;
use kperf_report::{Metric, Report};

use crate::{group_by, named, names::metric};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Cause {
    Workers,
    RateLimit,
    Retries,
    Cpu,
    ApiServer,
    Idle,
}

impl Cause {
    const ALL: [Self; 6] = [
        Self::Workers,
        Self::RateLimit,
        Self::Retries,
        Self::Cpu,
        Self::ApiServer,
        Self::Idle,
    ];

    /// The value of the label `cause`.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Workers => "workers",
            Self::RateLimit => "rate_limit",
            Self::Retries => "retries",
            Self::Cpu => "cpu",
            Self::ApiServer => "apiserver",
            Self::Idle => "idle",
        }
    }

    fn title(self) -> &'static str {
        match self {
            Self::Workers => "too few workers",
            Self::RateLimit => "a client-side rate limit",
            Self::Retries => "retries after errors or conflicts",
            Self::Cpu => "the controller's CPU",
            Self::ApiServer => "the API server",
            Self::Idle => "a wait outside the controller",
        }
    }

    fn advice(self) -> &'static str {
        match self {
            Self::Workers => "Raise the number of workers of this queue",
            Self::RateLimit => {
                "Raise the client's QPS, or send fewer requests per object; more workers will not help"
            }
            Self::Retries => {
                "Fix the errors or conflicts in the controller's log; each one delays its object by a backoff"
            }
            Self::Cpu => "Take a CPU profile with `pprof`, or give the controller more CPU",
            Self::ApiServer => {
                "Check the server's webhooks, APF queues and etcd (-v), or send fewer requests per object"
            }
            Self::Idle => {
                "Check what the objects wait for, such as a quota, another controller or `RequeueAfter`"
            }
        }
    }

    /// A change that helps only if this is the cause.
    fn experiment(self) -> &'static str {
        match self {
            Self::Workers => "double the workers",
            Self::RateLimit => "double the client's QPS",
            Self::Retries => "fix the errors or conflicts",
            Self::Cpu => "give the controller more CPU",
            Self::ApiServer => "use an idle API server without webhooks",
            Self::Idle => "remove any quota or `RequeueAfter`",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Causes {
    Decided(Cause),
    /// The data fit each of these causes, and prove none.
    Candidates(Vec<Cause>),
}

impl Causes {
    pub fn as_slice(&self) -> &[Cause] {
        match self {
            Self::Decided(cause) => std::slice::from_ref(cause),
            Self::Candidates(causes) => causes,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerBottleneck {
    pub causes: Causes,
    /// The work queue in which the objects wait. Empty if they wait outside the queues.
    pub queue: String,
}

impl ControllerBottleneck {
    pub fn from_report(report: &Report) -> Option<Self> {
        let cause = |metric: &Metric| {
            let mut causes = Cause::ALL.into_iter();
            causes.find(|cause| metric.label("cause") == Some(cause.as_str()))
        };
        let first = report.metrics.iter().find(|metric| covers(metric))?;
        let causes = match first.name == metric::CONTROLLER_BOTTLENECK {
            true => Causes::Decided(cause(first)?),
            false => Causes::Candidates(named(report, &first.name).filter_map(cause).collect()),
        };
        let queue = first.label("queue").unwrap_or_default().to_owned();
        Some(Self { causes, queue })
    }

    /// Returns the bottleneck that more than half of the runs have.
    pub fn from_majority(runs: &[Option<Self>]) -> Option<&Self> {
        let groups = group_by(runs, |run| run.as_ref());
        let mut majorities = groups.into_iter();
        let (bottleneck, _) = majorities.find(|(_, group)| 2 * group.len() > runs.len())?;
        Some(bottleneck)
    }

    /// For example ``too few workers (queue `widget`)``. The text can follow "Bottleneck: ".
    pub fn title(&self) -> String {
        let titles = Vec::from_iter(self.causes.as_slice().iter().map(|cause| cause.title()));
        let prefix = match self.causes {
            Causes::Decided(_) => "",
            Causes::Candidates(_) => "undecided, possibly ",
        };
        let queue = match self.queue.as_str() {
            "" => String::new(),
            queue => format!(" (queue `{queue}`)"),
        };
        format!("{prefix}{}{queue}", titles.join(" or "))
    }

    /// Returns a sentence with the change that removes the cause, or with the experiments that separate the candidates.
    pub fn advice(&self) -> String {
        match &self.causes {
            Causes::Decided(cause) => cause.advice().to_owned(),
            Causes::Candidates(causes) => {
                let experiments = Vec::from_iter(causes.iter().map(|cause| cause.experiment()));
                format!("To decide, see what helps: {}", experiments.join(", or "))
            }
        }
    }
}

/// Returns true for the metrics that the conclusion already states.
pub fn covers(metric: &Metric) -> bool {
    matches!(
        &MetricName(&metric.name),
        metric::CONTROLLER_BOTTLENECK | metric::CONTROLLER_BOTTLENECK_CANDIDATE
    )
}
