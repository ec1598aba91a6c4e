//! Plugins from OCI registries, such as `oci://ghcr.io/acme/hot-pods:1.2`.
//!
//! `reference` parses the name. `client` sends the requests, using `credentials` and `ca_certs`. `artifact` defines the
//! layout of a component in a registry. `cache` stores earlier downloads.

mod artifact;
mod ca_certs;
mod cache;
mod client;
mod credentials;
mod reference;

use std::{collections::BTreeMap, path::PathBuf, sync::Arc};

use anyhow::{Context as _, ensure};
use kperf_cluster::api::chunked_payload::sha256;
use kperf_process::{blocking_runtime::BlockingRuntime, terminal};
use kperf_runtime::{Limits, Plugin};
use parking_lot::Mutex;
pub use reference::{Reference, SCHEME};

use self::{
    artifact::ManifestTarget,
    cache::Cache,
    client::{Client, MAX_MANIFEST_BYTES, RegistryError},
    reference::check_digest,
};

const MAX_INDEX_DEPTH: usize = 4;

/// A component from a registry.
#[derive(Debug)]
pub struct FetchedComponent {
    /// The digest of the manifest, as used in references: `sha256:…`.
    pub digest: String,
    pub component: Vec<u8>,
}

/// The components that a command has fetched. A tag resolves to the same bytes until the command ends.
#[derive(Default)]
pub(super) struct FetchedComponents(Mutex<BTreeMap<Reference, Arc<FetchedComponent>>>);

impl FetchedComponents {
    /// Fetches the component for a reference. A reference by digest is downloaded once and cached in `cache_dir`. A tag is
    /// resolved by the registry each time; if the registry is unreachable, the last known digest is used.
    pub(super) fn get_or_fetch(
        &self,
        reference: &Reference,
        cache_dir: Option<PathBuf>,
    ) -> anyhow::Result<Arc<FetchedComponent>> {
        let mut fetched = self.0.lock();
        if let Some(component) = fetched.get(reference) {
            return Ok(Arc::clone(component));
        }
        let cache = Cache(cache_dir);
        let component = Arc::new(block_on(Fetcher::new(reference, cache).run())?);
        fetched.insert(reference.clone(), Arc::clone(&component));
        Ok(component)
    }
}

/// Pushes a plugin to a registry, and returns the reference by digest.
pub fn push(
    reference: &Reference,
    plugin: &Plugin,
    component: Vec<u8>,
) -> anyhow::Result<Reference> {
    let (config, manifest) = artifact::build_config_and_manifest(plugin, &component);
    let by_digest = reference.with_digest(&digest(&manifest));
    let version = reference.tag.as_deref().unwrap_or(by_digest.version());
    block_on(async {
        let mut registry = Client::for_push(reference)?;
        for bytes in [component, config] {
            registry.put_blob(&digest(&bytes), bytes.into()).await?;
        }
        registry
            .put_manifest(version, artifact::MANIFEST_MEDIA_TYPE, manifest.into())
            .await?;
        anyhow::Ok(())
    })?;
    Ok(by_digest)
}

/// The state of one fetch.
struct Fetcher<'a> {
    reference: &'a Reference,
    cache: Cache,
    /// Created on the first cache miss.
    registry: Option<Client>,
}

impl<'a> Fetcher<'a> {
    fn new(reference: &'a Reference, cache: Cache) -> Self {
        Self {
            reference,
            cache,
            registry: None,
        }
    }

    async fn run(mut self) -> anyhow::Result<FetchedComponent> {
        let (digest, manifest) = self.manifest(self.reference).await?;
        let component = self.component_digest(manifest).await?;
        let max_bytes = Limits::default().component_bytes;
        let component = match self.cache.blob(&component, max_bytes) {
            Some(cached) => cached,
            None => {
                let bytes = self.registry()?.blob(&component, max_bytes).await?;
                self.cache.store_blob(&component, &bytes);
                bytes.into()
            }
        };
        Ok(FetchedComponent { digest, component })
    }

    /// Follows the indexes to the manifest of the component.
    async fn component_digest(&mut self, mut manifest: Vec<u8>) -> anyhow::Result<String> {
        let (reference, mut depth) = (self.reference, 0);
        loop {
            let target = artifact::parse_manifest(&manifest);
            let digest = match target.with_context(|| reference.to_string())? {
                ManifestTarget::Component(digest) => return Ok(digest),
                ManifestTarget::Manifest(digest) => digest,
            };
            depth += 1;
            ensure!(
                depth <= MAX_INDEX_DEPTH,
                "{reference}: more than {MAX_INDEX_DEPTH} nested indexes; use the digest of the plugin's manifest"
            );
            // The registry would treat any other text as a tag, whose content cannot be verified.
            check_digest(&digest)
                .with_context(|| format!("{reference}: invalid digest in the index"))?;
            (_, manifest) = self.manifest(&reference.with_digest(&digest)).await?;
        }
    }

    /// Returns the digest and the bytes of a manifest.
    async fn manifest(&mut self, reference: &Reference) -> anyhow::Result<(String, Vec<u8>)> {
        let read_cached = |cache: &Cache, digest: String| {
            let manifest = cache.blob(&digest, MAX_MANIFEST_BYTES)?;
            Some((digest, manifest))
        };
        let digest = reference.digest.clone();
        if let Some(entry) = digest.and_then(|digest| read_cached(&self.cache, digest)) {
            return Ok(entry);
        }
        let client = self.registry()?;
        let error = match client
            .manifest(reference.version(), artifact::ACCEPTED_MEDIA_TYPES)
            .await
        {
            Ok((digest, manifest)) => {
                self.cache.store_blob(&digest, &manifest);
                self.cache.store_tag(reference, &digest);
                return Ok((digest, manifest.into()));
            }
            Err(error) => error,
        };
        let last_digest = self.cache.tag(reference);
        match last_digest.and_then(|digest| read_cached(&self.cache, digest)) {
            Some((digest, manifest)) if matches!(error, RegistryError::Unreachable { .. }) => {
                terminal::print_message(format_args!(
                    "{reference}: {error}; using the cached version {digest}"
                ));
                Ok((digest, manifest))
            }
            _ => Err(error.into()),
        }
    }

    fn registry(&mut self) -> Result<&mut Client, RegistryError> {
        match &mut self.registry {
            Some(registry) => Ok(registry),
            none => Ok(none.insert(Client::new(self.reference)?)),
        }
    }
}

/// Runs a future on a separate thread, because plugins are also resolved inside async tasks, which must not start a
/// nested runtime.
fn block_on<T: Send>(future: impl Future<Output = anyhow::Result<T>> + Send) -> anyhow::Result<T> {
    let run = || BlockingRuntime::new()?.block_on(future);
    std::thread::scope(|scope| match scope.spawn(run).join() {
        Ok(result) => result,
        Err(panic) => std::panic::resume_unwind(panic),
    })
}

/// Formats the digest of `bytes` as in manifests and references.
fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", sha256(bytes))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// All content is cached, so the fetch sends no request.
    fn fetch_through_indexes(count: usize) -> anyhow::Result<FetchedComponent> {
        let directory = tempfile::tempdir()?;
        let cache = Cache(Some(directory.path().to_owned()));
        let store = |content: &str| {
            let digest = digest(content.as_bytes());
            cache.store_blob(&digest, content.as_bytes());
            digest
        };
        let layer = json!({"mediaType": "application/wasm", "digest": store("component")});
        let mut top = store(&json!({"layers": [layer]}).to_string());
        for _ in 0..count {
            top = store(&json!({"manifests": [{"digest": top}]}).to_string());
        }
        let reference = format!("oci://registry.invalid/a@{top}").parse()?;
        block_on(Fetcher::new(&reference, cache).run())
    }

    #[test]
    fn limits_the_depth_of_nested_indexes() {
        let fetched = fetch_through_indexes(MAX_INDEX_DEPTH).unwrap();
        assert_eq!(fetched.component, b"component");
        let error = fetch_through_indexes(MAX_INDEX_DEPTH + 1).unwrap_err();
        assert!(error.to_string().contains("nested indexes"), "{error}");
    }
}
