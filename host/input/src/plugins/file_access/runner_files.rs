//! The data files of a runner group. The launcher records the files that built-in generators open, and sends copies to
//! the runners.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    io::Read,
    path::PathBuf,
    sync::Arc,
};

use kperf_runtime::{DataFiles as _, Failure, Plugin, failure};
use parking_lot::Mutex;

use super::{FileAccess, read_failure};

/// Maximum total size of the data files of a group, which are stored in ConfigMaps.
const MAX_TOTAL_BYTES: u64 = 16 << 20;

/// The role of this process in a runner group.
#[derive(Clone, Debug)]
pub(super) enum GroupRole {
    /// Holds the paths that generators have opened, as written.
    Launcher(Arc<Mutex<BTreeSet<String>>>),
    /// Maps each path, as written, to the runner's copy of the file.
    Runner(Arc<BTreeMap<String, PathBuf>>),
}

impl FileAccess {
    /// Records the files that generators open, for [`Self::read_opened`].
    #[must_use]
    pub fn for_launcher(self) -> Self {
        Self {
            group: Some(GroupRole::Launcher(Arc::default())),
            ..self
        }
    }

    /// Allows only the copies of the files that the launcher recorded.
    pub fn for_runner(copies: BTreeMap<String, PathBuf>) -> Self {
        Self {
            group: Some(GroupRole::Runner(Arc::new(copies))),
            ..Self::none()
        }
    }

    /// The access of a generator. In a runner group, only built-in generators may read files.
    ///
    /// A third-party plugin must never receive the user's credentials, so the host scans every file that such a plugin
    /// reads for them. A runner does not know the launcher's credentials, so it could not scan its copies.
    pub fn for_generator(&self, plugin: &Plugin) -> Self {
        match self.group {
            Some(_) if !plugin.is_trusted() => Self::none(),
            _ => Self {
                decodes_text: plugin.manifest().declarations.reads_text_files,
                ..self.for_plugin(plugin)
            },
        }
    }

    /// Returns the path and the content of each file that a generator has opened.
    pub fn read_opened(&self) -> anyhow::Result<Vec<(String, Vec<u8>)>> {
        let Some(GroupRole::Launcher(opened)) = &self.group else {
            return Ok(Vec::new());
        };
        let paths = opened.lock().clone();
        let mut budget = MAX_TOTAL_BYTES;
        let mut files = Vec::with_capacity(paths.len());
        for path in paths {
            let label = path.escape_debug().to_string();
            let file = self
                .open(&path)
                .map_err(|failure| anyhow::anyhow!(failure.message))?;
            let mut bytes = Vec::new();
            let read = file.take(budget + 1).read_to_end(&mut bytes);
            read.map_err(|error| anyhow::anyhow!("cannot read `{label}`: {error}"))?;
            let Some(remaining) = budget.checked_sub(bytes.len() as u64) else {
                anyhow::bail!(
                    "cannot send `{label}` to the runners: the files of a runner group are limited to {} MiB in total",
                    MAX_TOTAL_BYTES >> 20
                );
            };
            budget = remaining;
            files.push((path, bytes));
        }
        Ok(files)
    }
}

pub(super) fn open_copy(
    copies: &BTreeMap<String, PathBuf>,
    path: &str,
) -> Result<Box<dyn Read + Send>, Failure> {
    let copy = copies.get(path).ok_or_else(|| {
        let path = path.escape_debug();
        failure("denied", format!("reading `{path}` is not permitted: runners have only the files that a generator reads when it is opened"))
    })?;
    let file = File::open(copy).map_err(|error| read_failure(copy, &error))?;
    Ok(Box::new(file))
}
