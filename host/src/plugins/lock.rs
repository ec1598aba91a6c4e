//! `kperf-plugins.lock`, next to a profile, pins the digests of the plugins that the profile names. A plugin with
//! different content is rejected. Plugins on the command line are checked too: see [`check_argument`].

use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
};

use anyhow::{Context as _, anyhow, bail};
use kperf_runtime::Plugin;
use kperf_text::file::{self, Kind};
use serde::{Deserialize, Serialize};

use crate::{
    plugins::{Found, is_reference, registry::Reference, unpinned},
    process::new_file,
    terminal,
};

/// The name of the lock file, which is in the directory of the file that names the plugins.
pub const NAME: &str = "kperf-plugins.lock";

const HEAD: &str = "# Written by `kperf-host plugin lock`. Keep it beside the files that name these plugins: other bytes are refused.\n";

/// The pinned plugins of the files in one directory.
#[derive(Clone, Debug, Default)]
pub struct Lock {
    path: PathBuf,
    /// Entries by the plugin name that the files use. `None` if there is no lock file.
    plugins: Option<BTreeMap<String, Locked>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Locked {
    /// Digest of the component: `sha256:…`.
    pub component: String,
    /// For a plugin from a registry: the reference by digest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reference: Option<String>,
}

/// What a plugin name refers to, however it is spelt.
#[derive(PartialEq)]
enum Location {
    File(PathBuf),
    Registry(Reference),
}

impl Location {
    /// Resolves a relative path against `directory`. Returns `None` if there is no such file.
    fn from_name(name: &str, directory: &Path) -> Option<Self> {
        if is_reference(name) {
            return name.parse().ok().map(Self::Registry);
        }
        let path = directory.join(unpinned(name)).canonicalize();
        path.ok().map(Self::File)
    }
}

/// Checks a third-party plugin that is named on the command line against the lock in the working directory, and against the
/// lock in the plugin's own directory. A plugin that neither lock mentions passes.
pub fn check_argument(name: &str, sha256: &str) -> anyhow::Result<()> {
    let Some(location) = Location::from_name(name, Path::new("")) else {
        return Ok(());
    };
    Lock::in_working_directory()?.check_location(name, &location, sha256)?;
    if let Location::File(_) = location {
        Lock::beside(Path::new(unpinned(name)))?.check_location(name, &location, sha256)?;
    }
    Ok(())
}

impl Locked {
    fn matches(&self, sha256: &str) -> bool {
        self.component.strip_prefix("sha256:") == Some(sha256)
    }

    /// `remedy` tells the user how to accept the new content.
    fn mismatch(&self, name: &str, sha256: &str, lock: &Path, remedy: &str) -> anyhow::Error {
        let reference = match &self.reference {
            Some(reference) => format!("; {reference} is the one that was locked"),
            None => String::new(),
        };
        anyhow!(
            "plugin {name} is not what was locked: it has sha256:{sha256}, and {} has {}; if the change is intended, run \
             {remedy}{reference}",
            lock.display(),
            self.component
        )
    }
}

impl Lock {
    pub fn in_working_directory() -> anyhow::Result<Self> {
        Self::beside(Path::new(NAME))
    }

    /// Reads the lock file next to `file`. Without a lock file, every plugin passes.
    pub fn beside(file: &Path) -> anyhow::Result<Self> {
        let path = file.with_file_name(NAME);
        let plugins = if path.exists() {
            let text = file::read(&path, Kind::LOCK)?;
            Some(yaml::from_str(&text).with_context(|| format!("cannot read {}", path.display()))?)
        } else {
            None
        };
        Ok(Self { path, plugins })
    }

    /// Checks a loaded plugin against the entry for `name`, as written in the profile.
    pub fn check(&self, name: &str, plugin: &Plugin) -> anyhow::Result<()> {
        let Some(plugins) = &self.plugins else {
            return Ok(());
        };
        let path = self.path.display();
        let Some(locked) = plugins.get(name) else {
            bail!(
                "{path} has no plugin {name}; `kperf-host plugin lock FILE` adds what FILE names"
            );
        };
        if locked.matches(plugin.sha256()) {
            return Ok(());
        }
        let remedy = "`kperf-host plugin lock FILE`";
        Err(locked.mismatch(name, plugin.sha256(), &self.path, remedy))
    }

    /// Passes if the lock has no entry for the location, or if one of its entries has the digest.
    fn check_location(&self, name: &str, location: &Location, sha256: &str) -> anyhow::Result<()> {
        let directory = self.path.parent().unwrap_or(Path::new(""));
        let entries: Vec<(&String, &Locked)> = self
            .plugins
            .iter()
            .flatten()
            .filter(|(key, _)| Location::from_name(key, directory).as_ref() == Some(location))
            .collect();
        match entries.first() {
            Some((key, locked)) if !entries.iter().any(|(_, entry)| entry.matches(sha256)) => {
                let flag = kperf_text::flag("--plugin", unpinned(key));
                let remedy = format!("`kperf-host plugin lock {flag}` in the lock's directory");
                Err(locked.mismatch(name, sha256, &self.path, &remedy))
            }
            _ => Ok(()),
        }
    }

    /// Pins a plugin to its current digest.
    pub fn pin(&mut self, name: &str, plugin: &Plugin, found: &Found) {
        let locked = Locked {
            component: format!("sha256:{}", plugin.sha256()),
            reference: found.reference.clone(),
        };
        let plugins = self.plugins.get_or_insert_default();
        plugins.insert(name.to_owned(), locked);
    }

    /// Writes the lock file. A symbolic link is replaced by a regular file, because a link in an untrusted repository
    /// could point to any of the user's files.
    pub fn write(&self) -> anyhow::Result<()> {
        let plugins = serde_yaml::to_string(&self.plugins.clone().unwrap_or_default())?;
        let path = self.path.display();
        if let Ok(elsewhere) = fs::read_link(&self.path) {
            let elsewhere = elsewhere.display();
            terminal::say(format_args!(
                "{path} was a link to {elsewhere}; it is a file of its own now"
            ));
        }
        new_file::replace(&self.path, format!("{HEAD}{plugins}").as_bytes())
            .with_context(|| format!("cannot write {path}"))
    }
}
