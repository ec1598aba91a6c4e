//! A cache of built binaries outside the repository. Each binary is built once, even if several processes request it.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
};

use anyhow::Context as _;

/// A cache directory whose files were all built from the same inputs.
#[derive(Debug)]
pub(crate) struct Cache {
    folder: PathBuf,
}

impl Cache {
    /// Opens the directory for `key`, which must cover every input that affects the build.
    pub(crate) fn open(key: &str) -> anyhow::Result<Self> {
        Self::at(home()?.join(key))
    }

    fn at(folder: PathBuf) -> anyhow::Result<Self> {
        fs::create_dir_all(&folder).with_context(|| folder.display().to_string())?;
        Ok(Self { folder })
    }

    /// Returns the paths of the files `names`. If any is missing, `build` writes all of them to the directory passed to
    /// it.
    pub(crate) fn get_or_make(
        &self,
        names: &[&str],
        make: impl FnOnce(&Path) -> anyhow::Result<()>,
    ) -> anyhow::Result<Vec<PathBuf>> {
        let paths: Vec<PathBuf> = names.iter().map(|name| self.folder.join(name)).collect();
        let are_there = || paths.iter().all(|path| path.is_file());
        if are_there() {
            return Ok(paths);
        }
        // One lock for the whole directory: concurrent builds would only compete for CPU.
        let lock = File::create(self.folder.join("lock"))
            .context("cannot create the cache's lock file")?;
        lock.lock().context("cannot lock the cache")?;
        if are_there() {
            return Ok(paths);
        }
        // Build inside the cache directory, so that each file can be renamed into place atomically.
        let unfinished = tempfile::Builder::new()
            .prefix("unfinished-")
            .tempdir_in(&self.folder)?;
        make(unfinished.path())?;
        for (name, path) in names.iter().zip(&paths) {
            fs::rename(unfinished.path().join(name), path)
                .with_context(|| path.display().to_string())?;
        }
        Ok(paths)
    }
}

/// The root of this crate's cache.
pub(crate) fn home() -> anyhow::Result<PathBuf> {
    Ok(kperf_test_support::folders::cache()?.join("control-plane"))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn many_ask_one_makes() {
        let folder = tempfile::tempdir().unwrap();
        let made = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    let cache = Cache::at(folder.path().join("key")).unwrap();
                    let paths = cache
                        .get_or_make(&["one", "other"], |folder| {
                            made.fetch_add(1, Ordering::Relaxed);
                            fs::write(folder.join("one"), "whole")?;
                            Ok(fs::write(folder.join("other"), "whole")?)
                        })
                        .unwrap();
                    assert_eq!(paths.len(), 2);
                    for path in paths {
                        assert_eq!(fs::read_to_string(path).unwrap(), "whole");
                    }
                });
            }
        });
        assert_eq!(made.into_inner(), 1);
    }

    #[test]
    fn what_failed_is_not_kept() {
        let folder = tempfile::tempdir().unwrap();
        let cache = Cache::at(folder.path().to_owned()).unwrap();
        cache
            .get_or_make(&["program"], |folder| {
                fs::write(folder.join("program"), "half")?;
                anyhow::bail!("stopped")
            })
            .unwrap_err();
        assert!(!folder.path().join("program").exists());
        let names: Vec<_> = fs::read_dir(folder.path())
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect();
        assert_eq!(names, ["lock"]);
    }
}
