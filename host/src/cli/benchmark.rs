//! Flags of benchmarks, for `run` and `bench`.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use clap::Args;
use kperf_runtime::Plugin;
use serde_json::Value;

use crate::{benchmark::Benchmark, plugins::files::Files};

/// Flags of benchmarks.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Benchmark")]
pub struct BenchmarkArgs {
    /// Folder below which the plugin may read files, by paths relative to it [default: for a bundled one the folder of
    /// --config, else the working directory; for others none].
    #[arg(long, value_name = "DIR")]
    pub files: Option<PathBuf>,
    /// A second directory that a built-in plugin may read.
    #[arg(skip)]
    pub working_directory: Option<PathBuf>,
    /// A program of this machine that the benchmark may run, as its files name it: hooks of kube-burner. Repeatable.
    #[arg(long, value_name = "PROGRAM")]
    pub allow: Vec<String>,
    /// Leave what the run created; `cleanup --run ID` deletes it later.
    #[arg(long)]
    pub keep: bool,
    /// Print the plan, the existing objects that would be modified or deleted, and missing permissions. Changes nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Longest time the benchmark, or the load, may take. What was measured is in the report, and what a benchmark created
    /// is deleted all the same.
    #[arg(long, value_name = "TIME", value_parser = super::seconds_or_duration)]
    pub timeout: Option<Duration>,
    /// Longest time for deleting what the run created.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = super::seconds_or_duration)]
    pub cleanup_timeout: Duration,
}

impl BenchmarkArgs {
    /// A flag that was given and means nothing to a load, for messages.
    pub(super) fn given(&self) -> Option<&'static str> {
        [(self.keep, "--keep"), (!self.allow.is_empty(), "--allow")]
            .into_iter()
            .find_map(|(given, flag)| given.then_some(flag))
    }

    /// Without `--files`, a bundled plugin reads files beside `file`, its configuration.
    pub(super) fn describe(
        &self,
        plugin: Arc<Plugin>,
        config: Value,
        file: Option<&Path>,
        is_bundled: bool,
    ) -> Benchmark {
        let files = Files::new(self.files.as_deref(), file, is_bundled)
            .with_working_directory(self.working_directory.clone());
        Benchmark {
            keep: self.keep,
            programs: self.allow.clone(),
            dry_run: self.dry_run,
            cleanup_timeout: self.cleanup_timeout,
            ..Benchmark::new(plugin, config, files, is_bundled)
        }
    }
}
