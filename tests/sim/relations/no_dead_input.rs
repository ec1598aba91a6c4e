//! No dead input: a changed key or flag changes the requests or the report, or causes an error that names it.
//! A warning is enough only for the exemptions that have `warns`.
//!
//! Each check runs a baseline, and then the same test with one changed input. The YAML files next to the modules have
//! the kinds of run, and for each input its change and its effect. `kinds.yaml` explains their format.

mod evidence;
mod inputs;
mod table;
mod trial;

use std::{
    collections::{BTreeMap, BTreeSet},
    env,
    sync::{Arc, Mutex, OnceLock},
    thread,
};

use self::{
    evidence::{Effect, Evidence},
    table::{Check, Table},
};
use super::{Violations, check_rows_with_concurrency, scenario::Kind};

/// The sample has one of this many checks. A prime does not coincide with the number of kinds.
const SAMPLE_STRIDE: usize = 61;
const CONCURRENCY: usize = 6;
/// An incident lasts at least 24 s, and mostly waits.
const SLOW_CONCURRENCY: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    Effect,
    Error,
    Warning,
    /// The kind of run rejects a key or flag without which the input means nothing.
    RejectedPrerequisite,
}

/// The evidence of each baseline, by its description. Many checks share one.
#[derive(Default)]
struct Baselines(Mutex<BTreeMap<String, Arc<OnceLock<Evidence>>>>);

impl Baselines {
    fn cell(&self, check: &Check<'_>) -> Arc<OnceLock<Evidence>> {
        let mut cells = self.0.lock().unwrap();
        Arc::clone(cells.entry(check.baseline().to_string()).or_default())
    }
}

fn run_check(
    check: &Check<'_>,
    baselines: &Baselines,
    violations: &mut Violations,
) -> Option<Outcome> {
    let cell = baselines.cell(check);
    let baseline = cell.get_or_init(|| trial::run(&check.baseline(), |_| false));
    let effect = check.row.effect.as_ref();
    let changed = trial::run(&check.changed(), |so_far| {
        effect.is_some_and(|effect| effect.is_final() && effect.is_visible(baseline, so_far))
    });
    let name = check.name_in_messages();
    let mut messages = changed.messages_naming(name);
    let is_named = messages.len() > baseline.messages_naming(name).len();
    let outcome = if is_named && changed.is_rejected() {
        Some(Outcome::Error)
    } else if effect.is_some_and(|effect| effect.is_visible(baseline, &changed)) {
        messages.clear();
        Some(Outcome::Effect)
    } else if is_named && check.may_warn() {
        Some(Outcome::Warning)
    } else {
        let prerequisites = check.row.prerequisites();
        messages.extend(prerequisites.flat_map(|name| baseline.messages_naming(name)));
        (baseline.is_rejected() && changed.is_rejected() && !messages.is_empty())
            .then_some(Outcome::RejectedPrerequisite)
    };
    if let Some(outcome) = outcome {
        let message = messages.first().copied().unwrap_or_default();
        eprintln!("{check:?}: {outcome:?} {message}");
    }
    violations.require(
        outcome.is_some(),
        format_args!("no error names the input, and it lacks the effect {effect:?}"),
    );
    violations.transcript = format!(
        "--- baseline\n{}--- changed\n{}",
        baseline.describe(effect),
        changed.describe(effect)
    );
    outcome
}

/// Starts with one check of each baseline, so that few checks wait for a baseline that is still running.
fn order_by_baseline(checks: &mut [Check<'_>]) {
    let mut uses = BTreeMap::<String, usize>::new();
    checks.sort_by_cached_key(|check| {
        let count = uses.entry(check.baseline().to_string()).or_default();
        *count += 1;
        *count
    });
}

/// An incident ends early if its effect is a request.
fn is_quick(check: &Check<'_>) -> bool {
    let effect = check.row.effect.as_ref();
    !check.kind.is_slow || effect.is_some_and(Effect::is_further_request)
}

fn count_pairs<'a>(checks: impl IntoIterator<Item = &'a Check<'a>>) -> usize {
    let pairs = checks
        .into_iter()
        .map(|check| (&check.kind.name, &check.row.input));
    pairs.collect::<BTreeSet<_>>().len()
}

#[test]
fn every_key_and_flag_has_an_effect_or_is_rejected() {
    let table = Table::read();
    let all = table.checks();
    let pairs = count_pairs(&all);
    let (exempt, checks): (Vec<_>, Vec<_>) = all
        .into_iter()
        .partition(|check| check.row.exempt.is_some());
    let reasons: BTreeSet<_> = exempt.iter().map(|check| &check.row.exempt).collect();
    eprintln!(
        "no dead input: {pairs} pairs of an input and a kind, {} checks, {} exempt pairs with {} reasons",
        checks.len(),
        count_pairs(&exempt),
        reasons.len()
    );
    let (baselines, outcomes) = (Baselines::default(), Mutex::new(BTreeSet::new()));
    let run = |concurrency, mut checks: Vec<Check<'_>>| {
        let candidates = checks.iter().copied().filter(is_quick);
        let sample: Vec<_> = candidates.step_by(SAMPLE_STRIDE).collect();
        order_by_baseline(&mut checks);
        check_rows_with_concurrency(concurrency, &checks, &sample, |check, violations| {
            let outcome = run_check(check, &baselines, violations);
            let input = check.row.input.clone();
            outcomes.lock().unwrap().insert((input, outcome));
        });
    };
    let (slow, fast): (Vec<_>, Vec<_>) =
        checks.iter().copied().partition(|check| check.kind.is_slow);
    // With an empty cache, every concurrent run would compile the same plugins.
    trial::run(&slow[0].unchanged_kind(), |so_far| {
        so_far.count("request load=") > 0
    });
    thread::scope(|scope| {
        scope.spawn(|| run(SLOW_CONCURRENCY, slow));
        run(CONCURRENCY, fast);
    });
    if env::var("KPERF_TEST_ROWS").is_ok_and(|rows| rows == "all") {
        // An invalid change would pass in every kind, with an error.
        let outcomes = outcomes.into_inner().unwrap();
        let never_effective: BTreeSet<_> = checks
            .iter()
            .filter(|check| check.row.effect.is_some())
            .map(|check| check.row.input.clone())
            .filter(|input| !outcomes.contains(&(input.clone(), Some(Outcome::Effect))))
            .collect();
        assert!(never_effective.is_empty(), "{never_effective:?}");
    }
}

#[test]
fn every_key_flag_and_kind_has_a_row() {
    let table = Table::read();
    let mut inputs = inputs::keys();
    for kind in &table.kinds {
        inputs.extend(kind.flags.iter().cloned());
    }
    let listed: BTreeSet<_> = table.rows.iter().map(|row| row.input.clone()).collect();
    let differences: Vec<_> = inputs.symmetric_difference(&listed).collect();
    assert!(differences.is_empty(), "add or remove {differences:?}");
    for kind in Kind::ALL {
        let name = format!("{kind:?}");
        assert!(table.kinds.iter().any(|kind| kind.name == name), "{name}");
    }
}
