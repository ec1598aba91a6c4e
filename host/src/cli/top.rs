//! `kperf-host top`: lists the most expensive users, user agents and request types of an audit log.
//!
//! The command is short for opening the built-in generator `replay`, which parses the log. With the label
//! `traffic-summary`, the generator returns the sums as the body of its only template.

use std::{
    io::{self, Read},
    path::{Path, PathBuf},
    sync::Arc,
};

use anyhow::{Context as _, anyhow};
use clap::{Args, ValueEnum};
use kperf_generator::Generator;
use kperf_input::{
    open_file::open_finite,
    plugins::{Plugins, shorthands},
};
use kperf_process::{
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::warnings::WarningPrinter,
};
use kperf_results::{
    terminal_summary::render_traffic,
    traffic_summary::{Ranking, TrafficSummary},
};
use kperf_run::Invocation;
use kperf_runtime::{DataFiles, Failure, OpenContext, PluginError, failure};
use kperf_text::file::{self, FileError};
use serde_json::{Value, json};

use crate::cli::{
    table::{self, ListFormat},
    user_selection_flags::UserSelectionArgs,
};

#[derive(Debug, Args)]
#[command(after_long_help = "Examples:
  # Record an audit log with the simulator, or use that of your API server
  kperf-host sim --kubeconfig sim.yaml --audit-log audit.log &
  until [ -e sim.yaml ]; do sleep 1; done
  kperf-host check --kubeconfig sim.yaml --duration 3s
  kill $!
  # List the most expensive users, user agents and request types
  kperf-host top audit.log
  # Omit the requests of system components
  kperf-host top audit.log --exclude-user 'system:kube-*'
  # Print the 20 most frequent of each as JSON
  kperf-host top audit.log --sort-by count -n 20 -o json")]
pub struct TopArgs {
    /// Audit logs, in any format that `run` replays; - reads standard input.
    ///
    /// Several files, such as rotated logs or the logs of several API servers, are counted together.
    #[arg(value_name = "FILE", required = true)]
    pub logs: Vec<PathBuf>,
    /// Sort keys.
    ///
    /// Each key has its own tables. Separate several keys with commas.
    #[arg(
        long,
        value_name = "KEY",
        value_delimiter = ',',
        default_value = "time,count"
    )]
    pub sort_by: Vec<SortKey>,
    /// Number of rows in each table.
    #[arg(long, short = 'n', value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub limit: u16,
    /// Output format.
    #[arg(long, short, value_name = "FORMAT", default_value = "table")]
    pub output: ListFormat,
    #[command(flatten)]
    pub users: UserSelectionArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum SortKey {
    /// Total server time, without watches and other long-running requests.
    Time,
    /// Number of requests.
    Count,
    /// Number of responses with a status of 400 or above.
    Errors,
}

impl SortKey {
    fn ranking(self) -> Ranking {
        match self {
            Self::Time => Ranking::Time,
            Self::Count => Ranking::Count,
            Self::Errors => Ranking::Errors,
        }
    }
}

pub fn run(args: &TopArgs, invocation: &Invocation) -> Result<Exit, ExitError> {
    let rankings: Vec<Ranking> = args.sort_by.iter().map(|key| key.ranking()).collect();
    let summary = summarise(args, invocation)?.ranked(&rankings, args.limit.into());
    let data = serde_json::to_value(&summary).or_exit(Exit::Failure)?;
    let text = render_traffic(&summary, &rankings, args.limit.into());
    table::print(args.output, &kperf_text::sanitise_json(&data), &text)?;
    Ok(Exit::Success)
}

fn summarise(args: &TopArgs, invocation: &Invocation) -> Result<TrafficSummary, ExitError> {
    let mut plugins = Plugins::new(&invocation.plugins).or_exit(Exit::Failure)?;
    let plugin = plugins.load(shorthands::TOP).or_exit(Exit::Plugin)?;
    let name = match args.logs.as_slice() {
        [log] if log != Path::new("-") => log.display().to_string(),
        _ => "the input".to_owned(),
    };
    let config = args
        .users
        .to_overrides()
        .apply(json!({"log": name}), &Value::Null)
        .or_exit(Exit::Usage)?;
    let context = OpenContext {
        shards: 1,
        labels: vec![("traffic-summary", args.limit.to_string()).into()],
        files: Some(Arc::new(ConcatenatedFiles {
            paths: args.logs.clone(),
            warnings: invocation.warnings.clone(),
        })),
        ..OpenContext::default()
    };
    let generator = Generator::open(&plugin, context, &config).map_err(to_exit_error)?;
    let body = generator
        .templates()
        .first()
        .map(|template| &*template.body);
    serde_json::from_slice(body.unwrap_or_default())
        .context("plugin replay returned an invalid traffic summary")
        .or_exit(Exit::Plugin)
}

/// A failure that the plugin returns describes a problem of the input.
fn to_exit_error(error: PluginError) -> ExitError {
    match &error.details().plugin_message {
        Some(message) => Exit::Usage.with_error(anyhow!("{message}")),
        None => Exit::Plugin.with_error(anyhow!("{error}")),
    }
}

/// Presents the user's files to the plugin as one file, under any name.
#[derive(Debug)]
struct ConcatenatedFiles {
    paths: Vec<PathBuf>,
    warnings: WarningPrinter,
}

impl DataFiles for ConcatenatedFiles {
    fn open(&self, _: &str) -> Result<Box<dyn Read + Send>, Failure> {
        let mut all: Box<dyn Read + Send> = Box::new(io::empty());
        for path in &self.paths {
            let content = if path == Path::new("-") {
                file::stream(io::stdin())
            } else {
                open_finite(path).and_then(file::stream)
            };
            let content = content.map_err(|error| {
                let (path, problem) = (path.clone(), error.into());
                failure("invalid", FileError { path, problem }.to_string())
            })?;
            let content = NamedLog {
                content: Box::new(content),
                warnings: self.warnings.clone(),
                path: path.clone(),
            };
            // The last line of a file may lack its line feed.
            all = Box::new(all.chain(content).chain(&b"\n"[..]));
        }
        Ok(all)
    }
}

/// Names its file in errors. A truncated gzip file ends early, as a truncated plain file does.
struct NamedLog {
    content: Box<dyn Read + Send>,
    warnings: WarningPrinter,
    path: PathBuf,
}

impl Read for NamedLog {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.content.read(buffer).or_else(|error| {
            let path = self.path.display();
            if error.kind() != io::ErrorKind::UnexpectedEof {
                return Err(io::Error::new(error.kind(), format!("{path}: {error}")));
            }
            self.warnings.warn(format!(
                "{path} is truncated, so only its first part is counted"
            ));
            Ok(0)
        })
    }
}
