//! File access for plugins, such as the templates of a benchmark or a log to replay. Plugins can only read files that
//! the user chose. A third-party plugin never receives the run's credentials, wherever they appear in a file.

mod guarded;
mod plain;
mod search;

use std::{
    borrow::Cow,
    fs::File,
    io::{self, Cursor, ErrorKind, Read},
    path::{Component, Path, PathBuf},
};

use kperf_cluster::target::secrets;
use kperf_runtime::{DataFiles, Failure, failure};
use kperf_text::{
    file::{self, Kind},
    flag,
};

use self::guarded::{Guarded, refusal};
use crate::{plugins, process::regular_file};

/// Maximum size of a file that is read in one piece.
const MAX_BYTES: u64 = Kind::WORKLOAD.max_bytes();

/// The files that a plugin may read, including the plugins of its loads.
#[derive(Clone, Debug)]
pub struct Files {
    /// The directory from `--files`.
    chosen: Option<PathBuf>,
    /// The directory that a built-in plugin reads from without `--files`.
    beside: Option<PathBuf>,
    /// A built-in plugin may also read below this directory, by absolute paths.
    working_directory: Option<PathBuf>,
    is_bundled: bool,
}

impl Files {
    /// `directory` is the value of `--files`. Without it, a built-in plugin may read below the directory of `config` or
    /// the working directory, because it only reads the files that its configuration names. An untrusted plugin may
    /// then read nothing.
    pub fn new(folder: Option<&Path>, config: Option<&Path>, is_bundled: bool) -> Self {
        Self {
            chosen: folder.map(Path::to_owned),
            beside: Some(folder_of(config.unwrap_or(Path::new("")))),
            working_directory: None,
            is_bundled,
        }
    }

    #[must_use]
    pub fn with_working_directory(self, working_directory: Option<PathBuf>) -> Self {
        Self {
            working_directory,
            ..self
        }
    }

    /// Allows no files. Runners on other machines do not have the local files.
    pub fn none() -> Self {
        Self {
            chosen: None,
            beside: None,
            working_directory: None,
            is_bundled: true,
        }
    }

    /// The access of a plugin in the same run, or in a benchmark's load. It is never wider than `self`.
    pub fn for_plugin(&self, is_bundled: bool) -> Self {
        Self {
            is_bundled: self.is_bundled && is_bundled,
            ..self.clone()
        }
    }

    /// Reads a file by its path relative to the root directory. Symbolic links must stay below that directory.
    ///
    /// # Errors
    /// `denied` for an absolute, hidden or outside path, and for credentials; `not-found`; `too-large`; `invalid` if
    /// the path is not a regular text file.
    pub(crate) fn read(&self, path: &str) -> Result<String, Failure> {
        let (found, file) = self.open_file(path)?;
        let text = read_text(&found, file)?;
        let mut given = String::with_capacity(text.len());
        self.given_out(Cursor::new(text), path)
            .read_to_string(&mut given)
            .map_err(|error| failure("denied", error.to_string()))?;
        Ok(given)
    }

    /// Opens a file. Denies third-party plugins access to the run's credential files.
    fn open_file(&self, path: &str) -> Result<(PathBuf, File), Failure> {
        let found = self.find(Path::new(path), &path.escape_debug().to_string())?;
        let open = || {
            let file = regular_file::open(&found)?;
            let metadata = file.metadata()?;
            io::Result::Ok((file, metadata))
        };
        let (file, metadata) = open().map_err(|error| cannot_read(&found, &error))?;
        match secrets::name_of_file(&metadata) {
            Some(secret) if !self.is_bundled => Err(failure("denied", refusal(path, secret))),
            _ => Ok((found, file)),
        }
    }

    /// Wraps content for the plugin. All reads go through this function, so that no credentials reach an untrusted
    /// plugin.
    fn given_out(&self, content: impl Read + Send + 'static, path: &str) -> Box<dyn Read + Send> {
        if self.is_bundled {
            Box::new(content)
        } else {
            Box::new(Guarded::new(content, path))
        }
    }

    /// Resolves a path below the root directory.
    fn find(&self, path: &Path, shown: &str) -> Result<PathBuf, Failure> {
        let folder = self.folder(shown)?;
        let plain = |part: Component<'_>| matches!(part, Component::Normal(_) | Component::CurDir);
        let full = std::path::absolute(folder).unwrap_or_default();
        // The files of other tools may contain absolute paths.
        let roots = [
            Some(full.clone()),
            folder.canonicalize().ok(),
            self.working_directory.clone(),
        ];
        let mut roots = roots.iter().flatten().filter(|_| self.is_bundled);
        let below = roots.find_map(|root| Some((root.as_path(), path.strip_prefix(root).ok()?)));
        let (folder, path) = below.unwrap_or((folder, path));
        if path.as_os_str().is_empty() || !path.components().all(plain) {
            let mut failure = outside(folder, shown, "is not a relative path without `..`");
            if self.is_bundled {
                let flag = flag("--files", above_both(&full, path).display());
                failure.message.push_str(&format!("; {flag} allows it"));
            }
            return Err(failure);
        }
        found(folder, &folder.join(path), shown)
    }

    /// A placeholder path for the profile of a benchmark's load, which is not a file. The load's plugin paths are
    /// relative to it. For an untrusted benchmark, it is in the directory that the benchmark may read.
    pub(crate) fn place_of_load(&self) -> PathBuf {
        let folder = self.chosen.as_deref().filter(|_| !self.is_bundled);
        folder.unwrap_or(Path::new("")).join("profile")
    }

    /// Checks a plugin file that a benchmark's load refers to. Returns `denied` if the benchmark may not read that
    /// file.
    pub(crate) fn check_plugin(&self, path: &Path) -> Result<(), Failure> {
        if self.is_bundled {
            return Ok(());
        }
        let path = path.display().to_string();
        let path = plugins::unpinned(&path);
        let shown = path.escape_debug().to_string();
        let folder = self.folder(&shown)?;
        // The benchmark may also use the absolute path of the directory.
        let full = std::path::absolute(folder).unwrap_or_default();
        let real = real(folder, &shown)?;
        let path = Path::new(path);
        let mut below = [folder, &full, &real].into_iter();
        let below = below.find_map(|folder| path.strip_prefix(folder).ok());
        self.find(below.unwrap_or(path), &shown)?;
        Ok(())
    }

    /// Checks a plugin name without a path in a benchmark's load. An untrusted benchmark gets `denied` unless the
    /// plugin is built in, so that the result reveals nothing about local files.
    pub(crate) fn check_name(&self, name: &str) -> Result<(), Failure> {
        if self.is_bundled || kperf_plugins::find(plugins::unpinned(name)).is_some() {
            return Ok(());
        }
        let name = name.escape_debug();
        Err(failure(
            "denied",
            format!(
                "unknown built-in plugin `{name}`; to use a file, write its path, such as ./{name}"
            ),
        ))
    }

    /// Checks a registry reference in a benchmark's load. An untrusted benchmark gets `denied`, because it could have
    /// the user's credentials sent to a registry of its choice.
    pub(crate) fn check_reference(&self, name: &str) -> Result<(), Failure> {
        if self.is_bundled {
            return Ok(());
        }
        let name = name.escape_debug();
        Err(failure(
            "denied",
            format!(
                "`{name}` may not be fetched: a third-party benchmark must refer to its plugins by file path"
            ),
        ))
    }

    fn folder(&self, shown: &str) -> Result<&Path, Failure> {
        let beside = self.beside.as_deref().filter(|_| self.is_bundled);
        self.chosen.as_deref().or(beside).ok_or_else(|| {
            let why = if self.beside.is_none() {
                "the runners of a group have no access to local files"
            } else {
                "use --files DIR to give this plugin access to a directory"
            };
            failure("denied", format!("`{shown}` may not be read: {why}"))
        })
    }
}

impl DataFiles for Files {
    fn open(&self, path: &str) -> Result<Box<dyn Read + Send>, Failure> {
        let (found, file) = self.open_file(path)?;
        // The interface promises the bytes of the file. Built-in plugins read text, whatever its encoding.
        let content = if self.is_bundled {
            file::stream(file)
        } else {
            file::unpacked(file)
        };
        let content = content.map_err(|error| cannot_read(&found, &error))?;
        Ok(self.given_out(content, path))
    }
}

/// Resolves a path that must be below `root`. For a path outside of it, the error does not reveal whether the file
/// exists.
fn found(folder: &Path, path: &Path, shown: &str) -> Result<PathBuf, Failure> {
    let real_folder = real(folder, shown)?;
    for existing in path.ancestors() {
        let real_path = match existing.canonicalize() {
            Ok(real) => real.join(path.strip_prefix(existing).unwrap_or(path)),
            Err(_) if existing.is_symlink() => PathBuf::new(),
            Err(_) => continue,
        };
        let Ok(below) = real_path.strip_prefix(&real_folder) else {
            return Err(outside(
                folder,
                shown,
                "resolves to a path outside the allowed directory",
            ));
        };
        // A configuration may be in a home directory, next to credentials.
        if below.components().any(|part| is_hidden(&part)) {
            return Err(outside(folder, shown, "is hidden"));
        }
        break;
    }
    real(path, shown)
}

/// The closest common ancestor of `directory` and `path`, where `path` is relative to `directory`.
fn above_both(folder: &Path, path: &Path) -> PathBuf {
    let mut end = folder.to_owned();
    for part in path.components() {
        match part {
            Component::ParentDir => drop(end.pop()),
            part => end.push(part),
        }
    }
    let mut above = folder.ancestors();
    let above = above.find(|above| end.starts_with(above));
    above.unwrap_or(folder).to_owned()
}

fn is_hidden(part: &Component<'_>) -> bool {
    matches!(part, Component::Normal(name) if name.as_encoded_bytes().starts_with(b"."))
}

fn outside(folder: &Path, shown: &str, why: &str) -> Failure {
    failure(
        "denied",
        format!(
            "`{shown}` {why}: only files below {} can be read",
            folder.display()
        ),
    )
}

/// The directory that contains `file`.
pub fn folder_of(file: &Path) -> PathBuf {
    match file.parent() {
        Some(folder) if !folder.as_os_str().is_empty() => folder.to_owned(),
        _ => PathBuf::from("."),
    }
}

fn real(path: &Path, shown: &str) -> Result<PathBuf, Failure> {
    path.canonicalize().map_err(|error| {
        let code = match error.kind() {
            std::io::ErrorKind::NotFound => "not-found",
            _ => "invalid",
        };
        failure(code, format!("`{shown}` ({}): {error}", path.display()))
    })
}

fn cannot_read(path: &Path, error: &io::Error) -> Failure {
    let code = match error.kind() {
        ErrorKind::FileTooLarge => "too-large",
        _ => "invalid",
    };
    failure(code, format!("cannot read {}: {error}", path.display()))
}

fn read_text(path: &Path, file: File) -> Result<String, Failure> {
    let bytes = regular_file::content(file, MAX_BYTES);
    let bytes = bytes.map_err(|error| cannot_read(path, &error))?;
    let text = kperf_text::decode(&bytes);
    text.map(Cow::into_owned)
        .map_err(|error| cannot_read(path, &io::Error::other(format!("it {error}"))))
}

#[cfg(test)]
mod tests;
