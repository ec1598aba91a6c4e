//! The user's view of plugin grants. Determines which grants an untrusted generator needs before anything is sent, and
//! reports the grants once.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use anyhow::{Context as _, anyhow};
use kperf_cluster::access::{
    authorization_gate::{Access, Gate, LoadRequest, MissingGrants},
    grant::{Grant, merge_grants},
    policy::Caller,
};
use kperf_engine::request::{ShardContext, SourceError, Template};
use kperf_process::exit_code::{Exit, ExitError, OrExit as _};
use kperf_report as report;
use kperf_results::names::code;
use kperf_run::run_id;

use crate::load::{
    declared_grants,
    generator_request_source::{self, PhaseContext, WeightedGenerator},
    phases::PreparedPhase,
    workflow_sampling::{self, UNKNOWN_VALUE},
};

/// The number of requests to sample.
const SAMPLE_SIZE: u32 = 2048;
const BATCH_SIZE: u32 = 128;
/// Time limit for sampling a slow generator.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of namespaces that suggested flags list individually.
const MAX_NAMESPACES: usize = 5;
/// Maximum number of flags in a message. All declared grants of a plugin fit.
const MAX_FLAGS: usize = 64;

/// Rejects the run if a generator declares a grant that is missing, or if a sample of its requests needs one. The gate
/// still checks every request during the run. Generators whose paths are still based on guessed resources are not
/// sampled.
///
/// # Errors
/// Fails if grants are missing, naming all flags to add, or if a generator fails.
pub fn check_grants(phases: &[PreparedPhase], access: &Access) -> Result<(), ExitError> {
    check_entries(phases, |entry| {
        let mut missing = MissingGrants::default();
        if entry.plugin.is_trusted() && access.trusts_builtin {
            if entry.impersonates {
                let checked = Gate::new(access.clone()).check_impersonation(Caller::Benchmark);
                checked
                    .map_err(|denial| anyhow!("{}: {denial}", entry.location))
                    .or_exit(Exit::Usage)?;
            }
            return Ok(missing);
        }
        if !entry.discovery.is_guessing() {
            missing = missing_grants(entry, access)?;
        }
        let mut needed = declared_by(entry)?.unwrap_or_default();
        if entry.impersonates {
            needed.push("impersonate:users".parse().or_exit(Exit::Failure)?);
        }
        missing
            .grants
            .extend(access.policy.missing_grants_of(Caller::Generator, &needed));
        Ok(missing)
    })
}

/// Like [`check_grants`], for the grants that third-party generators declare and those that `sample` finds missing.
///
/// # Errors
/// Fails if grants are missing, naming all flags to add, or if a declaration is invalid.
pub fn check_declared_grants(
    phases: &[PreparedPhase],
    access: &Access,
    sample: impl Fn(&WeightedGenerator) -> MissingGrants,
) -> Result<(), ExitError> {
    check_entries(phases, |entry| {
        let mut missing = sample(entry);
        if !entry.plugin.is_trusted() {
            let declared = declared_by(entry)?.unwrap_or_default();
            missing.grants.extend(
                access
                    .policy
                    .missing_grants_of(Caller::Generator, &declared),
            );
        }
        Ok(missing)
    })
}

pub fn has_third_party_generator(phases: &[PreparedPhase]) -> bool {
    let mut entries = phases.iter().flat_map(|phase| &phase.generators);
    entries.any(|entry| !entry.plugin.is_trusted())
}

/// Returns the grants that a generator declares for its configuration, or `None` if it has no declaration.
///
/// # Errors
/// Fails if the declaration is invalid, or if the configuration has an invalid resource or namespace name.
pub fn declared_by(entry: &WeightedGenerator) -> Result<Option<Vec<Grant>>, ExitError> {
    let manifest = entry.plugin.manifest();
    declared_grants::resolve(manifest, &entry.config, entry.scope.namespace.as_deref())
        .with_context(|| entry.location.clone())
        .or_exit(Exit::Usage)
}

/// Reports the missing grants of all entries in one error.
fn check_entries(
    phases: &[PreparedPhase],
    find_missing: impl Fn(&WeightedGenerator) -> Result<MissingGrants, ExitError>,
) -> Result<(), ExitError> {
    let mut missing = MissingGrants::default();
    let mut locations = BTreeSet::new();
    for entry in phases.iter().flat_map(|phase| &phase.generators) {
        let entry_missing = find_missing(entry)?;
        if entry_missing != MissingGrants::default() {
            locations.insert(entry.location.clone());
        }
        missing.grants.extend(entry_missing.grants);
        missing.paths.extend(entry_missing.paths);
    }
    if locations.is_empty() {
        return Ok(());
    }
    let locations: Vec<String> = locations.into_iter().collect();
    let mut message = format!(
        "{}: a third-party plugin needs a grant for every API request that it makes.",
        locations.join(", ")
    );
    if !missing.grants.is_empty() {
        remove_redundant(&mut missing.grants);
        let flags = format_flags(&missing.grants);
        message.push_str(&format!(" To allow its requests, add {flags}"));
    }
    if !missing.paths.is_empty() {
        let paths: Vec<String> = missing.paths.into_iter().collect();
        message.push_str(&format!(
            " The plugin also sends requests to {}, which no grant can allow",
            paths.join(", ")
        ));
    }
    Err(Exit::Usage.with_error(anyhow!(message)))
}

/// Samples some requests from every generator, without sending them.
///
/// # Errors
/// Fails if a generator cannot be opened or returns an error.
pub fn sample_generators(phases: &[PreparedPhase]) -> Result<(), ExitError> {
    let mut entries = phases.iter().flat_map(|phase| &phase.generators);
    entries.try_for_each(|entry| missing_grants(entry, &Access::default()).map(drop))
}

/// Samples the requests of a generator, and returns the grants that they need beyond `access`. Nothing is sent.
///
/// # Errors
/// Fails if the generator cannot be opened or returns an error.
pub fn missing_grants(
    entry: &WeightedGenerator,
    access: &Access,
) -> Result<MissingGrants, ExitError> {
    let to_exit_error = |error: SourceError| {
        Exit::Plugin.with_error(anyhow!("{}: {}", entry.location, error.message))
    };
    // This gate allows every request, and records the requests that it would have denied.
    let gate = Arc::new(Gate::new(Access {
        trusts_builtin: false,
        targets_simulator: true,
        ..access.clone()
    }));
    let context = PhaseContext {
        run_id: run_id::new(SystemTime::now(), run_id::random_seed()),
        phase: "load".to_owned(),
        number: 0,
        seed: run_id::random_seed(),
        deadline: None,
        gate: Arc::clone(&gate),
        sends_requests: false,
    };
    let shard = ShardContext {
        shard: 0,
        shards: 1,
    };
    let mut source = generator_request_source::open(std::slice::from_ref(entry), &context, shard)
        .map_err(to_exit_error)?;
    // A sample may miss a step of a workflow, and some of the namespaces that a placeholder stands for.
    for template in source
        .templates()
        .iter()
        .filter(|template| !template.needs_path)
    {
        let path = template.path.as_str();
        if template.workflow.is_some() || workflow_sampling::has_placeholder(path) {
            record_request(&gate, template, path);
        }
    }
    let started = Instant::now();
    let mut sampled = 0;
    while sampled < SAMPLE_SIZE && started.elapsed() < SAMPLE_TIMEOUT {
        let batch = source.next(BATCH_SIZE).map_err(to_exit_error)?;
        sampled += batch.count;
        let record_step = &mut |_: usize, template: &Template, path: &str, _: &[u8]| {
            record_request(&gate, template, path)
        };
        // A workflow may reject the simulated responses and still work with those of a server.
        let steps = workflow_sampling::complete_iterations(&mut *source, &batch, record_step);
        // A generator that waits for responses receives none here, so its batch is empty.
        if steps.is_err() || batch.done || batch.count == 0 {
            break;
        }
    }
    let mut missing = gate.missing_grants();
    remove_redundant(&mut missing.grants);
    missing.paths.retain(|path| !path.contains(UNKNOWN_VALUE));
    Ok(missing)
}

/// Makes `gate` record the grants for a request whose path may have placeholders.
fn record_request(gate: &Gate, template: &Template, path: &str) {
    let method = template.method.as_str();
    let content_type = template.headers.get(http::header::CONTENT_TYPE);
    let request = LoadRequest {
        method,
        path: &workflow_sampling::without_unknown_namespace(method, path),
        content_type: content_type
            .and_then(|value| value.to_str().ok())
            .unwrap_or_default(),
        body: &[],
    };
    gate.check(&request).ok();
}

/// Removes the grants for single namespaces that a cluster-wide grant includes.
pub fn remove_redundant(grants: &mut BTreeSet<Grant>) {
    let cluster_wide = grants.iter().filter(|grant| grant.namespace().is_none());
    let cluster_wide: Vec<Grant> = cluster_wide.cloned().collect();
    grants.retain(|grant| {
        let is_covered = |request| cluster_wide.iter().any(|wide| wide.covers(&request));
        grant.namespace().is_none() || !grant.requests().all(is_covered)
    });
}

/// Formats grants as a minimal set of flags to copy. Grants for many namespaces become one grant for all namespaces.
#[must_use]
pub fn format_flags<'a>(grants: impl IntoIterator<Item = &'a Grant>) -> String {
    let grants = merge_grants(grants, MAX_NAMESPACES);
    let mut grants = grants.iter();
    let flags: Vec<String> = grants
        .by_ref()
        .take(MAX_FLAGS)
        .map(|grant| format!("--grant '{grant}'"))
        .collect();
    let text = flags.join(" ");
    match grants.count() {
        0 => text,
        omitted => format!("{text} and {omitted} more"),
    }
}

/// A finding about requests that were allowed only because the target was the run's own simulator. `None` if there were
/// no such requests.
#[must_use]
pub fn simulator_access_finding(missing: &MissingGrants) -> Option<report::Finding> {
    let mut needs = Vec::new();
    if !missing.grants.is_empty() {
        needs.push(format!("needs {}", format_flags(&missing.grants)));
    }
    if !missing.paths.is_empty() {
        let paths: Vec<&str> = missing.paths.iter().map(String::as_str).collect();
        needs.push(format!(
            "cannot request {}, which no grant can allow",
            paths.join(", ")
        ));
    }
    if needs.is_empty() {
        return None;
    }
    Some(report::Finding::info(
        code::ACCESS_SIMULATOR,
        format!(
            "grants are not enforced with --sim; on another server the plugin {}",
            needs.join(", and ")
        ),
    ))
}
