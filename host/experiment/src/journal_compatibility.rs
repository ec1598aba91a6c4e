//! Interprets the journals and the runs that earlier releases stored.
//!
//! Unlike a report, a journal cannot be migrated when it is loaded, because its values need the current experiment.

use std::{collections::BTreeMap, iter::zip};

use kperf_input::{common_keys::experiment::parse_level, variables::fingerprint};
use kperf_report::Report;
use kperf_results::compare::VARIABLE_PREFIX;

use super::{
    Experiment,
    journal::{Factor, PlannedRun, TableOptions},
};

/// Gives the levels (the varied values) of `runs` the spelling that the journal has. The journals of earlier releases
/// record the parsed value of a level, such as `true` for `True`.
pub(super) fn adopt_recorded_levels(
    experiment: &Experiment<'_>,
    recorded: &[Factor],
    runs: &mut [PlannedRun],
) {
    let factors = zip(&experiment.factor_specs, &experiment.factors);
    for (index, ((spec, factor), recorded)) in zip(factors, recorded).enumerate() {
        let mut spellings = BTreeMap::new();
        for (level, (now, before)) in zip(&spec.levels, zip(&factor.levels, &recorded.levels)) {
            if let Some(parsed) = parse_level(&level.label)
                && experiment.redactor.level(&factor.name, &parsed.to_string()) == *before
            {
                spellings.insert(now.as_str(), before.as_str());
            }
        }
        for run in &mut *runs {
            if let Some(&before) = spellings.get(run.levels[index].as_str()) {
                before.clone_into(&mut run.levels[index]);
            }
        }
    }
}

/// Returns the baseline in the spelling of its level: `cache=true` selects the level `True`. Journals stored
/// the parsed value, which their users may still pass.
pub(super) fn respell_baseline(options: &TableOptions, planned: &[Factor]) -> Option<String> {
    let choice = options.baseline.as_ref()?;
    let respell = |(name, text): (&str, &str)| {
        let levels = &planned.iter().find(|factor| factor.name == name)?.levels;
        let value = parse_level(text).filter(|_| levels.iter().all(|level| level != text))?;
        let level = levels
            .iter()
            .find(|level| parse_level(level).as_ref() == Some(&value))?;
        Some(format!("{name}={level}"))
    };
    choice
        .split_once('=')
        .and_then(respell)
        .or_else(|| Some(choice.clone()))
}

/// Earlier releases read some values differently, such as `1.30` as `1.3`, and hashed other variables.
pub(super) fn changed_variable_warnings(
    stored: &Report,
    facts: &[(String, String)],
) -> Vec<String> {
    let warning = |(key, now): &(String, String)| {
        let (name, before) = (
            key.strip_prefix(VARIABLE_PREFIX)?,
            stored.environment.get(key)?,
        );
        // Either side may have only the hash of the value.
        let is_same = before == now || fingerprint(before) == *now || fingerprint(now) == *before;
        (!is_same).then(|| format!(
            "the variable `{name}` had another value or spelling in the stored runs, such as 1.3 for 1.30; \
             if the difference matters, start a new experiment without --resume"
        ))
    };
    facts.iter().filter_map(warning).collect()
}

/// Returns whether the digest of an input can be compared with that in a journal. The journals of earlier releases record
/// `--repeat`, and lack the plugins of a profile.
pub(super) fn is_comparable_input(
    name: &str,
    is_plugin: bool,
    recorded: &BTreeMap<String, String>,
) -> bool {
    name != "--repeat" && (!is_plugin || recorded.contains_key(name))
}
