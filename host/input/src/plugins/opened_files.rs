//! Records the manifests, templates and plugin files that runs open, so that an experiment can detect changes to them.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use parking_lot::Mutex;

static PATHS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
static PLUGINS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

pub(super) fn record(path: &Path) {
    PATHS.lock().insert(path.to_owned());
}

/// Returns the files that were opened since the last call of [`take`].
pub fn paths() -> BTreeSet<PathBuf> {
    PATHS.lock().clone()
}

/// Returns the files that were opened since the last call.
pub fn take() -> BTreeSet<PathBuf> {
    std::mem::take(&mut PATHS.lock())
}

pub(super) fn record_plugin(name: &str) {
    PLUGINS.lock().insert(name.to_owned());
}

/// Returns the installed plugins and registry references that were resolved since the last call.
pub fn take_plugins() -> BTreeSet<String> {
    std::mem::take(&mut PLUGINS.lock())
}
