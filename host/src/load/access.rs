//! The user's view of plugin grants. Determines which grants an untrusted generator needs before anything is sent, and
//! reports the grants once.

use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};

use anyhow::anyhow;
use kperf_cluster::access::{
    gate::{Access, Gate, MissingGrants},
    grant::{Grant, joined},
};
use kperf_load::request::{ShardContext, SourceError};
use kperf_report as report;

use crate::{
    load::{
        phases::PhaseSpec,
        run_id,
        source::{self, Entry, PhaseContext},
    },
    process::exit::{Exit, Failed},
};

/// The number of requests to sample, and the batch size.
const TRIAL: (u32, u32) = (2048, 128);
/// Time limit for sampling a slow generator.
const TRIAL_TIME: Duration = Duration::from_secs(5);

/// Maximum number of namespaces that suggested flags list individually.
const MOST_NAMESPACES: usize = 5;
/// Maximum number of flags in a message.
const MOST_FLAGS: usize = 20;

/// Samples the requests of each generator that needs grants, and rejects the run if a grant is missing. Requests that
/// do not appear in the sample are still checked by the gate during the run.
///
/// # Errors
/// Fails if a grant is missing, naming the flags to add, or if a generator fails.
pub fn check(specs: &[PhaseSpec], access: &Access) -> Result<(), Failed> {
    let mut missing = MissingGrants::default();
    let mut places = BTreeSet::new();
    for entry in specs.iter().flat_map(|spec| &spec.entries) {
        if entry.impersonates {
            let gate = Gate::new(access.clone());
            gate.check_impersonation()
                .map_err(|refused| Exit::Usage.because(anyhow!("{}: {refused}", entry.place)))?;
        }
        if entry.is_bundled && access.trusts_bundled {
            continue;
        }
        let of_entry = not_granted(entry, access)?;
        if of_entry != MissingGrants::default() {
            places.insert(entry.place.clone());
        }
        missing.grants.extend(of_entry.grants);
        missing.paths.extend(of_entry.paths);
    }
    if places.is_empty() {
        return Ok(());
    }
    let places: Vec<String> = places.into_iter().collect();
    let mut message = format!(
        "{}: a third-party plugin needs a grant for every API request that it makes.",
        places.join(", ")
    );
    if !missing.grants.is_empty() {
        message.push_str(&format!(
            " To allow the requests seen in a sample, add {}",
            flags(&missing.grants)
        ));
    }
    if !missing.paths.is_empty() {
        let paths: Vec<String> = missing.paths.into_iter().collect();
        message.push_str(&format!(
            " The plugin also requests {}, which no grant can allow",
            paths.join(", ")
        ));
    }
    Err(Exit::Usage.because(anyhow!(message)))
}

/// Samples some requests from every generator, without sending them.
///
/// # Errors
/// Fails if a generator cannot be opened or returns an error.
pub fn try_out(specs: &[PhaseSpec]) -> Result<(), Failed> {
    let mut entries = specs.iter().flat_map(|spec| &spec.entries);
    entries.try_for_each(|entry| not_granted(entry, &Access::default()).map(drop))
}

/// Samples the requests of a generator, and returns the grants that they need beyond `access`. Nothing is sent.
///
/// # Errors
/// Fails if the generator cannot be opened or returns an error.
pub fn not_granted(entry: &Entry, access: &Access) -> Result<MissingGrants, Failed> {
    let failed =
        |error: SourceError| Exit::Plugin.because(anyhow!("{}: {}", entry.place, error.message));
    // This gate allows every request, and records the requests that it would have denied.
    let gate = Arc::new(Gate::new(Access {
        trusts_bundled: false,
        is_harmless: true,
        ..access.clone()
    }));
    let context = PhaseContext {
        run_id: run_id::new(SystemTime::now(), run_id::drawn_seed()),
        phase: "load".to_owned(),
        number: 0,
        seed: run_id::drawn_seed(),
        deadline: None,
        gate: Arc::clone(&gate),
    };
    let shard = ShardContext {
        shard: 0,
        shards: 1,
    };
    let mut source = source::open(std::slice::from_ref(entry), &context, shard).map_err(failed)?;
    let begin = Instant::now();
    let mut seen = 0;
    while seen < TRIAL.0 && begin.elapsed() < TRIAL_TIME {
        let batch = source.next(TRIAL.1).map_err(failed)?;
        seen += batch.count;
        // A generator that waits for responses receives none here.
        if batch.done || batch.count == 0 {
            break;
        }
    }
    Ok(gate.noted())
}

/// Formats grants as a minimal set of flags to copy. Grants for many namespaces become one grant for all namespaces.
#[must_use]
pub fn flags<'a>(grants: impl IntoIterator<Item = &'a Grant>) -> String {
    let grants = joined(grants, MOST_NAMESPACES);
    let mut grants = grants.iter();
    let flags = grants.by_ref().take(MOST_FLAGS);
    let flags: Vec<String> = flags.map(|grant| format!("--grant '{grant}'")).collect();
    let text = flags.join(" ");
    match grants.count() {
        0 => text,
        more => format!("{text} and {more} more"),
    }
}

/// Formats grants as a comma-separated list. Returns `None` if there are no grants.
#[must_use]
pub fn listed(grants: &[Grant]) -> Option<String> {
    let texts: Vec<String> = grants.iter().map(ToString::to_string).collect();
    (!texts.is_empty()).then(|| texts.join(", "))
}

/// A finding about requests that were allowed only because the target was the run's own simulator. `None` if there were
/// no such requests.
#[must_use]
pub fn needed_elsewhere(noted: &MissingGrants) -> Option<report::Finding> {
    let mut needs = Vec::new();
    if !noted.grants.is_empty() {
        needs.push(format!("needs {}", flags(&noted.grants)));
    }
    if !noted.paths.is_empty() {
        let paths: Vec<&str> = noted.paths.iter().map(String::as_str).collect();
        needs.push(format!(
            "cannot request {}, which no grant can allow",
            paths.join(", ")
        ));
    }
    if needs.is_empty() {
        return None;
    }
    Some(report::Finding::info(
        "access/simulator",
        format!(
            "all requests were allowed because the simulator was started for this run; on another server the plugin {}",
            needs.join(", and ")
        ),
    ))
}
