//! Locations of the repository, the build output and the persistent cache.

use std::{
    env, io,
    path::{Path, PathBuf},
};

/// Root of the repository.
pub fn repo_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .map_or_else(PathBuf::new, Path::to_path_buf)
}

/// The Cargo target directory of this build.
pub fn target_dir() -> PathBuf {
    env::current_exe()
        .ok()
        .and_then(|exe| {
            exe.ancestors()
                .find(|dir| dir.join("CACHEDIR.TAG").is_file())
                .map(Path::to_path_buf)
        })
        .unwrap_or_else(|| repo_root().join("target"))
}

/// The cache directory that outlives a build: `$XDG_CACHE_HOME/kperf-host`, or else `~/.cache/kperf-host`.
pub fn cache_dir() -> io::Result<PathBuf> {
    let cache = match env::var_os("XDG_CACHE_HOME").filter(|value| !value.is_empty()) {
        Some(cache) => PathBuf::from(cache),
        None => env::home_dir()
            .ok_or_else(|| io::Error::other("cannot locate the cache: XDG_CACHE_HOME is not set and there is no home directory"))?
            .join(".cache"),
    };
    Ok(cache.join("kperf-host"))
}
