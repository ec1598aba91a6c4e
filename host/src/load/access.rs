//! What plugins may ask of the API server, seen from the user: which grants a stranger's generator needs is found out
//! before anything is sent, and what was granted is said once.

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

/// Requests of a trial, and how many are asked for at once.
const TRIAL: (u32, u32) = (2048, 128);
/// Longest trial of a generator that is slow.
const TRIAL_TIME: Duration = Duration::from_secs(5);

/// Most namespaces that flags name one by one.
const MOST_NAMESPACES: usize = 5;
/// Most flags that a message shows.
const MOST_FLAGS: usize = 20;

/// Tries out the generators that need grants, and refuses a run in which one is missing. What a generator hides from a
/// trial the gate refuses later, request by request.
///
/// # Errors
/// The flags to add; a generator that fails.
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
        "{}: a plugin that does not come with kperf-host needs a grant for all that it asks of a server.",
        places.join(", ")
    );
    if !missing.grants.is_empty() {
        message.push_str(&format!(
            " To allow what it asks for in a trial, add {}",
            flags(&missing.grants)
        ));
    }
    if !missing.paths.is_empty() {
        let paths: Vec<String> = missing.paths.into_iter().collect();
        message.push_str(&format!(
            " It also asks for {}, which no grant can allow",
            paths.join(", ")
        ));
    }
    Err(Exit::Usage.because(anyhow!(message)))
}

/// Lets every generator give some requests, which are not sent.
///
/// # Errors
/// A generator that cannot be opened or fails.
pub fn try_out(specs: &[PhaseSpec]) -> Result<(), Failed> {
    let mut entries = specs.iter().flat_map(|spec| &spec.entries);
    entries.try_for_each(|entry| not_granted(entry, &Access::default()).map(drop))
}

/// What a sample of the requests of a generator needs and `access` does not allow. Nothing is sent.
///
/// # Errors
/// The generator cannot be opened or fails.
pub fn not_granted(entry: &Entry, access: &Access) -> Result<MissingGrants, Failed> {
    let failed =
        |error: SourceError| Exit::Plugin.because(anyhow!("{}: {}", entry.place, error.message));
    // It lets everything pass and notes what it should not.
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
        // One that waits for answers gets none here.
        if batch.done || batch.count == 0 {
            break;
        }
    }
    Ok(gate.noted())
}

/// Grants as flags to paste: as few as say the same, and for many namespaces one for all.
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

/// Grants as a list to read; none if there are none.
#[must_use]
pub fn listed(grants: &[Grant]) -> Option<String> {
    let texts: Vec<String> = grants.iter().map(ToString::to_string).collect();
    (!texts.is_empty()).then(|| texts.join(", "))
}

/// What was allowed only because the server was the run's own; none if that is nothing.
#[must_use]
pub fn needed_elsewhere(noted: &MissingGrants) -> Option<report::Finding> {
    let mut needs = Vec::new();
    if !noted.grants.is_empty() {
        needs.push(flags(&noted.grants));
    }
    if !noted.paths.is_empty() {
        let paths: Vec<&str> = noted.paths.iter().map(String::as_str).collect();
        needs.push(format!(
            "nothing of {}, which no grant can allow",
            paths.join(", ")
        ));
    }
    if needs.is_empty() {
        return None;
    }
    Some(report::Finding::info(
        "access/simulator",
        format!(
            "everything was allowed, since the simulator was started for this run; on another server it needs {}",
            needs.join(", and ")
        ),
    ))
}
