//! The output and exit status of a finished command.

use crate::{ErrorClass, ToolError};

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Exit {
    Code(i32),
    /// Stopped by a signal, such as `SIGTERM`.
    Signal(String),
    /// Killed at its time limit.
    TimedOut,
    /// Unknown, as in results files without an exit status.
    #[default]
    Unknown,
}

/// The input of a parser.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Output {
    /// Standard output, or both streams merged if they were not captured separately.
    pub stdout: String,
    /// Standard error; empty if it was merged into `stdout`.
    pub stderr: String,
    pub exit: Exit,
    /// The client's arguments, without the program name; empty if unknown. Used only for information that the output
    /// lacks, such as the unit of a table without a header.
    pub args: Vec<String>,
    /// True if a part of the output is missing, for example because of a size limit.
    pub clipped: bool,
}

impl Output {
    /// Rejects the output without parsing it if the command timed out or was killed by a signal, or if output is
    /// missing. The tool's messages do not help in these cases: after a signal, newer tools exit with 0 and print
    /// results.
    pub fn check(&self) -> Result<(), ToolError> {
        match &self.exit {
            Exit::TimedOut => {
                let message = "the measurement tool timed out and was killed";
                return Err(ToolError::new(ErrorClass::TimedOut, message));
            }
            Exit::Signal(name) => {
                let message = format!("the measurement tool was killed by {name}");
                return Err(ToolError::new(ErrorClass::Interrupted, message));
            }
            Exit::Code(_) | Exit::Unknown => {}
        }
        if self.clipped {
            return Err(ToolError::truncated(
                "the output of the measurement tool was truncated",
            ));
        }
        if self.stdout.trim().is_empty() && self.stderr.trim().is_empty() {
            let message = match self.exit {
                Exit::Code(code) => {
                    format!("the measurement tool produced no output and exited with status {code}")
                }
                _ => "the measurement tool produced no output".to_owned(),
            };
            return Err(ToolError::new(ErrorClass::Empty, message));
        }
        Ok(())
    }

    /// Rejects the results if the tool exited with a non-zero status. Used when no known error message was found.
    pub fn check_exit_code(&self) -> Result<(), ToolError> {
        match self.exit {
            Exit::Code(code) if code != 0 => {
                let last_line = |text: &str| {
                    text.lines()
                        .map(str::trim)
                        .rfind(|line| !line.is_empty())
                        .map(str::to_owned)
                };
                let message = last_line(&self.stderr)
                    .or_else(|| last_line(&self.stdout))
                    .unwrap_or_default();
                Err(ToolError::malformed(format!(
                    "exit status {code}: {message}"
                )))
            }
            _ => Ok(()),
        }
    }

    /// Lines of standard output, then of standard error, without line terminators.
    pub fn lines(&self) -> impl Iterator<Item = &str> {
        self.stdout.lines().chain(self.stderr.lines())
    }
}

/// Returns the value of the last occurrence of any of these options in `args`: the next argument, or the rest of the
/// same argument (`--time=10`; for short options also `-l10`).
pub fn option_value<'a>(args: &'a [String], names: &[&str]) -> Option<&'a str> {
    let mut value = None;
    for (index, arg) in args.iter().enumerate() {
        for name in names {
            let Some(rest) = arg.strip_prefix(name) else {
                continue;
            };
            let is_long = name.starts_with("--") || name.len() > 2;
            if rest.is_empty() {
                value = args.get(index + 1).map(String::as_str).or(value);
            } else if let Some(joined) = rest.strip_prefix('=') {
                value = Some(joined);
            } else if !is_long {
                value = Some(rest);
            }
        }
    }
    value
}

#[cfg(test)]
mod tests;
