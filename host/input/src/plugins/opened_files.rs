//! Records the manifests, templates and plugins that runs open. An experiment detects changes to them, and a variable
//! has an effect if one of the files uses it.

use std::{
    collections::BTreeSet,
    mem::take,
    path::{Path, PathBuf},
};

use parking_lot::Mutex;

#[derive(Debug, Default)]
pub struct OpenedFiles(Mutex<Opened>);

#[derive(Debug, Default)]
pub struct Opened {
    pub paths: BTreeSet<PathBuf>,
    /// The names of installed plugins, and registry references.
    pub plugins: BTreeSet<String>,
}

impl OpenedFiles {
    pub fn add_path(&self, path: &Path) {
        self.0.lock().paths.insert(path.to_owned());
    }

    pub(super) fn add_plugin(&self, name: &str) {
        self.0.lock().plugins.insert(name.to_owned());
    }

    pub fn paths(&self) -> BTreeSet<PathBuf> {
        self.0.lock().paths.clone()
    }

    /// Calls `open` with an empty record, and returns the files that it has opened. The record is empty again afterwards.
    pub fn isolate<T>(&self, open: impl FnOnce() -> T) -> (T, Opened) {
        *self.0.lock() = Opened::default();
        let result = open();
        (result, take(&mut self.0.lock()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn isolates_files_from_earlier_and_later_ones() {
        let files = OpenedFiles::default();
        files.add_path(Path::new("earlier"));
        let ((), opened) = files.isolate(|| files.add_path(Path::new("inside")));
        files.add_path(Path::new("later"));
        assert_eq!(opened.paths, BTreeSet::from(["inside".into()]));
        assert_eq!(files.paths(), BTreeSet::from(["later".into()]));
    }
}
