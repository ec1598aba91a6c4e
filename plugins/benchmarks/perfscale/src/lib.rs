//! The `kubevirt_density` benchmark: runs perfscale-load-generator workload files and measures object latencies.
//!
//! The input is a configuration (a workload file with a few additional keys) and its templates. They are converted,
//! without accessing a cluster, to a [`Plan`] of workloads, iterations, namespaces and manifests, with a definition of
//! "running" for each kind. The `execute` module runs the plan and documents the measurements.

mod config;
mod execute;
mod manifest;
mod plan;
mod validated_workload;

pub use config::{
    Config, GlobalConfig, LoadType, Name, ObjectConfig, SingleObjectConfig, WorkloadConfig,
};
pub use manifest::{Manifest, WORKLOAD_LABEL};
pub use plan::{Manifests, ObjectPlan, Plan, WorkloadPlan};
pub use validated_workload::{Churn, NamespaceNaming, Object, TemplateSource, Workload};

use std::collections::BTreeMap;

use kperf_sdk::benchmark::prelude::*;

struct KubevirtDensity;

impl Benchmark for KubevirtDensity {
    type Config = Config;

    fn run(context: RunContext, config: Config) -> Result<Verdict, Failure> {
        let templates = config
            .template_files()?
            .into_iter()
            .map(|file| Ok((file.clone(), run::read_file(&file)?)))
            .collect::<Result<BTreeMap<_, _>, Failure>>()
            .map_err(workload::file_paths::reject_unreadable)?;
        let mut plan = Plan::new(&config, &templates, &context.run_id)?;
        workload::reject_ignored_input(&context, &plan.ignored_input)?;
        // Only `workloads` has a key for the deletion. Otherwise it is the final cleanup, as with `-delete`.
        if config.workloads.is_none()
            && context
                .label(kperf_formats::report_names::KEEP_LABEL)
                .is_some()
        {
            for plan in &mut plan.workloads {
                plan.workload.cleanup = false;
            }
        }
        if context.dry_run {
            return execute::describe(&plan);
        }
        execute::run_plan(&plan)
    }
}

kperf_sdk::export_benchmark!(KubevirtDensity, name = "kubevirt_density");
