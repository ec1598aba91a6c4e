//! Warnings about the input, and the rule that input without an effect is rejected.

use std::fmt;

use super::document::Problem;

/// A remark about the input. An [`InputReview`] decides whether it ends the command.
#[derive(Clone, Debug, thiserror::Error)]
pub enum Warning {
    #[error("{0}")]
    AtKey(Problem),
    #[error("{0}")]
    General(String),
    /// A key that would have no effect.
    #[error("{0}")]
    IgnoredKey(Problem),
    /// Other input that would have no effect.
    #[error("{0}")]
    Ignored(String),
}

impl Warning {
    pub fn is_ignored_input(&self) -> bool {
        matches!(self, Self::IgnoredKey(_) | Self::Ignored(_))
    }

    pub fn problem(&self) -> Option<&Problem> {
        match self {
            Self::AtKey(problem) | Self::IgnoredKey(problem) => Some(problem),
            Self::General(_) | Self::Ignored(_) => None,
        }
    }

    /// Returns a warning of the same kind with another text.
    #[must_use]
    pub fn with_message(&self, message: String) -> Self {
        if self.is_ignored_input() {
            Self::Ignored(message)
        } else {
            Self::General(message)
        }
    }

    /// Returns a warning of the same kind at the key of `problem`.
    #[must_use]
    pub fn with_problem(&self, problem: Problem) -> Self {
        if self.is_ignored_input() {
            Self::IgnoredKey(problem)
        } else {
            Self::AtKey(problem)
        }
    }
}

/// The error of a command whose input would not take effect.
#[derive(Debug, thiserror::Error)]
pub struct IgnoredInput(pub Vec<Warning>);

impl fmt::Display for IgnoredInput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for warning in &self.0 {
            writeln!(f, "{warning}")?;
        }
        f.write_str("to accept input that has no effect, pass --lenient")
    }
}

/// Passes on warnings, and holds back those about ignored input as one error.
pub struct InputReview<'a> {
    is_lenient: bool,
    print: &'a mut dyn FnMut(Warning),
    printed: Vec<String>,
    ignored: Vec<Warning>,
}

impl<'a> InputReview<'a> {
    /// A lenient review passes on all warnings.
    pub fn new(is_lenient: bool, print: &'a mut dyn FnMut(Warning)) -> Self {
        Self {
            is_lenient,
            print,
            printed: Vec::new(),
            ignored: Vec::new(),
        }
    }

    pub fn add(&mut self, warning: Warning) {
        let message = warning.to_string();
        if self.is_lenient || !warning.is_ignored_input() {
            self.printed.push(message);
            (self.print)(warning);
        } else if self
            .ignored
            .iter()
            .all(|other| other.to_string() != message)
        {
            self.ignored.push(warning);
        }
    }

    /// Returns the messages that were passed on, for the report.
    pub fn finish(self) -> Result<Vec<String>, IgnoredInput> {
        if self.ignored.is_empty() {
            Ok(self.printed)
        } else {
            Err(IgnoredInput(self.ignored))
        }
    }
}

impl Extend<Warning> for InputReview<'_> {
    fn extend<I: IntoIterator<Item = Warning>>(&mut self, warnings: I) {
        for warning in warnings {
            self.add(warning);
        }
    }
}
