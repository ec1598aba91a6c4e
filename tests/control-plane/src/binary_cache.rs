//! A cache of built binaries outside the repository. Each binary is built once, even if several processes request it.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
};

use anyhow::Context as _;

/// A cache directory whose files were all built from the same inputs.
#[derive(Debug)]
pub(crate) struct Cache {
    directory: PathBuf,
}

impl Cache {
    /// Opens the directory for `key`, which must cover every input that affects the build.
    pub(crate) fn open(key: &str) -> anyhow::Result<Self> {
        Self::in_directory(cache_root()?.join(key))
    }

    fn in_directory(directory: PathBuf) -> anyhow::Result<Self> {
        fs::create_dir_all(&directory).with_context(|| directory.display().to_string())?;
        Ok(Self { directory })
    }

    /// Returns the paths of the files `names`. If any is missing, `build` writes all of them to the directory passed to
    /// it.
    pub(crate) fn get_or_build(
        &self,
        names: &[&str],
        build: impl FnOnce(&Path) -> anyhow::Result<()>,
    ) -> anyhow::Result<Vec<PathBuf>> {
        let paths: Vec<PathBuf> = names.iter().map(|name| self.directory.join(name)).collect();
        let all_exist = || paths.iter().all(|path| path.is_file());
        if all_exist() {
            return Ok(paths);
        }
        // One lock for the whole directory: concurrent builds would only compete for CPU.
        let lock = File::create(self.directory.join("lock"))
            .context("cannot create the cache's lock file")?;
        lock.lock().context("cannot lock the cache")?;
        if all_exist() {
            return Ok(paths);
        }
        // Build inside the cache directory, so that each file can be renamed into place atomically.
        let staging = tempfile::Builder::new()
            .prefix("unfinished-")
            .tempdir_in(&self.directory)?;
        build(staging.path())?;
        for (name, path) in names.iter().zip(&paths) {
            fs::rename(staging.path().join(name), path)
                .with_context(|| path.display().to_string())?;
        }
        Ok(paths)
    }
}

/// The root of this crate's cache.
pub(crate) fn cache_root() -> anyhow::Result<PathBuf> {
    Ok(kperf_test_support::dirs::cache_dir()?.join("control-plane"))
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    #[test]
    fn concurrent_callers_trigger_only_one_build() {
        let directory = tempfile::tempdir().unwrap();
        let builds = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            for _ in 0..4 {
                scope.spawn(|| {
                    let cache = Cache::in_directory(directory.path().join("key")).unwrap();
                    let paths = cache
                        .get_or_build(&["one", "other"], |directory| {
                            builds.fetch_add(1, Ordering::Relaxed);
                            fs::write(directory.join("one"), "whole")?;
                            Ok(fs::write(directory.join("other"), "whole")?)
                        })
                        .unwrap();
                    assert_eq!(paths.len(), 2);
                    for path in paths {
                        assert_eq!(fs::read_to_string(path).unwrap(), "whole");
                    }
                });
            }
        });
        assert_eq!(builds.into_inner(), 1);
    }

    #[test]
    fn failed_build_is_not_cached() {
        let directory = tempfile::tempdir().unwrap();
        let cache = Cache::in_directory(directory.path().to_owned()).unwrap();
        cache
            .get_or_build(&["program"], |directory| {
                fs::write(directory.join("program"), "half")?;
                anyhow::bail!("stopped")
            })
            .unwrap_err();
        assert!(!directory.path().join("program").exists());
        let names: Vec<_> = fs::read_dir(directory.path())
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect();
        assert_eq!(names, ["lock"]);
    }
}
