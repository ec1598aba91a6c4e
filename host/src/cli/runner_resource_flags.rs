//! Flags for the resources of runner pods, shared by all commands that start runners.

use clap::Args;
use kperf_workloads::runner_group::{ResourceList, ResourceOverrides};

#[derive(Clone, Debug, Default, Args)]
pub struct RunnerResourceArgs {
    /// Resource requests of each runner pod, or `none` [default: cpu=100m,memory=128Mi].
    ///
    /// Comma-separated RESOURCE=QUANTITY pairs, which override the same resources in a runner group file. A default
    /// applies only to a resource that has neither a request nor a limit. `none` creates pods without requests.
    #[arg(long, value_name = "RESOURCES", hide_short_help = true)]
    pub runner_requests: Option<ResourceList>,
    /// Resource limits of each runner pod, such as memory=1Gi, or `none`.
    ///
    /// Same syntax as --runner-requests. By default there are no limits: CPU throttling adds to the measured latency.
    #[arg(long, value_name = "RESOURCES", hide_short_help = true)]
    pub runner_limits: Option<ResourceList>,
}

impl RunnerResourceArgs {
    pub fn is_set(&self) -> bool {
        self.runner_requests.is_some() || self.runner_limits.is_some()
    }

    pub fn to_overrides(&self) -> ResourceOverrides {
        ResourceOverrides {
            requests: self.runner_requests.clone(),
            limits: self.runner_limits.clone(),
        }
    }
}
