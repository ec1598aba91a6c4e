//! Warns about values of an experiment that are valid, but probably not what the user meant.

use std::{collections::BTreeSet, iter::zip};

use super::{Experiment, journal::Factor, variants::origin};
use crate::input::overrides::unqualified;

impl Experiment<'_> {
    pub(super) fn likely_mistakes(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for (spec, factor) in zip(&self.factor_specs, &self.factors) {
            let split = split_number(factor);
            warnings.extend(split.map(|message| format!("{}: {message}", origin(spec))));
        }
        // An unset shell variable leaves such a comma.
        let flags = self.invocation.given_flags().remove("vary");
        for text in flags.iter().flatten().filter(|text| text.ends_with(',')) {
            let (name, _) = text.split_once('=').unwrap_or_default();
            warnings.push(format!(
                r#"--vary {name}: the empty value after the last comma is ignored; to run it, use a JSON list such as ["a", ""]"#
            ));
        }
        warnings.extend(self.replaced_flags());
        if self.repeat == 1 && !self.table.tolerances.is_empty() {
            let message =
                "a tolerance cannot be tested with one run of each variant; add --repeat 5";
            warnings.push(message.to_owned());
        }
        warnings
    }

    /// A flag pins a factor of the file to one value, but `--vary` replaces the value of the flag.
    fn replaced_flags(&self) -> BTreeSet<String> {
        let given = self.invocation.given_flags();
        let mut warnings = BTreeSet::new();
        for (flag, value) in self.variants.iter().flat_map(|variant| &variant.flags) {
            let text = given.get(*flag).and_then(|values| values.last());
            if text.is_some_and(|text| !text.is_empty() && text != value) {
                warnings.insert(format!(
                    "--{flag} has no effect: the experiment varies its value"
                ));
            }
        }
        let load_flags = self
            .base
            .load
            .benchmark_keys
            .0
            .iter()
            .filter(|_| !self.outline.is_load);
        for item in self.base.parameters.sets.0.iter().chain(load_flags) {
            let (name, mut factors) = (item.name(), self.options.spec.factors.iter());
            if factors.any(|factor| unqualified(&factor.name) == name) {
                let flag = item.source();
                warnings.insert(format!(
                    "{flag} has no effect on `{name}`: --vary replaces its value"
                ));
            }
        }
        warnings
    }
}

/// Finds a number that its thousands separator has split into two values.
fn split_number(factor: &Factor) -> Option<String> {
    let digits = |text: &str| match text.bytes().all(|byte| byte.is_ascii_digit()) {
        true => text.len(),
        false => 0,
    };
    let levels = &factor.levels;
    let mut pairs = zip(levels, levels.iter().skip(1)).enumerate();
    let (_, (high, low)) = pairs.find(|(index, (high, low))| {
        // As in `800,1,200`.
        let follows_hundreds = *index > 0 && digits(&levels[index - 1]) == 3 && digits(high) == 1;
        (1..=3).contains(&digits(high))
            && !high.starts_with('0')
            && digits(low) == 3
            && (low.starts_with('0') || follows_hundreds)
    })?;
    let effect = match (factor.name.rsplit('.').next(), low.as_str()) {
        (Some("rate"), "000") => ", and a rate of 0 is unlimited",
        _ => "",
    };
    Some(format!(
        "{high},{low} is two values, {high} and {low}{effect}; for one number, write {high}{low}"
    ))
}
