//! The `kube_burner` benchmark: runs unmodified kube-burner configuration files.
//!
//! ```text
//! config_loader (Go template → YAML) → config_file (jobs with kube-burner's defaults) → validate, unsupported_settings → execute (job by
//! job)
//!   create jobs: create_job, job_objects, readiness_wait, churn; delete, patch, read and kubevirt jobs: existing_object_jobs
//!   preload_images: pulls images before the first job; standalone_measurement: files without jobs
//!   hooks_and_watchers; measure: latencies; rate_limiter: one token bucket per job; prometheus_profiles: alerts and metrics
//! ```
//!
//! Results reported for each job:
//!
//! | kind | name | labels |
//! | --- | --- | --- |
//! | distribution | `pod_latency`, `vmi_latency`, `job_latency`, `pvc_latency`, …: from an object's first watch event to the event that shows the condition | `job`, `condition` |
//! | metric, `seconds` | `job_start`, from the start of the run, and `job_elapsed` | `job`, `type`, `iterations`, `qps`, `burst` |
//! | metric, `problems` | `job_problems` | the same |
//! | distribution | `sent_to_ready` and similar latencies of the objects that a job creates | `job`, `kind` |
//!
//! Differences from kube-burner: latencies are measured in nanoseconds with the client's clock; rates do not drift, and
//! a missed target rate is reported; objects are tracked with a watch instead of a list every second; everything is
//! deleted at the end, except objects that existed before the run. Unsupported features (indexers, some measurements)
//! cause a warning. A file is rejected if one of its thresholds or alerts cannot be evaluated.
//!
//! These bugs of kube-burner 2.7.3 are not reproduced: after churn has deleted a namespace that several iterations
//! share, it recreates only some of the iterations; it never runs `beforeChurn`; and it retries rejected requests for
//! hours.

mod churn;
mod config;
mod config_file;
mod config_loader;
mod create_job;
mod custom_status_paths;
mod dry_run;
mod duration;
mod earlier_runs;
mod execute;
mod existing_object_jobs;
mod expected_objects;
mod file_lookup;
mod health_check;
mod hooks_and_watchers;
mod incremental_load;
mod job_objects;
mod job_summary;
mod kubevirt;
mod measure;
mod names;
mod namespaces;
mod object_selector;
mod object_template;
mod overridden_variables;
mod preload_images;
mod prometheus_profiles;
mod rate_limiter;
mod readiness_wait;
mod standalone_measurement;
mod unsupported_settings;
mod unused_input_vars;
mod validate;
mod watch_scope;

pub use config::Config;
pub use config_file::{Churn, ConfigFile, Job, Object};
pub use config_loader::{LoadedConfig, ReadFile, read};
pub use object_template::ObjectTemplate;

use file_lookup::SearchPath;
use hooks_and_watchers::Watchers;
use kperf_sdk::benchmark::prelude::*;
use prometheus_profiles::Profiles;

use crate::names::code;

struct KubeBurner;

impl Benchmark for KubeBurner {
    type Config = Config;

    fn wanted_grants() -> Vec<String> {
        // Jobs delete, patch and read objects of any kind in any namespace. `*:*.*` does not cover secrets and RBAC.
        let grants = [
            "*:*.*",
            "*:secrets",
            "*:*.rbac.authorization.k8s.io",
            "create:pods/exec",
        ];
        let grants = grants.into_iter().map(str::to_owned);
        grants.chain(kubevirt::grants()).collect()
    }

    fn run(context: RunContext, config: Config) -> Result<Verdict, Failure> {
        let source = read(&config, &context, &|path| run::read_file(path))
            .map_err(workload::file_paths::reject_unreadable)?;
        let mut ignored_input = source.ignored_input.clone();
        if !Watchers::exist(&source.file.jobs) {
            ignored_input.extend(workload::load_flag_messages(&context));
        }
        workload::reject_ignored_input(&context, &ignored_input)?;
        if source.file.global.gc == Some(false) {
            workload::keep_objects();
        }
        for warning in source.warnings.iter().chain(&source.missing_patches) {
            findings::warning(code::LEFT_OUT, warning);
        }
        for note in source.file.notes() {
            findings::info(code::LEFT_OUT, &note);
        }
        for (warning, name) in &source.file.unsupported_measurements() {
            workload::warn_not_measured(name, warning);
        }
        let search_path = SearchPath::new(&config);
        let mut profiles = Profiles::read(&source.file, &search_path, &|path| run::read_file(path))
            .map_err(workload::file_paths::reject_unreadable)?;
        profiles.environment = config.environment;
        profiles.check()?;
        if let Some(namespace) = workload::namespaces::existing(&context) {
            namespaces::check_existing(&context, &source)?;
            watch_scope::restrict(namespace, &source, &context.run_id)?;
        }
        if context.dry_run {
            run::report_fact("renderedDigest", &source.rendered_digest.to_string());
            dry_run::run(&context, &source)?;
            return Ok(Verdict::passed("nothing was created"));
        }
        execute::run(&context, &source, &profiles).map_err(|mut failure| {
            if failure.code == "forbidden" && workload::namespaces::existing(&context).is_none() {
                failure.message +=
                    "; with permissions in only one namespace, pass --namespace NAME";
            }
            failure
        })
    }
}

kperf_sdk::export_benchmark!(KubeBurner, name = "kube_burner");
