//! The error for a name that is no built-in or installed plugin, with suggestions of the kind that the user needs.

use std::fmt;

use kperf_process::terminal::did_you_mean::closest_match;
use kperf_runtime::World;

use super::PluginLoader;

const MAX_SUGGESTIONS: usize = 3;
/// If no name is similar, the error lists all plugins of the expected kind, unless there are more.
const MAX_LISTED: usize = 15;

#[derive(Debug, thiserror::Error)]
pub(super) struct UnknownPlugin {
    name: String,
    loader: PluginLoader,
    is_expected: fn(World) -> bool,
}

/// If `error` is about an unknown plugin, suggests only plugins of the expected worlds.
pub fn suggest_only(mut error: anyhow::Error, is_expected: fn(World) -> bool) -> anyhow::Error {
    if let Some(unknown) = error.downcast_mut::<UnknownPlugin>() {
        unknown.is_expected = is_expected;
    }
    error
}

impl UnknownPlugin {
    pub(super) fn new(name: &str, loader: PluginLoader) -> Self {
        Self {
            name: name.to_owned(),
            loader,
            is_expected: |_| true,
        }
    }

    fn expected_names(&self) -> Vec<&str> {
        self.loader
            .catalog()
            .entries()
            .filter(|entry| (self.is_expected)(entry.manifest.world))
            .map(|entry| entry.name.as_str())
            .collect()
    }

    /// The closest name, or else the shortest names that contain the unknown name or a similar word.
    fn suggestions(&self) -> Vec<&str> {
        let mut names = self.expected_names();
        let name = self.name.strip_suffix(".wasm").unwrap_or(&self.name);
        let name = name.to_lowercase().replace('-', "_");
        if let Some(closest) = closest_match(&name, names.iter().copied()) {
            return vec![closest];
        }
        let words = names
            .iter()
            .copied()
            .flat_map(|name| name.split(['_', '-']));
        let part = closest_match(&name, words.filter(|word| word.len() > 4)).unwrap_or(&name);
        names.retain(|candidate| part.len() > 2 && candidate.contains(part));
        names.sort_by_key(|candidate| candidate.len());
        names.truncate(MAX_SUGGESTIONS);
        names
    }
}

impl fmt::Display for UnknownPlugin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "unknown plugin `{}`: ", self.name)?;
        let expected = self.expected_names();
        match self.suggestions().as_slice() {
            [] if expected.len() <= MAX_LISTED => {
                return write!(
                    f,
                    "expected a plugin file, or one of: {}",
                    expected.join(", ")
                );
            }
            [] => write!(f, "no such file or built-in plugin;")?,
            names => write!(f, "did you mean `{}`?", names.join("` or `"))?,
        }
        write!(
            f,
            " `kperf-host plugin list` lists the built-in and installed plugins"
        )
    }
}
