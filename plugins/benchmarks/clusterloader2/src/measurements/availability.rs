//! `APIAvailability`: probes the API server's readiness while the test runs.

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use workload::{label, ms};

use crate::cl2::decode::{Fields, invalid};
use crate::execute::{Execution, Trouble};
use crate::summaries::{ApiAvailability, Availability};

/// Warning shown before the run if the test config requests per-host probes.
pub(super) const LEFT_OUT: &str = "APIAvailability probes only the API server address of the run; individual control plane hosts \
     are not probed";

#[derive(Clone, Debug)]
pub enum Task {
    Start {
        every_ns: u64,
        least_percent: f64,
        /// True if the test config requests probes of each control plane host.
        wants_hosts: bool,
    },
    Pause(bool),
    Gather,
}

pub(crate) struct Probed {
    probe: servers::Probe,
    /// Minimum percentage of probes that must find the server ready.
    least_percent: f64,
}

impl Task {
    pub(super) fn read(verb: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let every_ns = fields.duration_ns("pollFrequency")?.filter(|ns| *ns > 0);
        let least_percent = fields.positive_or_zero("threshold")?;
        let mut wants = |key| Ok::<_, Failure>(fields.boolean(key)? == Some(true));
        let wants_hosts = wants("useHostInternalIPs")? | wants("useHostPublicIPs")?;
        // The remaining fields configure per-host probes, which require pods that can execute commands.
        fields.ignore_rest();
        Ok(match (verb, every_ns) {
            ("start", None) => {
                return Err(invalid(&fields.path_of("pollFrequency"), "is required"));
            }
            ("start", Some(every_ns)) => Some(Self::Start {
                every_ns,
                least_percent,
                wants_hosts,
            }),
            ("pause" | "unpause", _) => Some(Self::Pause(verb == "pause")),
            ("gather", _) => Some(Self::Gather),
            _ => None,
        })
    }

    pub(super) fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), Trouble> {
        match self {
            Self::Start {
                every_ns,
                least_percent,
                ..
            } => execution.started.availability.start(|| {
                Ok(Probed {
                    probe: servers::Probe::start(ms(*every_ns))?,
                    least_percent: *least_percent,
                })
            }),
            Self::Pause(is_paused) => {
                // Pausing a probe that never started does nothing, as in ClusterLoader2.
                if let Ok(probed) = execution.started.availability.get() {
                    probed.probe.pause(*is_paused);
                }
                Ok(())
            }
            Self::Gather => gather(identifier, execution),
        }
    }
}

fn gather(identifier: &str, execution: &mut Execution<'_>) -> Result<(), Trouble> {
    let probed = execution.started.availability.take()?;
    let found = probed.probe.found();
    let all = found.ready + found.not_ready;
    let ready = match all {
        0 => 1.0,
        all => found.ready as f64 / all as f64,
    };
    let labels = [
        label("measurement", identifier),
        label("test", &execution.shared.test.name),
    ];
    let longest = found.longest_not_ready_ns;
    run::report_metric("api_availability", ready, "ratio", &labels);
    run::report_metric("api_unavailable", longest as f64 / 1e9, "seconds", &labels);
    let percent = ready * 100.0;
    let summary = ApiAvailability {
        cluster_metrics: Availability {
            availability_percentage: percent,
            longest_unavailable_period: go_duration::text(longest),
        },
        host_metrics: None,
    };
    execution.document("APIAvailability", &summary);
    if percent < probed.least_percent {
        let message = format!(
            "API server availability was {percent:.2}% over {all} probes, below the threshold of {:.2}%",
            probed.least_percent
        );
        execution.problem("threshold-missed", message);
    }
    Ok(())
}
