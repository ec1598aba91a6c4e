//! Flags of commands whose load may come from runners: as pods of the cluster, or as processes of this machine.

use std::sync::Arc;

use clap::{Args, builder::NonEmptyStringValueParser};
use kperf_pods::group::{FlowControl, NAMESPACE};

use super::{TargetArgs, affinity};
use crate::{
    load::target::TargetChoice,
    process::exit::{Failed, bail_usage},
    runner_group::Placement,
};

/// Where runners run. Without any of these flags the whole load comes from this process.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Runners")]
pub struct RunnersArgs {
    /// Send the load from pods of the cluster with this image, which has kperf-host: a runner group, removed at the
    /// end. Without it the load comes from this process, with as much of everything as the runners have together.
    #[arg(long, value_name = "IMAGE", value_parser = NonEmptyStringValueParser::new())]
    pub runner_image: Option<String>,
    /// API Priority and Fairness of the runners' requests: PRIORITY-LEVEL:MATCHING-PRECEDENCE
    /// [default: workload-low:1000]. With --runner-image.
    #[arg(long, value_name = "FLOW")]
    pub runner_flowcontrol: Option<FlowControl>,
    /// Where runners may run: nodes with one of these labels. Repeatable.
    #[arg(long, value_name = "KEY=VALUE[,VALUE]", value_parser = affinity::key_values)]
    pub rg_affinity: Vec<(String, Vec<String>)>,
    /// Send the load from as many processes of this machine as there are runners.
    #[arg(long)]
    pub local: bool,
}

impl RunnersArgs {
    /// None = the load comes from this process.
    pub fn placement(&self, target: &TargetArgs) -> Result<Option<Placement>, Failed> {
        if let Some(problem) = self.contradiction(target) {
            bail_usage!(problem);
        }
        if self.local {
            let target = Arc::new(target.for_local_runners()?);
            return Ok(Some(Placement::Locally(target)));
        }
        let image = self.runner_image.clone();
        Ok(image.map(|image| Placement::Cluster {
            image,
            flow: self.runner_flowcontrol.clone().unwrap_or_default(),
            affinity: affinity::of(&self.rg_affinity).into_iter().collect(),
            namespace: NAMESPACE.to_owned(),
        }))
    }

    fn contradiction(&self, target: &TargetArgs) -> Option<&'static str> {
        match self.runner_image {
            None if self.runner_flowcontrol.is_some() => {
                Some("--runner-flowcontrol is for runners in the cluster: give --runner-image too")
            }
            Some(_) if self.local => Some(
                "--local and --runner-image: runners run on this machine or in the cluster, not both",
            ),
            Some(_) if target.sim.is_some() => {
                Some("--runner-image: the simulator runs no pods; give --local in its place")
            }
            _ => None,
        }
    }
}

/// The target of a load. Local runners may share a simulator, which the flags alone would start anew.
pub fn target(
    runners: Option<&Placement>,
    args: &TargetArgs,
    is_dry_run: bool,
) -> Result<TargetChoice, Failed> {
    match runners {
        Some(Placement::Locally(local)) => Ok(local.choice().clone()),
        _ => args.choice_for(is_dry_run),
    }
}
