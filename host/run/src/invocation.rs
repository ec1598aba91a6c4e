//! The state of one command, from its start to the end of the process.

use kperf_input::plugins::PluginLoader;

/// Everything that the runs of one command share. The binary creates one value, and passes it down.
///
/// Each field is a handle, so clones are cheap and share their state. Code that needs one part takes only that handle.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct Invocation {
    pub plugins: PluginLoader,
}

impl Invocation {
    /// Unlike the default, finds the user's installed plugins.
    #[must_use]
    pub fn from_environment() -> Self {
        Self {
            plugins: PluginLoader::from_environment(),
        }
    }
}
