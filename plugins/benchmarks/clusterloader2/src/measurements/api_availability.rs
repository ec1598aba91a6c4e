//! `APIAvailability`: probes the API server's readiness while the test runs.

use kperf_formats::go_duration;
use kperf_sdk::benchmark::prelude::*;
use workload::{label, ms};

use crate::summary_files::{ApiAvailability, Availability};
use crate::test_config::decode::{Fields, invalid};
use crate::{
    execute::{Execution, StepError},
    names::{code, metric},
};

/// Warning shown before the run if the test config requests per-host probes.
pub(super) const HOST_PROBES_NOTE: &str = "APIAvailability probes only the API server URL that the run connects to; individual control plane hosts \
     are not probed";
pub(super) const HOST_PROBES_SUBJECT: &str = "APIAvailability";

#[derive(Clone, Debug)]
pub enum Task {
    Start {
        interval_ns: u64,
        min_percent: f64,
        /// True if the test config requests probes of each control plane host.
        probe_hosts: bool,
    },
    Pause(bool),
    Gather,
}

pub(crate) struct State {
    probe: servers::Probe,
    /// Minimum percentage of probes that must find the server ready.
    min_percent: f64,
}

impl Task {
    pub(super) fn read(action: &str, fields: &mut Fields<'_>) -> Result<Option<Self>, Failure> {
        let interval_ns = fields.duration_ns("pollFrequency")?.filter(|ns| *ns > 0);
        let min_percent = fields.non_negative("threshold")?;
        let mut is_enabled = |key| Ok::<_, Failure>(fields.boolean(key)? == Some(true));
        let probe_hosts = is_enabled("useHostInternalIPs")? | is_enabled("useHostPublicIPs")?;
        // The remaining fields configure per-host probes, which require pods that can execute commands.
        fields.ignore_remaining();
        Ok(match (action, interval_ns) {
            ("start", None) => {
                return Err(invalid(&fields.field_path("pollFrequency"), "is required"));
            }
            ("start", Some(interval_ns)) => Some(Self::Start {
                interval_ns,
                min_percent,
                probe_hosts,
            }),
            ("pause" | "unpause", _) => Some(Self::Pause(action == "pause")),
            ("gather", _) => Some(Self::Gather),
            _ => None,
        })
    }

    pub(super) fn run(
        &self,
        identifier: &str,
        execution: &mut Execution<'_>,
    ) -> Result<(), StepError> {
        match self {
            Self::Start {
                interval_ns,
                min_percent,
                ..
            } => execution.state.availability.start(|| {
                Ok(State {
                    probe: servers::Probe::start(ms(*interval_ns))?,
                    min_percent: *min_percent,
                })
            }),
            Self::Pause(is_paused) => {
                // Pausing a probe that never started does nothing, as in ClusterLoader2.
                if let Ok(state) = execution.state.availability.get() {
                    state.probe.pause(*is_paused);
                }
                Ok(())
            }
            Self::Gather => gather(identifier, execution),
        }
    }
}

fn gather(identifier: &str, execution: &mut Execution<'_>) -> Result<(), StepError> {
    let state = execution.state.availability.take()?;
    let counts = state.probe.found();
    let total = counts.ready + counts.not_ready;
    let ready_ratio = match total {
        0 => 1.0,
        total => counts.ready as f64 / total as f64,
    };
    let labels = [
        label("measurement", identifier),
        label("test", &execution.shared.test.name),
    ];
    let max_outage_ns = counts.longest_not_ready_ns;
    run::report_metric(metric::API_AVAILABILITY, ready_ratio, "ratio", &labels);
    run::report_metric(
        metric::API_UNAVAILABLE,
        max_outage_ns as f64 / 1e9,
        "seconds",
        &labels,
    );
    let percent = ready_ratio * 100.0;
    let summary = ApiAvailability {
        cluster_metrics: Availability {
            availability_percentage: percent,
            longest_unavailable_period: go_duration::format(max_outage_ns),
        },
        host_metrics: None,
    };
    execution.report_document("APIAvailability", &summary);
    if percent < state.min_percent {
        let message = format!(
            "API server availability was {percent:.2}% over {total} probes, below the threshold of {:.2}%",
            state.min_percent
        );
        execution.report_problem(code::THRESHOLD_MISSED, message);
    }
    Ok(())
}
