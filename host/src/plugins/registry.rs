//! Plugins from OCI registries, such as `oci://ghcr.io/acme/hot-pods:1.2`.
//!
//! `reference` parses the name. `client` sends the requests, using `credentials` and `ca_certs`. `artifact` defines the
//! layout of a component in a registry. `cache` stores earlier downloads.

mod account;
mod artifact;
mod authorities;
mod client;
mod kept;
mod reference;

use std::{
    collections::BTreeMap,
    path::PathBuf,
    sync::{Arc, LazyLock},
};

use anyhow::Context as _;
use kperf_cluster::api::parcel::sha256;
use kperf_runtime::{Limits, Plugin};
use parking_lot::Mutex;
pub(crate) use reference::{Reference, SCHEME};

use self::{
    artifact::Content,
    client::{Client, MAX_MANIFEST_BYTES, RegistryError},
    kept::Kept,
};
use crate::{process::waiter::Waiter, terminal};

/// A component from a registry.
#[derive(Debug)]
pub(crate) struct Fetched {
    /// The digest of the manifest, as used in references: `sha256:…`.
    pub(crate) digest: String,
    pub(crate) component: Vec<u8>,
}

/// The components that this process has fetched. A tag resolves to the same bytes until the process exits.
static FETCHED: LazyLock<Mutex<BTreeMap<Reference, Arc<Fetched>>>> = LazyLock::new(Mutex::default);

/// Fetches the component for a reference. A reference by digest is downloaded once and cached in `cache_dir`. A tag is
/// resolved by the registry each time; if the registry is unreachable, the last known digest is used.
pub(crate) fn fetch(
    reference: &Reference,
    folder: Option<PathBuf>,
) -> anyhow::Result<Arc<Fetched>> {
    let mut fetched = FETCHED.lock();
    if let Some(known) = fetched.get(reference) {
        return Ok(Arc::clone(known));
    }
    let kept = Kept(folder);
    let found = Arc::new(wait(Fetching::new(reference, kept).run())?);
    fetched.insert(reference.clone(), Arc::clone(&found));
    Ok(found)
}

/// Pushes a plugin to a registry, and returns the reference by digest.
pub(crate) fn push(
    reference: &Reference,
    plugin: &Plugin,
    component: Vec<u8>,
) -> anyhow::Result<Reference> {
    let (config, manifest) = artifact::describe(plugin, &component);
    let by_digest = reference.at(&digest(&manifest));
    let version = reference.tag.as_deref().unwrap_or(by_digest.version());
    wait(async {
        let mut registry = Client::to_push(reference)?;
        for bytes in [component, config] {
            registry.put_blob(&digest(&bytes), bytes.into()).await?;
        }
        registry
            .put_manifest(version, artifact::MANIFEST, manifest.into())
            .await?;
        anyhow::Ok(())
    })?;
    Ok(by_digest)
}

/// The state of one fetch.
struct Fetching<'a> {
    reference: &'a Reference,
    kept: Kept,
    /// Created on the first cache miss.
    registry: Option<Client>,
}

impl<'a> Fetching<'a> {
    fn new(reference: &'a Reference, kept: Kept) -> Self {
        Self {
            reference,
            kept,
            registry: None,
        }
    }

    async fn run(mut self) -> anyhow::Result<Fetched> {
        let (digest, mut manifest) = self.manifest(self.reference).await?;
        let component = loop {
            let content = artifact::content(&manifest);
            match content.with_context(|| self.reference.to_string())? {
                Content::Component(component) => break component,
                Content::Manifest(of_wasm) => {
                    (_, manifest) = self.manifest(&self.reference.at(&of_wasm)).await?;
                }
            }
        };
        let max_bytes = Limits::default().component_bytes;
        let component = match self.kept.blob(&component, max_bytes) {
            Some(kept) => kept,
            None => {
                let bytes = self.registry()?.blob(&component, max_bytes).await?;
                self.kept.keep_blob(&component, &bytes);
                bytes.into()
            }
        };
        Ok(Fetched { digest, component })
    }

    /// Returns the digest and the bytes of a manifest.
    async fn manifest(&mut self, reference: &Reference) -> anyhow::Result<(String, Vec<u8>)> {
        let kept = |cache: &Kept, digest: String| {
            let manifest = cache.blob(&digest, MAX_MANIFEST_BYTES)?;
            Some((digest, manifest))
        };
        let digest = reference.digest.clone();
        if let Some(found) = digest.and_then(|digest| kept(&self.kept, digest)) {
            return Ok(found);
        }
        let asked = self.registry()?;
        let error = match asked.manifest(reference.version(), artifact::READ).await {
            Ok((digest, manifest)) => {
                self.kept.keep_blob(&digest, &manifest);
                self.kept.keep_tag(reference, &digest);
                return Ok((digest, manifest.into()));
            }
            Err(error) => error,
        };
        let last = self.kept.tag(reference);
        match last.and_then(|digest| kept(&self.kept, digest)) {
            Some((digest, manifest)) if matches!(error, RegistryError::Unreachable { .. }) => {
                terminal::say(format_args!(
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
fn wait<T: Send>(work: impl Future<Output = anyhow::Result<T>> + Send) -> anyhow::Result<T> {
    let run = || Waiter::new()?.wait(work);
    std::thread::scope(|scope| match scope.spawn(run).join() {
        Ok(done) => done,
        Err(panic) => std::panic::resume_unwind(panic),
    })
}

/// Formats the digest of `bytes` as in manifests and references.
fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", sha256(bytes))
}
