//! Remembers that `rg run --wait` has deleted a failed group, so that a script's `rg delete NAME` succeeds while a
//! misspelt name remains an error. The record is a local file, because nothing may be left in the cluster.

use std::{
    fs::{self, DirBuilder},
    os::unix::fs::DirBuilderExt as _,
    path::PathBuf,
};

use kperf_cluster::api::chunked_payload::sha256;
use kperf_input::plugins;
use kperf_run::target::RunTarget;

pub(super) struct Tombstone {
    directory: PathBuf,
    file_name: String,
}

impl Tombstone {
    /// Returns `None` if the cache is disabled.
    pub(super) fn new(target: &RunTarget, namespace: &str, group: &str) -> Option<Self> {
        let key = format!("{} {namespace} {group}", target.server.url());
        Some(Self {
            directory: plugins::cache_dir()?.join("deleted-runner-groups"),
            file_name: sha256(key.as_bytes()),
        })
    }

    pub(super) fn write(&self) {
        // The plugin cache rejects a directory that other users can access.
        let created = DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.directory);
        if let Err(error) =
            created.and_then(|()| fs::write(self.directory.join(&self.file_name), ""))
        {
            tracing::debug!(%error, "cannot record the deletion of the runner group");
        }
    }

    pub(super) fn exists(&self) -> bool {
        self.directory.join(&self.file_name).exists()
    }
}
