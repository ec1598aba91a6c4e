//! The flags that every kind of run has.

use std::{path::PathBuf, time::Duration};

use anyhow::Context as _;
use clap::Args;
use kperf_input::overrides::{Overrides, Parameters};
use kperf_plan::Warning;
use kperf_process::exit_code::{Exit, ExitError, OrExit as _, bail_usage};
use kperf_results::threshold::ThresholdSpec;
use kperf_run::{cleanup::CleanupOptions, output::selection::repeated_keys};
use kperf_text::flag;

#[derive(Clone, Debug, Default, Args)]
pub struct ParameterArgs {
    /// Set a variable, or a key of the file or of the plugin's configuration.
    ///
    /// VALUE keeps its text, and gets the type of the field that it fills. If that type is unknown, VALUE is parsed as
    /// JSON if possible. Overrides the file, or else the plugin's default configuration (see `plugin inspect`). Repeatable.
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = "Input")]
    pub sets: Vec<String>,
    /// File with values of variables, like ClusterLoader2's --testoverrides and kube-burner's --user-data. Later files
    /// override earlier ones, and --set overrides all. Repeatable.
    #[arg(long, value_name = "FILE", aliases = ["testoverrides", "user-data"], help_heading = "Input", hide_short_help = true)]
    pub variables: Vec<PathBuf>,
    /// Directory below which plugins and `setup` may read files [default: for built-in plugins, the directory of the input
    /// file or else the working directory; for other plugins, none].
    #[arg(
        long = "files",
        value_name = "DIR",
        help_heading = "Input",
        hide_short_help = true
    )]
    pub files_directory: Option<PathBuf>,
}

impl ParameterArgs {
    pub fn parse(&self) -> Result<Parameters, ExitError> {
        Ok(Parameters {
            sets: Overrides::parse(&self.sets).or_exit(Exit::Usage)?,
            variable_files: self.variables.clone(),
            ..Parameters::default()
        })
    }
}

/// Parses the `--set` flags of a command that has no `--lenient`.
pub fn parse_distinct_sets(sets: &[String]) -> Result<Overrides, ExitError> {
    if let Some(key) = repeated_keys(sets).first() {
        bail_usage!("--set {key} has several values; remove all but one");
    }
    Overrides::parse(sets).or_exit(Exit::Usage)
}

#[derive(Clone, Debug, Default, Args)]
pub struct ThresholdArgs {
    /// Pass/fail threshold, such as 'response p99 < 1s'.
    ///
    /// Thresholds determine the exit code. The syntax is METRIC [QUANTILE] OP LIMIT, for example `errors ratio < 1%` or
    /// `pod_startup p99 <= 5s`. The suffix `over 30s` evaluates every sliding window of that length, and `abort` or
    /// `abort after 1m` ends the run when the threshold fails. `kubernetes-api-slos` sets the Kubernetes API call latency
    /// SLOs. Applies in addition to the file's thresholds. Repeatable.
    #[arg(
        long = "threshold",
        value_name = "EXPRESSION",
        help_heading = "Results"
    )]
    pub thresholds: Vec<String>,
}

impl ThresholdArgs {
    pub fn parse(&self) -> Result<Vec<ThresholdSpec>, ExitError> {
        parse_thresholds(&self.thresholds)
    }
}

pub fn parse_thresholds(texts: &[String]) -> Result<Vec<ThresholdSpec>, ExitError> {
    parse_each(texts, |text| {
        ThresholdSpec::parse(text)
            .with_context(|| format!("--threshold {}", kperf_text::shell_quote(text)))
    })
}

#[derive(Clone, Debug, Default, Args)]
pub struct LabelArgs {
    /// Label to record in the report. Repeatable.
    #[arg(long = "label", value_name = "KEY=VALUE", help_heading = "Results")]
    pub labels: Vec<String>,
}

impl LabelArgs {
    pub fn parse(&self) -> Result<Vec<(String, String)>, ExitError> {
        parse_each(&self.labels, |text| {
            let (key, value) = text
                .split_once('=')
                .with_context(|| format!("{}: expected KEY=VALUE", flag("--label", text)))?;
            Ok((key.to_owned(), value.to_owned()))
        })
    }

    pub fn warnings(&self) -> Vec<Warning> {
        let keys = repeated_keys(&self.labels).into_iter();
        keys.map(|key| {
            format!(
                "--label {key} has several values, and only the last applies; remove the others"
            )
        })
        .map(Warning::Ignored)
        .collect()
    }
}

#[derive(Clone, Debug, Args)]
pub struct CleanupArgs {
    /// Keep the objects that the run created.
    ///
    /// Delete the objects later with `cleanup --run ID`.
    #[arg(long, help_heading = "Run")]
    pub keep: bool,
    /// Delete the objects that the load created, even if the profile has `cleanup: false`.
    ///
    /// Without this flag or `cleanup: true`, kperf's commands, such as `rg run`, leave the objects outside the run's own
    /// namespaces, as kperf does.
    #[arg(
        long,
        conflicts_with = "keep",
        help_heading = "Run",
        hide_short_help = true
    )]
    pub cleanup: bool,
    /// Maximum time for deleting the objects that the run created.
    ///
    /// Each runner group and each node pool has the same time again.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = super::parse_seconds_or_duration, help_heading = "Run", hide_short_help = true)]
    pub cleanup_timeout: Duration,
}

impl CleanupArgs {
    pub fn options(&self) -> CleanupOptions {
        CleanupOptions {
            keep: self.keep,
            timeout: self.cleanup_timeout,
        }
    }
}

/// Parses each value of a flag. A failure is a usage error.
pub fn parse_each<T>(
    texts: &[String],
    parse: impl Fn(&str) -> anyhow::Result<T>,
) -> Result<Vec<T>, ExitError> {
    let results = texts.iter().map(|text| parse(text));
    results.collect::<anyhow::Result<_>>().or_exit(Exit::Usage)
}
