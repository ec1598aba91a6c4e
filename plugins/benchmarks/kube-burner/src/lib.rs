//! The benchmark `kube_burner`: runs kube-burner's configuration files as they are.
//!
//! ```text
//! file → source (Go template → YAML) → file (jobs with kube-burner's defaults) → check, notes → execute: one job after another
//!   create (entry: a document of a template) ─ wait ─ churn │ others: delete, patch, read, kubevirt
//!   preload: images, before the first job; observe: files without jobs
//!   beside: hooks and watchers; measure: latencies; pace: one token bucket for the whole job; profiles: alerts and metrics
//! ```
//!
//! What is measured, by job:
//!
//! | kind | name | labels |
//! | --- | --- | --- |
//! | distribution | `pod_latency`, `vmi_latency`, `job_latency`, `pvc_latency`, …: from the first event of an object to the event with a condition | `job`, `condition` |
//! | metric, `seconds` | `job_start`, from the start of the run, and `job_elapsed` | `job`, `type`, `iterations`, `qps`, `burst` |
//! | metric, `problems` | `job_problems` | the same |
//! | distribution | `sent_to_ready` and similar times of the objects that a job creates | `job`, `kind` |
//!
//! What differs from kube-burner: times are nanoseconds of this client; rates do not drift, and a rate that was not
//! kept is reported; objects are followed by a watch instead of lists every second; everything is deleted at the end,
//! except what existed before the run. A warning names what is not supported (indexers, measurements that need pods of
//! their own).
//!
//! Bugs of kube-burner 2.7.3 are not copied: after churn has deleted a namespace that several iterations share, it
//! creates only some of them anew; it never runs `beforeChurn`; and it retries for hours what the server refuses.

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
