//! API objects that exist as long as a fault is installed.

use std::{
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, ensure};
use kperf_control_plane::Client;
use serde_json::Value;

const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(60);

/// An object that is deleted on drop.
pub(super) struct CreatedObject<'a> {
    client: &'a Client,
    path: String,
    pub(super) uid: String,
}

impl<'a> CreatedObject<'a> {
    /// Creates `object` in the collection at the path `collection`.
    pub(super) fn create(
        client: &'a Client,
        collection: &str,
        object: &Value,
    ) -> anyhow::Result<Self> {
        let response = client.post(collection, object)?.error_for_status();
        let created = response
            .with_context(|| format!("cannot create an object in {collection}"))?
            .json();
        let metadata = |key: &str| {
            created["metadata"][key]
                .as_str()
                .unwrap_or_default()
                .to_owned()
        };
        Ok(Self {
            client,
            path: format!("{collection}/{}", metadata("name")),
            uid: metadata("uid"),
        })
    }

    /// Polls `is_effective` until the API server acts on the object.
    pub(super) fn wait_until_effective(
        &self,
        is_effective: impl Fn() -> anyhow::Result<bool>,
    ) -> anyhow::Result<()> {
        let deadline = Instant::now() + PROPAGATION_TIMEOUT;
        while !is_effective()? {
            ensure!(
                Instant::now() < deadline,
                "{} has no effect after {PROPAGATION_TIMEOUT:?}",
                self.path
            );
            thread::sleep(Duration::from_millis(50));
        }
        Ok(())
    }
}

impl Drop for CreatedObject<'_> {
    fn drop(&mut self) {
        self.client.delete(&self.path).ok();
    }
}
