//! Finds the files that a configuration references: templates, alert profiles and metrics profiles.

use kperf_sdk::Failure;
use workload::file_paths;

use crate::{config::Config, config_loader::ReadFile};

/// The directories against which relative paths are resolved.
#[derive(Clone, Debug, Default)]
pub(crate) struct SearchPath {
    /// The directory of the configuration file.
    pub(crate) directory: String,
    /// kube-burner resolves every path against this directory.
    pub(crate) working_directory: Option<String>,
}

impl SearchPath {
    pub(crate) fn new(config: &Config) -> Self {
        Self {
            directory: file_paths::parent_directory(&config.config).to_owned(),
            working_directory: config.working_directory.clone(),
        }
    }

    /// Reads the first file that exists: next to the configuration, in the working directory, or at a fallback path.
    pub(crate) fn read(&self, name: &str, read_file: ReadFile<'_>) -> Result<String, Failure> {
        if name.starts_with('/') {
            return read_file(name);
        }
        let mut failure = match read_file(&file_paths::join(&self.directory, name)) {
            Ok(text) => return Ok(text),
            Err(failure) => failure,
        };
        match read_file(&self.in_working_directory(name)) {
            Ok(text) => return Ok(text),
            Err(other) if self.working_directory.is_some() => {
                failure.message = format!(
                    "{}; also tried in the working directory: {}",
                    failure.message, other.message
                );
            }
            Err(_) => {}
        }
        self.fallbacks(name)
            .find_map(|path| read_file(&path).ok())
            .ok_or(failure)
    }

    /// A warning if kube-burner would read a different file under this name.
    pub(crate) fn ambiguity(&self, name: &str, read_file: ReadFile<'_>) -> Option<String> {
        if self.working_directory.is_none() || name.is_empty() || name.starts_with('/') {
            return None;
        }
        let used = read_file(&file_paths::join(&self.directory, name)).ok()?;
        let other = self.in_working_directory(name);
        (read_file(&other).ok()? != used).then(|| {
            format!(
                "{name} is read from the directory of the configuration, but kube-burner would read {other}, which has different contents; \
                 rename one of the files"
            )
        })
    }

    pub(crate) fn in_working_directory(&self, name: &str) -> String {
        file_paths::join(self.working_directory.as_deref().unwrap_or_default(), name)
    }

    /// Some of kube-burner's own examples omit `templates/`. Other paths start in a parent of the configuration's directory.
    fn fallbacks(&self, name: &str) -> impl Iterator<Item = String> {
        let directory_name = self.directory.rsplit('/').next().unwrap_or_default();
        let rooted = format!("/{name}");
        let from_parent = rooted
            .rsplit_once(&format!("/{directory_name}/"))
            .map(|(_, rest)| rest.to_owned());
        std::iter::once(format!("templates/{name}"))
            .chain(from_parent)
            .map(|path| file_paths::join(&self.directory, &path))
    }
}
