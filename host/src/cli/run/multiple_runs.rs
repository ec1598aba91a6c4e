//! Several runs from one command: one per file, or one per test of a suite.

use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, anyhow};
use clap::{Arg, ArgAction, Args as _, Command, FromArgMatches as _};

use super::{RunArgs, input_file::relative_path, load_test::register_credentials};
use crate::{
    input::format_detection::{FileKind, SuiteTest},
    output::live_progress::LiveView,
    plugins::file_access::FileAccess,
    process::{
        exit_code::{Exit, ExitError, OrExit as _},
        shutdown,
    },
};

/// Executes the runs in order, each with its own result files. A failed threshold does not stop later runs. Returns the
/// highest exit code.
pub(super) fn run(runs: Vec<(String, RunArgs)>, live: &LiveView) -> Result<Exit, ExitError> {
    let mut worst = Exit::Success;
    let has_siblings = runs.len() > 1;
    for (number, (name, mut args)) in (1..).zip(runs) {
        if has_siblings {
            args.output = args.output.for_run(number, &name);
        }
        live.print_message(&format!("{name}:"));
        let exit = super::run(args, LiveView::new(live.is_plain()))?;
        worst = worst.max(exit);
        if shutdown::is_requested() && has_siblings {
            return Ok(worst.max(Exit::Interrupted));
        }
        if !matches!(exit, Exit::Success | Exit::NotPassed | Exit::Output) {
            break;
        }
    }
    Ok(worst)
}

impl RunArgs {
    /// Splits the command into one run per file or per test of a suite. Returns `None` for a single run.
    pub(super) fn split_runs(
        &self,
        kind: Option<&FileKind>,
    ) -> Result<Option<Vec<(String, Self)>>, ExitError> {
        let [file] = self.inputs.as_slice() else {
            let runs = self.inputs.iter().map(|file| {
                let args = Self {
                    inputs: vec![file.clone()],
                    ..self.clone()
                };
                (file.display().to_string(), args)
            });
            return Ok((!self.inputs.is_empty()).then(|| runs.collect()));
        };
        let Some(FileKind::Suite { tests, is_builtin }) = kind else {
            return Ok(None);
        };
        if !is_builtin {
            self.check_third_party_suite(tests)
                .with_context(|| file.display().to_string())
                .or_exit(Exit::Usage)?;
        }
        let runs = tests.iter().cloned().map(|test| {
            // The label becomes the test's name in the JUnit report, unless the user overrides it.
            let label = test.name.as_ref().map(|name| format!("test={name}"));
            let name = test.name.unwrap_or_else(|| test.file.display().to_string());
            let args = Self {
                inputs: vec![test.file],
                // The tests of a suite differ in their overrides, so these take precedence over the user's variables.
                variables: [self.variables.clone(), test.variable_files].concat(),
                labels: label.into_iter().chain(self.labels.clone()).collect(),
                ..self.clone()
            };
            (name, args)
        });
        Ok(Some(runs.collect()))
    }

    /// The plugin's declaration selects the values of a suite that are paths, so the plugin must be allowed to read
    /// each of these files itself.
    fn check_third_party_suite(&self, tests: &[SuiteTest]) -> anyhow::Result<()> {
        let directory = self.benchmark.files.as_deref().context(
            "the suite of a third-party plugin requires --files DIR, a directory that contains the files of all tests",
        )?;
        register_credentials(self);
        let files = FileAccess::new(Some(directory), None, false);
        for test in tests {
            for path in std::iter::once(&test.file).chain(&test.variable_files) {
                files
                    .read(&relative_path(path, directory)?)
                    .map_err(|failure| anyhow!(failure.message))?;
            }
        }
        Ok(())
    }
}

/// Prints the plan of a workload file, using the simulator. `variables` and `sets` have the same meaning as for `run`.
pub fn dry_run(
    file: &Path,
    variables: &[PathBuf],
    sets: &[String],
    summary_on_stderr: bool,
    live: &LiveView,
) -> Result<Exit, ExitError> {
    // `--live` conflicts with the global flag `--plain`, so that flag must be defined.
    let plain = Arg::new("plain").long("plain").action(ArgAction::SetTrue);
    let command = RunArgs::augment_args(Command::new("run").arg(plain));
    let variables = variables.iter().map(|path| path.as_os_str());
    let variables = variables.flat_map(|path| [OsStr::new("--variables"), path]);
    let sets = sets
        .iter()
        .flat_map(|set| ["--set", set.as_str()].map(OsStr::new));
    let argv = ["run", "--dry-run"]
        .map(OsStr::new)
        .into_iter()
        .chain(variables)
        .chain(sets)
        .chain([OsStr::new("--"), file.as_os_str()]);
    let matches = command.try_get_matches_from(argv).or_exit(Exit::Usage)?;
    let mut args = RunArgs::from_arg_matches(&matches).or_exit(Exit::Usage)?;
    args.target.is_offline = true;
    args.summary_on_stderr = summary_on_stderr;
    super::run(args, LiveView::new(live.is_plain()))
}
