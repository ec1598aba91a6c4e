//! Flags for commands that can distribute their load across runners: pods in the cluster or local processes.

use std::sync::Arc;

use clap::{Args, builder::NonEmptyStringValueParser};
use kperf_pods::runner_group::{FlowControl, NAMESPACE};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _, bail_usage},
    terminal::warnings::WarningPrinter,
};
use kperf_workloads::runner_group::Placement;
use serde_json::Value;

use super::{TargetArgs, node_affinity_flags, runner_resource_flags::RunnerResourceArgs};

/// Runner placement. Without these flags, this process generates all the load.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Runners")]
pub struct RunnersArgs {
    /// Generate the load from pods that run this image.
    ///
    /// The image must contain kperf-host. The pods form a runner group in the cluster, which is deleted afterwards.
    /// Without this flag, this process generates the combined load of all runners.
    #[arg(long, value_name = "IMAGE", value_parser = NonEmptyStringValueParser::new())]
    pub runner_image: Option<String>,
    /// API Priority and Fairness (APF) settings for the runners' requests: PRIORITY-LEVEL:MATCHING-PRECEDENCE [default:
    /// workload-low:1000]. Requires --runner-image.
    #[arg(long, value_name = "FLOW", hide_short_help = true)]
    pub runner_flowcontrol: Option<FlowControl>,
    /// Node affinity of the runners: run them on nodes with one of these labels. Repeatable.
    #[arg(
        long,
        value_name = "KEY=VALUE[,VALUE]",
        value_parser = node_affinity_flags::parse_key_values,
        hide_short_help = true
    )]
    pub rg_affinity: Vec<(String, Vec<String>)>,
    #[command(flatten)]
    pub resources: RunnerResourceArgs,
    /// Run the runners as local processes; does not select a local cluster.
    #[arg(long)]
    pub local: bool,
}

impl RunnersArgs {
    /// Returns where the runners run. `None` means that this process generates the load.
    pub fn placement(
        &self,
        target: &TargetArgs,
        warnings: &WarningPrinter,
    ) -> Result<Option<Placement>, ExitError> {
        if let Some(problem) = self.flag_conflict(target) {
            bail_usage!(problem);
        }
        if self.local {
            let target = Arc::new(target.for_local_runners(warnings)?);
            return Ok(Some(Placement::Local(target)));
        }
        let resources = self.resources.to_overrides();
        // Report contradictory flags now: a benchmark starts its runners only after its set-up.
        resources.resolve(&Value::Null).or_exit(Exit::Usage)?;
        let image = self.runner_image.clone();
        Ok(image.map(|image| Placement::Cluster {
            image,
            flow: self.runner_flowcontrol.clone().unwrap_or_default(),
            affinity: node_affinity_flags::to_map(&self.rg_affinity)
                .into_iter()
                .collect(),
            resources,
            namespace: NAMESPACE.to_owned(),
        }))
    }

    fn flag_conflict(&self, target: &TargetArgs) -> Option<&'static str> {
        match self.runner_image {
            None if self.runner_flowcontrol.is_some() => Some(
                "--runner-flowcontrol requires --runner-image: it applies only to runners in the cluster",
            ),
            None if self.resources.is_set() => Some(
                "--runner-requests and --runner-limits require --runner-image: they apply only to runners in the cluster",
            ),
            Some(_) if self.local => Some(
                "--local and --runner-image cannot be used together: runners run either locally or in the cluster",
            ),
            Some(_) if target.sim.is_some() => Some(
                "--runner-image cannot be used with --sim: the simulator does not run pods; use --local instead",
            ),
            Some(_) if target.control_plane.is_some() => Some(
                "--runner-image cannot be used with --control-plane: the local control plane does not run pods; use --local instead",
            ),
            _ => None,
        }
    }
}
