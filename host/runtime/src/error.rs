//! User-facing plugin errors.

use std::{error::Error, fmt};

mod stderr_parsing;

/// The step in which a plugin failed: inspection, compilation or a call of one of its functions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Inspect,
    Compile,
    Describe,
    Open,
    Next,
    Observe,
    Schedule,
    Advance,
    Begin,
    Intervals,
    Finish,
    Run,
    Plan,
    Parse,
}

impl fmt::Display for Phase {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_lowercase())
    }
}

/// A plugin could not be loaded, or failed.
///
/// `Display` prints one sentence with the plugin, the phase, the reason and a hint. [`Error::source`] has the
/// underlying causes. Plugin-supplied text is truncated, and its control characters are replaced.
#[derive(Clone)]
pub struct PluginError {
    details: Box<PluginErrorDetails>,
    /// `details.causes` as a linked list, which [`Error::source`] needs.
    cause: Option<Box<Cause>>,
}

#[derive(Clone, Debug)]
struct Cause {
    message: String,
    next: Option<Box<Cause>>,
}

impl fmt::Display for Cause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Error for Cause {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.next.as_deref().map(|next| next as _)
    }
}

pub(crate) const REBUILD_HINT: &str = "rebuild the plugin with the WIT files of this version; `kperf-host plugin new NAME` creates a project with them";

/// The details of a [`PluginError`]. Fields are `None` if they were not known at the time of the error.
#[derive(Clone, Debug, Default)]
pub struct PluginErrorDetails {
    /// The plugin's name, or the path or name given by the user until `describe` has returned the name.
    pub plugin: String,
    pub version: Option<String>,
    /// First 12 hexadecimal digits of the component's SHA-256.
    pub sha256_prefix: Option<String>,
    pub world: Option<&'static str>,
    pub phase: Option<Phase>,
    /// Error code, from an open-ended set: `core-module`, `unknown-version`, `forbidden-import`, `deadline`, `memory`,
    /// `stack`, `out-of-bounds`, `trap`, `malformed-batch`, `failure`, …
    pub code: &'static str,
    /// Code of the failure, if the plugin returned one.
    pub plugin_code: Option<String>,
    /// Message of the failure, if the plugin returned one.
    pub plugin_message: Option<String>,
    /// Configuration key that the plugin's failure names.
    pub config_key: Option<String>,
    /// A sentence without a final period, as more text may follow.
    pub message: String,
    /// The tail of the plugin's stderr.
    pub stderr: String,
    /// The suggested next step, without a final period.
    pub hint: Option<String>,
    /// Underlying causes, outermost first.
    pub causes: Vec<String>,
}

impl PluginErrorDetails {
    /// If the plugin has rejected its configuration, returns the key, the reason and the hint. That is an error in the
    /// user's input, for which the plugin's version and the phase do not matter.
    #[must_use]
    pub fn config_problem(&self) -> Option<String> {
        if self.plugin_code.as_deref() != Some(INVALID_CONFIG) {
            return None;
        }
        let problem = with_key(self.config_key.as_deref(), self.plugin_message.as_deref()?);
        Some(match &self.hint {
            Some(hint) => format!("{problem} ({hint})"),
            None => problem,
        })
    }
}

/// The code of a plugin's failure about its configuration.
pub(crate) const INVALID_CONFIG: &str = "invalid-config";

/// Prefixes a message with the configuration key, unless the message starts with the key.
pub(crate) fn with_key(key: Option<&str>, message: &str) -> String {
    match key {
        Some(key) if !message.starts_with(key) => format!("{key}: {message}"),
        _ => message.to_owned(),
    }
}

impl PluginError {
    pub(crate) fn new(details: PluginErrorDetails) -> Self {
        let chain = details.causes.iter().rev().fold(None, |next, message| {
            Some(Box::new(Cause {
                message: message.clone(),
                next,
            }))
        });
        Self {
            details: Box::new(details),
            cause: chain,
        }
    }

    #[must_use]
    pub fn details(&self) -> &PluginErrorDetails {
        &self.details
    }

    #[must_use]
    pub fn code(&self) -> &'static str {
        self.details.code
    }

    #[must_use]
    pub fn phase(&self) -> Option<Phase> {
        self.details.phase
    }

    pub(crate) fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.details.hint = Some(hint.into());
        self
    }
}

impl fmt::Display for PluginError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let details = &*self.details;
        write!(f, "plugin {}", details.plugin)?;
        if let Some(version) = &details.version {
            write!(f, " {version}")?;
        }
        let mut attributes = details
            .world
            .into_iter()
            .map(str::to_owned)
            .collect::<Vec<_>>();
        attributes.extend(
            details
                .sha256_prefix
                .iter()
                .map(|hex| format!("sha256 {hex}")),
        );
        if !attributes.is_empty() {
            write!(f, " ({})", attributes.join(", "))?;
        }
        if let Some(phase) = details.phase {
            write!(f, " failed in {phase}")?;
        }
        // Messages from libraries may span several lines.
        write!(f, ": {}", kperf_text::line(&details.message))?;
        if let Some(reason) = stderr_parsing::reason(&details.stderr) {
            write!(f, "; stderr: {}", kperf_text::one_line(&reason, 1000))?;
        }
        if let Some(hint) = &details.hint {
            write!(f, " ({hint})")?;
        }
        Ok(())
    }
}

impl fmt::Debug for PluginError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.details.fmt(f)
    }
}

impl Error for PluginError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.cause.as_deref().map(|cause| cause as _)
    }
}

#[cfg(test)]
mod tests;
