//! The benchmark `kubevirt_density`: runs perfscale-load-generator's workload files, and measures how long objects take.
//!
//! Input: a configuration, which is such a file with a few additional keys, and the texts of its templates. They become a
//! [`Plan`] of workloads, iterations, namespaces and manifests, and for every kind of object what "running" means;
//! all this happens without a cluster. `execute` carries out the plan, and documents what it measures.

mod config;
mod execute;
mod file;
mod manifest;
mod plan;

pub use config::{
    Config, GlobalConfig, LoadType, Name, ObjectConfig, SingleObjectConfig, WorkloadConfig,
};
pub use file::{Churn, Namespaces, Object, Source, Workload};
pub use manifest::{Manifest, WORKLOAD_LABEL};
pub use plan::{Manifests, ObjectPlan, Plan, WorkloadPlan};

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
            .collect::<Result<BTreeMap<_, _>, Failure>>()?;
        let plan = Plan::new(&config, &templates, &context.run_id)?;
        if context.dry_run {
            return execute::describe(&context, &plan);
        }
        execute::run_plan(&plan)
    }
}

kperf_sdk::export_benchmark!(KubevirtDensity, name = "kubevirt_density");
