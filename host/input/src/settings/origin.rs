//! Where the value of a setting comes from.

use std::fmt;

use crate::warning::Warning;

/// Displays without the value, which may be secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The host supplies the value, unless the user does.
    Default,
    /// An environment variable with the prefix of another tool, which was therefore meant for this run.
    Environment,
    /// `--variables`
    VariableFile,
    /// `--set`
    Set,
    /// `--vary`
    Vary,
    /// The key `experiment` of a file.
    Experiment,
    /// Any other flag, such as `--rate`.
    Flag(String),
    /// Such as `the search`, or the name of the input file.
    Other(String),
}

impl Origin {
    pub fn flag(name: impl Into<String>) -> Self {
        Self::Flag(name.into())
    }

    pub fn is_flag(&self, name: &str) -> bool {
        matches!(self, Self::Flag(flag) if flag == name)
    }

    /// Whether the value belongs to a variant of an experiment.
    pub fn is_varied(&self) -> bool {
        matches!(self, Self::Vary | Self::Experiment)
    }

    /// Whether the value may be meant for other tests too.
    pub fn is_shared(&self) -> bool {
        matches!(self, Self::Environment | Self::VariableFile)
    }

    /// Returns the warning for a setting of this origin that has no effect. A shared setting is never rejected.
    pub fn without_effect(&self, message: String) -> Warning {
        if self.is_shared() {
            Warning::General(message)
        } else {
            Warning::Ignored(message)
        }
    }

    /// Whether this origin is meant to replace the values of `earlier`, so that no warning is due. Every origin is meant to
    /// replace the values of the file.
    pub(super) fn is_meant_to_replace(&self, earlier: &Self) -> bool {
        let is_flag = matches!(self, Self::Set | Self::Flag(_)) || self.is_varied();
        // A later variable file refines an earlier one, but two `--set` flags contradict each other.
        let is_refinement = self == earlier && *self != Self::Set;
        *earlier == Self::Default || is_refinement || earlier.is_shared() && is_flag
    }

    /// Names a setting of this origin in a message.
    pub(super) fn describe(&self, name: &str) -> String {
        match self {
            Self::Set => format!("--set {name}"),
            Self::Flag(flag) => flag.clone(),
            Self::Environment => {
                let variable = name.split_once('.').map_or(name, |(_, variable)| variable);
                format!("the environment variable {variable}")
            }
            _ => format!("`{name}` of {self}"),
        }
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Default => "the default",
            Self::Environment => "the environment",
            Self::VariableFile => "--variables",
            Self::Set => "--set",
            Self::Vary => "--vary",
            Self::Experiment => "the experiment",
            Self::Flag(name) | Self::Other(name) => name,
        })
    }
}
