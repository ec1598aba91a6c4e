//! File access for plugins, such as the templates of a benchmark or a log to replay. Plugins can only read files that
//! the user chose. A third-party plugin never receives the run's credentials, wherever they appear in a file.

mod normalise_text;
mod runner_files;
mod secret_scanner;
mod secret_scanning_reader;

use std::{
    borrow::Cow,
    fs::File,
    io::{self, Cursor, ErrorKind, Read},
    path::{Component, Path, PathBuf},
};

use kperf_cluster::target::known_credentials;
use kperf_process::untrusted_file;
use kperf_runtime::{DataFiles, Failure, Plugin, failure};
use kperf_text::{
    file::{self, Kind},
    flag,
};

pub(super) use self::secret_scanner::ScannerCache;
use self::{
    runner_files::GroupRole,
    secret_scanning_reader::{SecretGuard, denial_message},
};
use crate::plugins::{self, PluginLoader};

/// The files of a directory that kubectl reads.
const MANIFEST_EXTENSIONS: [&str; 3] = ["json", "yaml", "yml"];

/// Maximum size of a file that is read in one piece.
const MAX_BYTES: u64 = Kind::WORKLOAD.max_bytes();

/// The files that a plugin may read, including the plugins of its loads.
#[derive(Clone, Debug)]
pub struct FileAccess {
    /// Records the opened files, and knows the names of the installed plugins.
    loader: PluginLoader,
    /// The directory from `--files`.
    explicit_root: Option<PathBuf>,
    /// The directory that a built-in plugin reads from without `--files`.
    default_root: Option<PathBuf>,
    /// The directory of the file that names the paths.
    config_directory: Option<PathBuf>,
    /// A built-in plugin may also read below this directory, by absolute paths.
    working_directory: Option<PathBuf>,
    /// The file that the user passed to `run`. Any plugin may read it by its file name.
    input_file: Option<PathBuf>,
    is_trusted: bool,
    /// Whether [`DataFiles::open`] converts a file to UTF-8.
    decodes_text: bool,
    group: Option<GroupRole>,
}

impl FileAccess {
    /// The access of the host, which [`Self::for_plugin`] narrows. `directory` is the value of `--files`. Without it, a
    /// built-in plugin may read below the directory of `config` or the working directory, because it only reads the files
    /// that its configuration names. An untrusted plugin may then read nothing.
    pub fn new(loader: &PluginLoader, directory: Option<&Path>, config: Option<&Path>) -> Self {
        Self {
            loader: loader.clone(),
            explicit_root: directory.map(Path::to_owned),
            default_root: Some(parent_dir(config.unwrap_or(Path::new("")))),
            config_directory: config.map(parent_dir),
            ..Self::none()
        }
    }

    #[must_use]
    pub fn with_working_directory(self, working_directory: Option<PathBuf>) -> Self {
        Self {
            working_directory,
            ..self
        }
    }

    #[must_use]
    pub fn with_input_file(self, input_file: Option<PathBuf>) -> Self {
        Self { input_file, ..self }
    }

    /// Allows no files.
    pub fn none() -> Self {
        Self {
            loader: PluginLoader::default(),
            explicit_root: None,
            default_root: None,
            config_directory: None,
            working_directory: None,
            input_file: None,
            is_trusted: true,
            decodes_text: true,
            group: None,
        }
    }

    /// The access of the host, for files that the user names and that no plugin receives.
    pub fn for_host(&self) -> Self {
        Self {
            is_trusted: true,
            ..self.clone()
        }
    }

    /// The access of a plugin in the same run, or in a benchmark's load. It is never wider than `self`.
    pub fn for_plugin(&self, plugin: &Plugin) -> Self {
        Self {
            is_trusted: self.is_trusted && plugin.is_trusted(),
            ..self.clone()
        }
    }

    /// The access of any third-party plugin.
    #[must_use]
    pub fn untrusted(mut self) -> Self {
        self.is_trusted = false;
        self
    }

    /// Reads a file by its path relative to the root directory. Symbolic links must stay below that directory.
    ///
    /// # Errors
    /// `denied` for an absolute, hidden or outside path, and for credentials; `not-found`; `too-large`; `invalid` if
    /// the path is not a regular text file.
    pub fn read(&self, path: &str) -> Result<String, Failure> {
        self.read_up_to(path, MAX_BYTES)
    }

    pub fn read_up_to(&self, path: &str, max_bytes: u64) -> Result<String, Failure> {
        let (resolved, file) = self.open_file(path)?;
        let text = read_text(&resolved, file, max_bytes)?;
        let mut content = String::with_capacity(text.len());
        self.guard(Cursor::new(text), path)
            .read_to_string(&mut content)
            .map_err(|error| failure("denied", error.to_string()))?;
        Ok(content)
    }

    /// Returns the sorted paths of the files that kubectl reads in a directory, or `path` if it is not a directory.
    pub fn manifest_paths(&self, path: &str) -> Result<Vec<String>, Failure> {
        let resolved = self.resolve(Path::new(path), &path.escape_debug().to_string())?;
        if !resolved.is_dir() {
            return Ok(vec![path.to_owned()]);
        }
        let unreadable = |error| read_failure(&resolved, &error);
        let mut paths = Vec::new();
        for entry in resolved.read_dir().map_err(unreadable)? {
            let entry = entry.map_err(unreadable)?;
            let file = Path::new(path).join(entry.file_name());
            let extension = file.extension().unwrap_or_default();
            if MANIFEST_EXTENSIONS.iter().any(|known| extension == *known) && !entry.path().is_dir()
            {
                paths.push(file.display().to_string());
            }
        }
        paths.sort();
        Ok(paths)
    }

    /// Opens a file. Denies third-party plugins access to the run's credential files.
    fn open_file(&self, path: &str) -> Result<(PathBuf, File), Failure> {
        let resolved = self.resolve(Path::new(path), &path.escape_debug().to_string())?;
        let open = || {
            let file = untrusted_file::open(&resolved)?;
            let metadata = file.metadata()?;
            io::Result::Ok((file, metadata))
        };
        let (file, metadata) = open().map_err(|error| read_failure(&resolved, &error))?;
        self.loader.opened_files().add_path(&resolved);
        match known_credentials::secret_file_name(&metadata) {
            Some(secret) if !self.is_trusted => {
                Err(failure("denied", denial_message(path, secret)))
            }
            _ => Ok((resolved, file)),
        }
    }

    /// Wraps content for the plugin. All reads go through this function, so that no credentials reach an untrusted
    /// plugin.
    fn guard(&self, content: impl Read + Send + 'static, path: &str) -> Box<dyn Read + Send> {
        if self.is_trusted {
            Box::new(content)
        } else {
            let scanner = self.loader.secret_scanner().clone();
            Box::new(SecretGuard::new(content, path, scanner))
        }
    }

    /// Resolves the name of the input file, or a path below the root directory.
    fn resolve(&self, path: &Path, label: &str) -> Result<PathBuf, Failure> {
        if let Some(file) = &self.input_file
            && file.file_name() == Some(path.as_os_str())
        {
            return canonicalize(file, label);
        }
        let root = self.root(label)?;
        let next_to_config = self.next_to_config(path);
        // `--files` widens the access, but a path still refers to the file next to the configuration, unless it also
        // names a file relative to the `--files` directory.
        let is_plain_path = path.components().all(is_plain);
        let is_relative_to_root = is_plain_path && root.join(path).exists();
        let prefers_config_directory = self.explicit_root.is_some() && !is_relative_to_root;
        let path = next_to_config
            .as_deref()
            .filter(|_| prefers_config_directory)
            .unwrap_or(path);
        let absolute_root = std::path::absolute(root).unwrap_or_default();
        // The files of other tools may contain absolute paths. A built-in plugin may use them below these directories.
        let roots = [
            Some(absolute_root.clone()),
            root.canonicalize().ok(),
            self.working_directory.clone(),
        ];
        let mut roots = roots.iter().flatten().filter(|_| self.is_trusted);
        let relative = roots
            .find_map(|candidate| Some((candidate.as_path(), path.strip_prefix(candidate).ok()?)));
        let is_empty = path.as_os_str().is_empty();
        let (root, path) = relative.unwrap_or((root, path));
        if is_empty || !path.components().all(is_plain) {
            let reason = match is_plain_path && !is_empty {
                true => "is outside the directory of --files",
                false => "is not a relative path without `..`",
            };
            let mut failure = path_denied(root, label, reason);
            if self.is_trusted {
                let flag = flag(
                    "--files",
                    common_ancestor(&join_lexically(Path::new("/"), &absolute_root), path)
                        .display(),
                );
                failure.message.push_str(&format!("; {flag} allows it"));
            }
            return Err(failure);
        }
        resolve_below(root, &root.join(path), label)
    }

    /// Returns the absolute path of an existing file that a built-in plugin's configuration names relative to itself.
    fn next_to_config(&self, path: &Path) -> Option<PathBuf> {
        let directory = self
            .config_directory
            .as_ref()
            .filter(|_| self.is_trusted && path.is_relative())?;
        Some(join_lexically(&directory.canonicalize().ok()?, path)).filter(|path| path.exists())
    }

    /// A placeholder path for the profile of a benchmark's load, which is not a file. The load's plugin paths are
    /// relative to it. For an untrusted benchmark, it is in the directory that the benchmark may read.
    pub fn load_profile_path(&self) -> PathBuf {
        let root = self.explicit_root.as_deref().filter(|_| !self.is_trusted);
        root.unwrap_or(Path::new("")).join("profile")
    }

    /// Checks a plugin file that a benchmark's load refers to. Returns `denied` if the benchmark may not read that
    /// file.
    pub fn check_plugin(&self, path: &Path) -> Result<(), Failure> {
        if self.is_trusted {
            return Ok(());
        }
        let path = path.display().to_string();
        let path = plugins::strip_digest(&path);
        let label = path.escape_debug().to_string();
        let root = self.root(&label)?;
        // The benchmark may also use the absolute path of the directory.
        let absolute_root = std::path::absolute(root).unwrap_or_default();
        let canonical_root = canonicalize(root, &label)?;
        let path = Path::new(path);
        let relative = [root, &absolute_root, &canonical_root]
            .into_iter()
            .find_map(|root| path.strip_prefix(root).ok());
        self.resolve(relative.unwrap_or(path), &label)?;
        Ok(())
    }

    /// Checks a plugin name without a path in a benchmark's load. An untrusted benchmark gets `denied` unless the
    /// plugin is built in or installed, so that the result reveals nothing about local files.
    pub fn check_name(&self, name: &str) -> Result<(), Failure> {
        if self.is_trusted || self.loader.is_known_name(name) {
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
    pub fn check_reference(&self, name: &str) -> Result<(), Failure> {
        if self.is_trusted {
            return Ok(());
        }
        let name = name.escape_debug();
        Err(failure(
            "denied",
            format!(
                "pulling plugin `{name}` from a registry is not permitted: a third-party benchmark must refer to its plugins by file path"
            ),
        ))
    }

    fn root(&self, label: &str) -> Result<&Path, Failure> {
        let default_root = self.default_root.as_deref().filter(|_| self.is_trusted);
        self.explicit_root
            .as_deref()
            .or(default_root)
            .ok_or_else(|| {
                let reason = if self.default_root.is_none() {
                    "runners receive local files only for built-in generators, and only if the runner group file is local too"
                } else {
                    "use --files DIR to give this plugin access to a directory"
                };
                failure("denied", format!("reading `{label}` is not permitted: {reason}"))
            })
    }
}

impl DataFiles for FileAccess {
    fn open(&self, path: &str) -> Result<Box<dyn Read + Send>, Failure> {
        if let Some(GroupRole::Runner(copies)) = &self.group {
            return runner_files::open_copy(copies, path);
        }
        let (resolved, file) = self.open_file(path)?;
        if let Some(GroupRole::Launcher(opened)) = &self.group {
            opened.lock().insert(path.to_owned());
        }
        let unreadable = |error| read_failure(&resolved, &error);
        // The guard comes first, because decoding could disguise a credential.
        let content = self.guard(file::decompressing_reader(file).map_err(unreadable)?, path);
        match self.decodes_text {
            true => file::stream(content).map_err(unreadable),
            false => Ok(content),
        }
    }
}

/// Resolves a path that must be below `root`. For a path outside of it, the error does not reveal whether the file
/// exists.
fn resolve_below(root: &Path, path: &Path, label: &str) -> Result<PathBuf, Failure> {
    let canonical_root = canonicalize(root, label)?;
    // Check where the nearest existing ancestor leads, so that the result is the same for a missing file.
    for existing in path.ancestors() {
        let canonical_path = match existing.canonicalize() {
            Ok(canonical) => canonical.join(path.strip_prefix(existing).unwrap_or(path)),
            // A dangling link counts as outside: the empty path is not below the root.
            Err(_) if existing.is_symlink() => PathBuf::new(),
            Err(_) => continue,
        };
        let Ok(relative) = canonical_path.strip_prefix(&canonical_root) else {
            return Err(path_denied(
                root,
                label,
                "resolves to a path outside the allowed directory",
            ));
        };
        // A configuration may be in a home directory, next to credentials.
        if relative.components().any(|part| is_hidden(&part)) {
            return Err(path_denied(root, label, "is hidden"));
        }
        break;
    }
    canonicalize(path, label)
}

/// The closest common ancestor of `directory` and `path`, where `path` is relative to `directory`.
fn common_ancestor(directory: &Path, path: &Path) -> PathBuf {
    let target = join_lexically(directory, path);
    let ancestor = directory
        .ancestors()
        .find(|ancestor| target.starts_with(ancestor));
    ancestor.unwrap_or(directory).to_owned()
}

/// Resolves `..` without following symbolic links.
fn join_lexically(directory: &Path, path: &Path) -> PathBuf {
    let mut target = directory.to_owned();
    for part in path.components() {
        match part {
            Component::ParentDir => drop(target.pop()),
            part => target.push(part),
        }
    }
    target
}

fn is_plain(part: Component<'_>) -> bool {
    matches!(part, Component::Normal(_) | Component::CurDir)
}

fn is_hidden(part: &Component<'_>) -> bool {
    matches!(part, Component::Normal(name) if name.as_encoded_bytes().starts_with(b"."))
}

fn path_denied(root: &Path, label: &str, reason: &str) -> Failure {
    failure(
        "denied",
        format!(
            "`{label}` {reason}: only files below {} can be read",
            root.display()
        ),
    )
}

/// The directory that contains `file`.
pub fn parent_dir(file: &Path) -> PathBuf {
    match file.parent() {
        Some(directory) if !directory.as_os_str().is_empty() => directory.to_owned(),
        _ => PathBuf::from("."),
    }
}

fn canonicalize(path: &Path, label: &str) -> Result<PathBuf, Failure> {
    path.canonicalize().map_err(|error| {
        let code = match error.kind() {
            std::io::ErrorKind::NotFound => "not-found",
            _ => "invalid",
        };
        failure(code, format!("`{label}` ({}): {error}", path.display()))
    })
}

fn read_failure(path: &Path, error: &io::Error) -> Failure {
    let code = match error.kind() {
        ErrorKind::FileTooLarge => "too-large",
        _ => "invalid",
    };
    failure(code, format!("cannot read {}: {error}", path.display()))
}

fn read_text(path: &Path, file: File, max_bytes: u64) -> Result<String, Failure> {
    let bytes = untrusted_file::read_limited(file, max_bytes);
    let bytes = bytes.map_err(|error| read_failure(path, &error))?;
    let text = kperf_text::decode(&bytes);
    text.map(Cow::into_owned)
        .map_err(|error| read_failure(path, &io::Error::other(format!("it {error}"))))
}

#[cfg(test)]
mod tests;
