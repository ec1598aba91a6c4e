//! API discovery for generators.
//!
//! A profile is validated before its target is known, so the first `open` of a generator gets guesses. [`connect`] then
//! replaces the guesses with the server's resources, and validates the configurations again. All entries, phases and
//! shards of a load share one cache, so the server is queried before the load and not during it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use anyhow::{Context as _, anyhow};
use kperf_cluster::api::{Cluster, Code, Resource, backoff::retry_with};
use kperf_engine::config::Target;
use kperf_process::{
    blocking_runtime::BlockingRuntime,
    exit_code::{Exit, ExitError, OrExit as _},
    terminal::warnings::WarningPrinter,
};
use kperf_run::{
    Invocation,
    target::{self, TargetChoice},
};
use kperf_runtime::{ApiResource, Discovery};
use parking_lot::Mutex;

use crate::load::{
    generator_request_source::WeightedGenerator, phases::PreparedPhase, prepare_phases,
};

/// Bounds the requests and the memory that an untrusted plugin can cause.
const MAX_KINDS: usize = 256;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// How long discovery may lag behind the creation of a CustomResourceDefinition.
const NEW_KIND_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// An API version and a kind.
type Kind = (String, String);

/// How to treat a kind that the server does not serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnknownKind {
    Reject,
    /// Query again for a few seconds, because a benchmark may just have created the definition.
    Wait,
    /// Keep the guess, because a benchmark may create the definition later.
    Guess,
}

/// The resources of the kinds that the generators of one load use.
#[derive(Debug, Default)]
pub struct KindCache {
    warnings: WarningPrinter,
    server: OnceLock<(Target, UnknownKind)>,
    /// The error describes a kind that the server does not serve.
    resources: Mutex<BTreeMap<Kind, Result<ApiResource, String>>>,
}

impl KindCache {
    pub fn new(warnings: WarningPrinter) -> Self {
        Self {
            warnings,
            ..Self::default()
        }
    }

    /// Queries the kinds that are not cached yet. Fails if the server is unreachable.
    fn fetch(&self, kinds: &BTreeSet<Kind>) -> anyhow::Result<()> {
        let Some((server, unknown)) = self.server.get() else {
            return Ok(());
        };
        // The lock is held throughout, so that shards do not repeat a query.
        let mut resources = self.resources.lock();
        let mut missing = kinds.clone();
        missing.retain(|kind| !resources.contains_key(kind));
        if missing.is_empty() {
            return Ok(());
        }
        let query_all = || {
            BlockingRuntime::new()?.block_on(async {
                let cluster = Cluster::new(server)?.with_timeout(REQUEST_TIMEOUT);
                let deadline = Instant::now() + NEW_KIND_TIMEOUT;
                let mut found = Vec::new();
                for kind in missing {
                    let resource =
                        query(&cluster, &kind, *unknown, deadline, &self.warnings).await?;
                    found.push((kind, resource));
                }
                anyhow::Ok(found)
            })
        };
        // The caller may be inside another async runtime, which must not be nested.
        let found = std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name("discovery".to_owned());
            let joined = thread.spawn_scoped(scope, query_all)?.join();
            joined.map_err(|_| anyhow!("the discovery thread panicked"))?
        })?;
        resources.extend(found);
        Ok(())
    }
}

/// The inner error describes a kind that the server does not serve.
async fn query(
    cluster: &Cluster,
    (api_version, kind): &Kind,
    unknown: UnknownKind,
    deadline: Instant,
    warnings: &WarningPrinter,
) -> anyhow::Result<Result<ApiResource, String>> {
    let resolve = || cluster.resolve_kind(api_version, kind);
    let resolved = retry_with(resolve, |result, _| {
        match (result.as_ref().err()?.code, unknown) {
            (Code::NoSuchKind, UnknownKind::Wait) if Instant::now() < deadline => {
                Some(POLL_INTERVAL)
            }
            _ => None,
        }
    });
    let failure = match resolved.await {
        Ok(resource) => return Ok(Ok(to_api_resource(&resource))),
        Err(failure) => failure,
    };
    match (failure.code, unknown) {
        (Code::NoSuchKind, UnknownKind::Guess) => Ok(Ok(ApiResource::guess(kind))),
        (Code::NoSuchKind | Code::Invalid, _) => Ok(Err(failure.message)),
        // A user who is denied discovery may still be permitted to send the load.
        (Code::Forbidden, _) => {
            let guess = ApiResource::guess(kind);
            warnings.warn(kperf_text::line(&format!(
                "API discovery of {api_version} is forbidden; assuming that {kind} is the namespaced resource `{}`",
                guess.plural
            )));
            Ok(Ok(guess))
        }
        _ => Err(failure).context(format!("API discovery of {api_version} failed")),
    }
}

fn to_api_resource(resource: &Resource) -> ApiResource {
    ApiResource {
        plural: resource.plural.clone(),
        namespaced: resource.namespaced,
    }
}

/// The discovery of one entry, which records the kinds that its generator requests.
#[derive(Debug, Default)]
pub struct EntryDiscovery {
    cache: Arc<KindCache>,
    requested: Mutex<BTreeSet<Kind>>,
}

impl EntryDiscovery {
    pub fn new(cache: Arc<KindCache>) -> Self {
        Self {
            cache,
            requested: Mutex::default(),
        }
    }

    pub fn is_used(&self) -> bool {
        !self.requested.lock().is_empty()
    }

    /// Returns whether the generator's paths are based on guesses.
    pub fn is_guessing(&self) -> bool {
        self.is_used() && self.cache.server.get().is_none()
    }
}

impl Discovery for EntryDiscovery {
    fn resolve(&self, api_version: &str, kind: &str) -> Result<ApiResource, String> {
        let key = (api_version.to_owned(), kind.to_owned());
        {
            let mut requested = self.requested.lock();
            if requested.len() >= MAX_KINDS && !requested.contains(&key) {
                return Err(format!(
                    "a generator can discover at most {MAX_KINDS} kinds"
                ));
            }
            requested.insert(key.clone());
        }
        let fetched = self.cache.fetch(&BTreeSet::from([key.clone()]));
        fetched.map_err(|error| format!("{error:#}"))?;
        let cached = self.cache.resources.lock().get(&key).cloned();
        cached.unwrap_or_else(|| Ok(ApiResource::guess(kind)))
    }
}

/// Returns whether a generator of the load uses discovery.
pub fn is_used(phases: &[PreparedPhase]) -> bool {
    entries(phases).any(|entry| entry.discovery.is_used())
}

fn entries(phases: &[PreparedPhase]) -> impl Iterator<Item = &WeightedGenerator> {
    phases.iter().flat_map(|phase| &phase.generators)
}

/// Resolves the kinds of a load on `server`. `defined` are the resources that the run defines before its load starts.
///
/// # Errors
/// Fails if the server is unreachable, or if a generator rejects its configuration now that the resources are known.
pub fn connect(
    phases: &[PreparedPhase],
    server: &Target,
    defined: &[Resource],
    unknown: UnknownKind,
) -> Result<(), ExitError> {
    let Some(cache) = entries(phases).next().map(|entry| &entry.discovery.cache) else {
        return Ok(());
    };
    cache.server.get_or_init(|| (server.clone(), unknown));
    cache
        .resources
        .lock()
        .extend(defined.iter().map(|resource| {
            let kind = (resource.api_version(), resource.kind.clone());
            (kind, Ok(to_api_resource(resource)))
        }));
    let requested = entries(phases).flat_map(|entry| entry.discovery.requested.lock().clone());
    cache.fetch(&requested.collect()).or_exit(Exit::Target)?;
    prepare_phases::revalidate(entries(phases))
}

/// Like [`connect`], for a command whose load is sent elsewhere. Contacts the target only if a generator uses discovery.
pub fn check(
    phases: &[PreparedPhase],
    choice: &TargetChoice,
    defined: &[Resource],
    invocation: &Invocation,
) -> Result<(), ExitError> {
    if !is_used(phases) {
        return Ok(());
    }
    let target = target::resolve(choice, invocation)?;
    connect(phases, &target.server, defined, UnknownKind::Reject)
}
