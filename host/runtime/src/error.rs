//! Errors of plugins, with what a user needs to know.

use std::{error::Error, fmt};

mod stderr;

/// When a plugin failed: before any call, or in which function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Inspect,
    Compile,
    Describe,
    Open,
    Next,
    Observe,
    Schedule,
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
/// `Display` gives one sentence with the plugin, the phase, the reason and what to do next. [`Error::source`] has the deeper
/// causes. Texts written by the plugin are shortened, and control characters in them replaced.
#[derive(Clone)]
pub struct PluginError(Box<Details>, Option<Box<Cause>>);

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

/// Drafts of the interface also had the version 0.1.0, so only their types show that a plugin was built for a draft.
pub(crate) const DRAFT: &str =
    "it was built before the plugin interface 0.1.0 was released, and does not fit it";
pub(crate) const BUILD_AGAIN: &str =
    "build it again: `kperf-host plugin new NAME` writes a project with the released interface";

/// The details of a [`PluginError`]. `None` = not known yet.
#[derive(Clone, Debug, Default)]
pub struct Details {
    /// The plugin's name. Until `describe` has returned it, the path or name that the user gave.
    pub plugin: String,
    pub version: Option<String>,
    /// First 12 hexadecimal digits of the component's SHA-256.
    pub sha256_prefix: Option<String>,
    pub world: Option<&'static str>,
    pub phase: Option<Phase>,
    /// Kind of the error, one of a growing set: `core-module`, `unknown-version`, `forbidden-import`, `deadline`, `memory`,
    /// `stack`, `out-of-bounds`, `trap`, `malformed-batch`, `failure`, …
    pub code: &'static str,
    /// Code of the failure, if the plugin returned one.
    pub plugin_code: Option<String>,
    /// Message of the failure, if the plugin returned one.
    pub plugin_message: Option<String>,
    /// Configuration key that the plugin's failure names.
    pub config_key: Option<String>,
    /// A sentence without its full stop, as more text may follow.
    pub message: String,
    /// The last part of the plugin's standard error.
    pub stderr: String,
    /// What to do next, without a full stop.
    pub hint: Option<String>,
    /// Deeper causes, starting with the outermost.
    pub causes: Vec<String>,
}

impl PluginError {
    pub(crate) fn new(details: Details) -> Self {
        let chain = details.causes.iter().rev().fold(None, |next, message| {
            Some(Box::new(Cause {
                message: message.clone(),
                next,
            }))
        });
        Self(Box::new(details), chain)
    }

    #[must_use]
    pub fn details(&self) -> &Details {
        &self.0
    }

    #[must_use]
    pub fn code(&self) -> &'static str {
        self.0.code
    }

    #[must_use]
    pub fn phase(&self) -> Option<Phase> {
        self.0.phase
    }

    pub(crate) fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.0.hint = Some(hint.into());
        self
    }
}

impl fmt::Display for PluginError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let d = &*self.0;
        write!(f, "plugin {}", d.plugin)?;
        if let Some(version) = &d.version {
            write!(f, " {version}")?;
        }
        let mut about = d.world.into_iter().map(str::to_owned).collect::<Vec<_>>();
        about.extend(d.sha256_prefix.iter().map(|hex| format!("sha256 {hex}")));
        if !about.is_empty() {
            write!(f, " ({})", about.join(", "))?;
        }
        if let Some(phase) = d.phase {
            write!(f, " failed in {phase}")?;
        }
        // Messages of libraries may have several lines.
        write!(f, ": {}", kperf_text::line(&d.message))?;
        if let Some(reason) = stderr::reason(&d.stderr) {
            write!(
                f,
                "; its stderr says: {}",
                kperf_text::one_line(&reason, 1000)
            )?;
        }
        if let Some(hint) = &d.hint {
            write!(f, " ({hint})")?;
        }
        Ok(())
    }
}

impl fmt::Debug for PluginError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Error for PluginError {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        self.1.as_deref().map(|cause| cause as _)
    }
}

#[cfg(test)]
mod tests;
