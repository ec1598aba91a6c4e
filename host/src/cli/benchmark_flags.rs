//! Benchmark flags shared by `run` and `bench`.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use clap::Args;
use kperf_runtime::Plugin;
use serde_json::Value;

use crate::{benchmark::Benchmark, plugins::file_access::FileAccess, run::cleanup::CleanupOptions};

/// Benchmark flags.
#[derive(Clone, Debug, Args)]
#[command(next_help_heading = "Benchmark")]
pub struct BenchmarkArgs {
    /// Directory from which the plugin may read files, using relative paths [default: for built-in plugins, the
    /// directory of --config or else the working directory; for other plugins, none].
    #[arg(long, value_name = "DIR", hide_short_help = true)]
    pub files: Option<PathBuf>,
    /// A second directory that a built-in plugin may read.
    #[arg(skip)]
    pub working_directory: Option<PathBuf>,
    /// The FILE of `run`, which a third-party plugin may read without `--files`.
    #[arg(skip)]
    pub input_file: Option<PathBuf>,
    /// Local program that the benchmark may run (kube-burner hooks), named as in the benchmark's files. Repeatable.
    #[arg(long, value_name = "PROGRAM", hide_short_help = true)]
    pub allow: Vec<String>,
    /// URL that a third-party benchmark may get, without credentials. Repeatable.
    #[arg(long, value_name = "URL", hide_short_help = true)]
    pub allow_url: Vec<String>,
    /// Keep the objects that the run created.
    ///
    /// Delete the objects later with `cleanup --run ID`.
    #[arg(long)]
    pub keep: bool,
    /// Print the plan without changing anything.
    ///
    /// Also prints the existing objects that would be modified or deleted, and missing permissions.
    #[arg(long)]
    pub dry_run: bool,
    /// Maximum duration of the benchmark or load test.
    ///
    /// After a timeout, partial results are reported and the run's objects are still deleted.
    #[arg(long, value_name = "TIME", value_parser = super::parse_seconds_or_duration)]
    pub timeout: Option<Duration>,
    /// Maximum time for deleting the objects that the run created.
    #[arg(
        long,
        value_name = "TIME",
        default_value = "5m",
        value_parser = super::parse_seconds_or_duration,
        hide_short_help = true
    )]
    pub cleanup_timeout: Duration,
}

impl BenchmarkArgs {
    /// Returns a flag that is set but does not apply to a load test, for error messages.
    pub(super) fn benchmark_only_flag(&self) -> Option<&'static str> {
        [
            (!self.allow.is_empty(), "--allow"),
            (!self.allow_url.is_empty(), "--allow-url"),
        ]
        .into_iter()
        .find_map(|(is_set, flag)| is_set.then_some(flag))
    }

    pub(super) fn cleanup_options(&self) -> CleanupOptions {
        CleanupOptions {
            keep: self.keep,
            timeout: self.cleanup_timeout,
        }
    }

    /// Without `--files`, a built-in plugin may read the directory of its configuration file, `file`.
    pub(super) fn file_access(&self, file: Option<&Path>, is_builtin: bool) -> FileAccess {
        FileAccess::new(self.files.as_deref(), file, is_builtin)
            .with_working_directory(self.working_directory.clone())
            .with_input_file(self.input_file.clone())
    }

    /// Builds the [`Benchmark`], whose configuration file is `file`.
    pub(super) fn to_benchmark(
        &self,
        plugin: Arc<Plugin>,
        config: Value,
        file: Option<&Path>,
        is_builtin: bool,
    ) -> Benchmark {
        let files = self.file_access(file, is_builtin);
        Benchmark {
            keep: self.keep,
            allowed_programs: self.allow.clone(),
            allowed_urls: self.allow_url.clone(),
            config_file: file.map(Path::to_owned),
            dry_run: self.dry_run,
            cleanup_timeout: self.cleanup_timeout,
            ..Benchmark::new(plugin, config, files, is_builtin)
        }
    }
}
