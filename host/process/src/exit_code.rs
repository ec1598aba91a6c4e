//! Exit codes. Their table in `docs/reference/cli.md` is generated from this module.

use std::{fmt, process::ExitCode};

use kperf_cluster::api::{ApiFailure, Code};
use kperf_pods::LaunchError;
use kperf_report::{ConditionKind, Outcome, Report};

/// See [`Exit::TABLE`] for the meaning of each code.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[repr(u8)]
pub enum Exit {
    #[default]
    Success = 0,
    Failure = 1,
    Usage = 2,
    NotPassed = 3,
    Target = 4,
    Plugin = 5,
    Output = 6,
    Leftovers = 7,
    NoResult = 8,
    Interrupted = 130,
}

impl Exit {
    /// The meaning of each code, for `--help` and the reference.
    pub const TABLE: &[(Exit, &str)] = &[
        (Exit::Success, "success"),
        (Exit::Failure, "an error that has no more specific code"),
        (
            Exit::Usage,
            "invalid flags, profile or plugin configuration, or an object of the set-up that is invalid or already exists; nothing was measured",
        ),
        (
            Exit::NotPassed,
            "a threshold failed, a benchmark did not pass, `--timeout` cut the work short, or the result is otherwise inconclusive",
        ),
        (
            Exit::Target,
            "the target could not be resolved, reached or authenticated, denied the set-up or a request that a benchmark needs, or was unreachable for longer than `--max-outage`",
        ),
        (
            Exit::Plugin,
            "a plugin could not be loaded or failed, or a benchmark could not finish (for example, it lost the server); the report has the results so far",
        ),
        (
            Exit::Output,
            "the run succeeded, but an output could not be written",
        ),
        (
            Exit::Leftovers,
            "leftover objects could not be listed or deleted; retry with `kperf-host cleanup --run ID`",
        ),
        (
            Exit::NoResult,
            "`net parse`: the output contains no result; the error class is on standard output",
        ),
        (
            Exit::Interrupted,
            "interrupted by Ctrl-C, SIGTERM or a closed terminal; the report has the results so far",
        ),
    ];

    /// The code of a concluded report. A result that only a later version knows must not count as a pass.
    #[must_use]
    pub fn from_report(report: &Report) -> Exit {
        let is_invalid = report.facts.has(ConditionKind::InvalidConfig);
        match report.answer.outcome() {
            Some(Outcome::Error) if is_invalid => Exit::Usage,
            outcome => outcome.map_or(Exit::Failure, Exit::from),
        }
    }

    /// The outcome of a command that an error with this code has ended.
    #[must_use]
    pub fn to_error_outcome(self) -> Outcome {
        match self {
            Exit::Target => Outcome::Unreachable,
            Exit::Plugin => Outcome::Error,
            Exit::Leftovers => Outcome::Leftovers,
            Exit::Interrupted => Outcome::Interrupted,
            _ => Outcome::Incomplete,
        }
    }

    /// Selects the code that takes precedence, if a command has several problems or several runs.
    #[must_use]
    pub fn combine(self, other: Exit) -> Exit {
        std::cmp::max_by_key(self, other, |exit| exit.precedence())
    }

    fn precedence(self) -> u8 {
        match self {
            Exit::Success => 0,
            Exit::Output => 1,
            Exit::NotPassed | Exit::NoResult => 2,
            Exit::Leftovers => 3,
            Exit::Interrupted => 4,
            Exit::Failure => 5,
            Exit::Target => 6,
            Exit::Plugin => 7,
            Exit::Usage => 8,
        }
    }

    /// Adds [`Exit::Output`] unless all outputs were written.
    #[must_use]
    pub fn with_outputs(self, are_written: bool) -> Exit {
        if are_written {
            self
        } else {
            self.combine(Exit::Output)
        }
    }

    /// Creates an error that ends the program with this code.
    pub fn with_error(self, error: impl Into<anyhow::Error>) -> ExitError {
        ExitError {
            exit: self,
            error: error.into(),
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        ExitCode::from(exit as u8)
    }
}

#[derive(Debug)]
pub struct ExitError {
    pub exit: Exit,
    pub error: anyhow::Error,
}

impl ExitError {
    /// Joins the message and its causes with colons.
    #[must_use]
    pub fn to_line(&self) -> String {
        [vec![self.error.to_string()], self.causes()]
            .concat()
            .join(": ")
    }

    /// Omits a cause that the previous message already quotes.
    fn causes(&self) -> Vec<String> {
        let mut previous = self.error.to_string();
        let mut causes = Vec::new();
        for cause in self.error.chain().skip(1) {
            let cause = cause.to_string();
            if !previous.ends_with(&cause) {
                causes.push(cause.clone());
                previous = cause;
            }
        }
        causes
    }
}

impl fmt::Display for ExitError {
    /// Writes one line, followed by the causes, which are numbered if there are several.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.error)?;
        let causes = self.causes();
        for (number, cause) in causes.iter().enumerate() {
            if causes.len() == 1 {
                write!(f, "\n  caused by: {cause}")?;
            } else {
                write!(f, "\n  {}: {cause}", number + 1)?;
            }
        }
        Ok(())
    }
}

impl From<LaunchError> for ExitError {
    fn from(error: LaunchError) -> Self {
        let exit = match &error {
            LaunchError::Group(_)
            | LaunchError::Network(_)
            | LaunchError::Bundle(_)
            | LaunchError::Nodes(_)
            | LaunchError::ServiceAccountNotFound { .. }
            | LaunchError::AlreadyExists { .. } => Exit::Usage,
            LaunchError::MissingPermissions { .. } => Exit::Target,
            LaunchError::Api { failure, .. } => match failure.code {
                Code::Forbidden | Code::Timeout | Code::Throttled => Exit::Target,
                _ if failure.status >= 500 => Exit::Target,
                _ => for_api_failure(failure),
            },
            LaunchError::Stopped => Exit::Interrupted,
            LaunchError::CannotStart { .. }
            | LaunchError::Pods(_)
            | LaunchError::Store(_)
            | LaunchError::TimedOut { .. } => Exit::Failure,
        };
        exit.with_error(error)
    }
}

/// Like `anyhow::bail!`, but returns an error with [`Exit::Usage`].
#[macro_export]
macro_rules! bail_usage {
    ($($message:tt)+) => {
        return Err($crate::exit_code::Exit::Usage.with_error(anyhow::anyhow!($($message)+)))
    };
}
pub use bail_usage;

pub trait OrExit<T> {
    fn or_exit(self, exit: Exit) -> Result<T, ExitError>;
}

impl<T, E: Into<anyhow::Error>> OrExit<T> for Result<T, E> {
    fn or_exit(self, exit: Exit) -> Result<T, ExitError> {
        self.map_err(|error| exit.with_error(error))
    }
}

impl From<Outcome> for Exit {
    fn from(outcome: Outcome) -> Self {
        match outcome {
            Outcome::Completed | Outcome::Passed => Self::Success,
            Outcome::Failed | Outcome::Inconclusive => Self::NotPassed,
            Outcome::Leftovers => Self::Leftovers,
            Outcome::Interrupted => Self::Interrupted,
            Outcome::Unreachable => Self::Target,
            Outcome::Incomplete => Self::Failure,
            // `Outcome::Error`; the enum is non-exhaustive.
            _ => Self::Plugin,
        }
    }
}

#[must_use]
pub fn for_api_failure(failure: &ApiFailure) -> Exit {
    match failure.code {
        Code::Unreachable | Code::Unauthorized => Exit::Target,
        Code::Interrupted => Exit::Interrupted,
        _ => Exit::Failure,
    }
}

#[cfg(test)]
mod tests;
