//! Warns about values of an experiment that are valid, but probably not what the user meant.

use std::{collections::BTreeSet, iter::zip};

use kperf_input::{
    common_keys::experiment::{CommandSpec, FactorSpec},
    warning::Warning,
};
use kperf_results::compare::Tolerance;

use super::{
    Experiment,
    journal::Factor,
    variants::{ENVIRONMENT_PREFIX, Variant, is_load_flag, origin},
};

impl Experiment<'_> {
    pub(super) fn likely_mistakes(&self) -> Vec<Warning> {
        let (mut warnings, mut ignored) = (self.split_numbers(), Vec::new());
        // An unset shell variable leaves a trailing comma, as in `--vary a=1,$B`.
        let flags = self.command_line.given_flags().remove("vary");
        for text in flags.iter().flatten().filter(|text| text.ends_with(',')) {
            let (name, _) = text.split_once('=').unwrap_or_default();
            ignored.push(Warning::Ignored(format!(
                r#"--vary {name}: no value follows the last comma; remove it, or write an empty value in a JSON list such as ["a", ""]"#
            )));
        }
        for (name, values) in flags
            .iter()
            .flatten()
            .filter_map(|text| text.split_once('='))
        {
            if values.starts_with(',') || values.contains(",,") && !values.starts_with('[') {
                warnings.push(format!(
                    r#"--vary {name}: one of the values is empty; to confirm that, use a JSON list such as ["", "a"]"#
                ));
            }
        }
        warnings.extend(self.further_assignments());
        warnings.extend(self.inexact_baseline());
        let commands = self.variants.iter().flat_map(Variant::commands);
        warnings.extend(BTreeSet::from_iter(commands.filter_map(missing_shell)));
        if self.repeat == 1 && self.variants.len() > 1 && !self.table.tolerances.is_empty() {
            let message = "a tolerance cannot be tested with one run of each variant; remove --repeat, so that the gate repeats until it has decided";
            warnings.push(message.to_owned());
        }
        if self.variants.len() == 1 && !self.table.tolerances.is_empty() {
            let message = "a tolerance cannot be tested with one variant; add --vary";
            ignored.push(Warning::Ignored(message.to_owned()));
        }
        let warnings = warnings.into_iter().map(Warning::General);
        warnings.chain(ignored).collect()
    }

    pub(super) fn split_numbers(&self) -> Vec<String> {
        zip(&self.factor_specs, &self.factors)
            .filter_map(|(spec, factor)| {
                split_number(factor).map(|message| format!("{}: {message}", origin(spec)))
            })
            .collect()
    }

    /// Finds `--vary a=1,b=2`, in which `b=2` is a value of `a`.
    fn further_assignments(&self) -> Vec<String> {
        let warning = |factor: &FactorSpec| {
            let (first, others) = factor.levels.split_first()?;
            let (name, _) = others
                .iter()
                .find_map(|level| level.label.split_once('='))?;
            let is_known = self.variables.contains_key(name) || is_load_flag(name);
            (is_known && !first.label.contains('=')).then(|| {
                format!(
                    "{}: `{name}=…` is one of its values; use one --vary for each name",
                    origin(factor)
                )
            })
        };
        self.options
            .spec
            .factors
            .iter()
            .filter_map(warning)
            .collect()
    }

    /// The baseline `1.3` also selects the level `1.30`, which may be another version.
    fn inexact_baseline(&self) -> Option<String> {
        let (name, value) = self.table.baseline.as_ref()?.split_once('=')?;
        let factor = self.factors.iter().find(|factor| factor.name == name)?;
        (!factor.levels.iter().any(|level| level == value)).then(|| {
            format!("the baseline selects a value of `{name}` that is written differently; write one of {}", factor.levels.join(", "))
        })
    }
}

/// `--tolerance` replaces all tolerances of the file, also those for other measures.
pub(super) fn dropped_tolerances(in_file: &[String], of_flags: &[String]) -> Vec<Warning> {
    let measure = |text: &String| text.parse::<Tolerance>().ok().map(|parsed| parsed.measure);
    let is_dropped = |text: &&String| {
        !of_flags.is_empty() && of_flags.iter().all(|flag| measure(flag) != measure(text))
    };
    let warning = |text| {
        format!(
            "the file's tolerance `{text}` has no effect, because --tolerance replaces the whole list; to keep it, add --tolerance '{text}'"
        )
    };
    in_file
        .iter()
        .filter(is_dropped)
        .map(warning)
        .map(Warning::Ignored)
        .collect()
}

/// Only a shell expands an environment variable in an argument, or interprets an operator.
/// An argument with spaces may be a script for another program.
fn missing_shell(command: &CommandSpec) -> Option<String> {
    let is_reference = |word: &String| {
        !word.contains(char::is_whitespace)
            && word
                .replace("${", "$")
                .contains(&format!("${ENVIRONMENT_PREFIX}"))
    };
    let has_shell = command.program() == "ssh" || command.words.iter().any(|word| word == "-c");
    // After an option, such as `cut -d`, the word may be the option's value.
    let is_operator = |(previous, word): &(&String, &String)| {
        !previous.starts_with('-') && matches!(word.as_str(), "&&" | "||" | "|" | ">" | ">>")
    };
    // Only a command from a file (with a location) is checked: `--before` itself rejects an operator that is not in quotes.
    let operator = zip(&command.words, command.words.iter().skip(1))
        .find(is_operator)
        .filter(|_| command.location.is_some())
        .map(|(_, word)| word);
    let reference = command
        .words
        .iter()
        .any(is_reference)
        .then(|| format!("${ENVIRONMENT_PREFIX}…"));
    let text = reference.or(operator.cloned()).filter(|_| !has_shell)?;
    Some(format!(
        "{} receives `{text}` as text, because commands run without a shell; use `sh -c`",
        command.program()
    ))
}

/// Finds a number that its thousands separator has split into two values, as in `1,000`. `100,200` is no such number.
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
