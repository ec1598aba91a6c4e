//! The `kube_burner` benchmark: runs unmodified kube-burner configuration files.
//!
//! ```text
//! loader (Go template → YAML) → config_file (jobs with kube-burner's defaults) → validate, warnings → execute (job by
//! job)
//!   create jobs: create, object_entry, wait, churn; delete, patch, read and kubevirt jobs: existing_objects
//!   preload: pulls images before the first job; measure_only: files without jobs
//!   hooks_and_watchers; measure: latencies; rate_limiter: one token bucket per job; profiles: alerts and metrics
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
//! deleted at the end, except objects that existed before the run. Unsupported features (indexers, measurements that
//! need their own pods) cause a warning.
//!
//! These bugs of kube-burner 2.7.3 are not reproduced: after churn has deleted a namespace that several iterations
//! share, it recreates only some of the iterations; it never runs `beforeChurn`; and it retries rejected requests for
//! hours.

mod beside;
mod check;
mod churn;
mod config;
mod create;
mod dry_run;
mod duration;
mod entry;
mod execute;
mod file;
mod found;
mod health;
mod kubevirt;
mod measure;
mod namespaces;
mod notes;
mod observe;
mod others;
mod pace;
mod preload;
mod profiles;
mod search_path;
mod source;
mod status_path;
mod steps;
mod summary;
mod template;
mod wait;

pub use config::Config;
pub use file::{Churn, File, Job, Object};
pub use source::{ReadFile, Source, read};
pub use template::ObjectTemplate;

use kperf_sdk::benchmark::prelude::*;
use profiles::Profiles;
use search_path::SearchPath;

struct KubeBurner;

impl Benchmark for KubeBurner {
    type Config = Config;

    fn wanted_grants() -> Vec<String> {
        // Jobs delete, patch and read objects of any kind in any namespace. `*:*.*` does not cover secrets and RBAC.
        let named = [
            "*:*.*",
            "*:secrets",
            "*:*.rbac.authorization.k8s.io",
            "create:pods/exec",
        ];
        let named = named.into_iter().map(str::to_owned);
        named.chain(kubevirt::grants()).collect()
    }

    fn run(context: RunContext, config: Config) -> Result<Verdict, Failure> {
        let source = read(&config, &context, &|path| run::read_file(path))?;
        for note in source.notes.iter().chain(&source.missing) {
            findings::warning("left-out", note);
        }
        for note in &source.file.not_measured() {
            findings::warning("not-measured", note);
        }
        let search_path = SearchPath::new(&config);
        let mut profiles =
            Profiles::read(&source.file, &search_path, &|path| run::read_file(path))?;
        profiles.environment = config.environment;
        profiles.check()?;
        if context.dry_run {
            dry_run::run(&context, &source)?;
            return Ok(Verdict::passed("nothing was created"));
        }
        execute::run(&context, &source, &profiles)
    }
}

kperf_sdk::export_benchmark!(KubeBurner);
