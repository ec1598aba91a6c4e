//! What a run has done, as lines of text, and the effects that a row can expect. `kinds.yaml` lists the lines.

use std::{
    fmt::Write as _,
    time::{Duration, SystemTime},
};

use kperf_tests::Exit;
use serde::Deserialize;
use serde_json::Value;

use crate::relations::audit_log::Request;

/// The parts of a report that only repeat the input.
const ECHOES: [&str; 2] = ["settings", "environment"];
/// Half of the delay that the rows plant.
const MIN_DELAY: Duration = Duration::from_secs(2);
const MAX_DESCRIBED_FACTS: usize = 3;

/// A pattern matches the facts that start with its first word, and contain its other words. A first word that ends
/// with a slash is a prefix.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Effect {
    More(String),
    Fewer(String),
    /// The matching facts have other values after the pattern's last word.
    Differs(String),
    /// More time passes between the first matches of two patterns.
    Delay(String, String),
}

struct Fact {
    text: String,
    time: Option<SystemTime>,
}

#[derive(Default)]
pub(super) struct Evidence {
    facts: Vec<Fact>,
    pub(super) exit_code: Option<i32>,
    pub(super) stderr: String,
}

impl Effect {
    /// Whether the effect stays visible once it is, so that the run need not finish.
    pub(super) fn is_final(&self) -> bool {
        matches!(self, Self::More(_) | Self::Delay(..))
    }

    pub(super) fn is_further_request(&self) -> bool {
        matches!(self, Self::More(pattern) if pattern.starts_with("request"))
    }

    pub(super) fn is_visible(&self, baseline: &Evidence, changed: &Evidence) -> bool {
        // On a busy machine, equal runs have slightly different counts.
        let exceeds = |high: usize, low: usize| 2 * high > 3 * low;
        let have_run = !baseline.is_rejected() && !changed.is_rejected();
        match self {
            Self::More(pattern) => exceeds(changed.count(pattern), baseline.count(pattern)),
            Self::Fewer(pattern) => {
                have_run && exceeds(baseline.count(pattern), changed.count(pattern))
            }
            Self::Differs(pattern) => {
                let values = [baseline, changed].map(|run| run.values(pattern));
                have_run && values[0] != values[1] && !values[1].is_empty()
            }
            Self::Delay(from, to) => baseline
                .delay(from, to)
                .zip(changed.delay(from, to))
                .is_some_and(|(before, after)| after >= before + MIN_DELAY),
        }
    }

    fn pattern(&self) -> &str {
        let (Self::More(pattern)
        | Self::Fewer(pattern)
        | Self::Differs(pattern)
        | Self::Delay(_, pattern)) = self;
        pattern
    }
}

impl Evidence {
    pub(super) fn add(&mut self, text: String) {
        self.facts.push(Fact { text, time: None });
    }

    pub(super) fn add_request(&mut self, request: &Request) {
        let text = format!(
            "request verb={} {} succeeded={} agent={} as={} {}",
            request.verb,
            request.uri,
            request.succeeded,
            request.user_agent,
            request.impersonated_user,
            request.body
        );
        let time = Some(request.received);
        self.facts.push(Fact { text, time });
    }

    /// Adds one fact for each object in a JSON document, with its path and its scalar fields.
    pub(super) fn add_json(&mut self, path: &str, value: &Value) {
        let mut text = path.to_owned();
        match value {
            Value::Array(items) => items.iter().for_each(|item| self.add_json(path, item)),
            Value::Object(_) => {}
            _ => write!(text, " {value}").unwrap(),
        }
        for (key, field) in value.as_object().into_iter().flatten() {
            match field {
                _ if ECHOES.contains(&key.as_str()) => {}
                Value::Array(_) | Value::Object(_) => {
                    self.add_json(&format!("{path}/{key}"), field)
                }
                Value::String(field) => write!(text, " {key}={field}").unwrap(),
                _ => write!(text, " {key}={field}").unwrap(),
            }
        }
        if text != path {
            self.add(text);
        }
    }

    fn matches<'a>(&'a self, pattern: &'a str) -> impl Iterator<Item = &'a Fact> {
        let (source, words) = pattern.split_once(' ').unwrap_or((pattern, ""));
        self.facts.iter().filter(move |fact| {
            let rest = fact.text.strip_prefix(source);
            rest.is_some_and(|rest| source.ends_with('/') || rest.split(' ').next() == Some(""))
                && words.split(' ').all(|word| fact.text.contains(word))
        })
    }

    pub(super) fn count(&self, pattern: &str) -> usize {
        self.matches(pattern).count()
    }

    /// Returns the distinct values in the order of their text.
    fn values<'a>(&'a self, pattern: &'a str) -> Vec<&'a str> {
        let key = pattern.rsplit(' ').next().unwrap();
        let mut values: Vec<_> = self
            .matches(pattern)
            .filter_map(|fact| fact.text.split_once(key)?.1.split([' ', '&', ',']).next())
            .collect();
        values.sort_unstable();
        values.dedup();
        values
    }

    fn delay(&self, from: &str, to: &str) -> Option<Duration> {
        let first = |pattern| self.matches(pattern).filter_map(|fact| fact.time).min();
        Some(first(to)?.duration_since(first(from)?).unwrap_or_default())
    }

    pub(super) fn is_rejected(&self) -> bool {
        self.exit_code == Some(Exit::Usage as i32)
    }

    /// The warnings, everything from the first error on, and the errors of an experiment's run and of a benchmark that
    /// rejects its file.
    fn messages(&self) -> impl Iterator<Item = &str> {
        let mut is_in_error = false;
        let printed = self.stderr.lines().filter(move |line| {
            is_in_error |= line.starts_with("error");
            let is_failed_run = line.starts_with("run 1 failed: ");
            // A busy machine causes the warning about a slow plugin call, whatever the input.
            is_in_error
                || is_failed_run
                || line.starts_with("warning") && !line.contains("calls longer than")
        });
        let failures = self.matches("report/findings code=plugin/failure");
        printed.chain(failures.map(|fact| fact.text.as_str()))
    }

    pub(super) fn messages_naming(&self, name: &str) -> Vec<&str> {
        self.messages()
            .filter(|line| has_word(line, name))
            .collect()
    }

    pub(super) fn describe(&self, effect: Option<&Effect>) -> String {
        let pattern = effect.map_or("", Effect::pattern);
        let (code, count) = (self.exit_code, self.count(pattern));
        let mut text = format!("exit code {code:?}, {count} matches\n");
        let facts = self.matches(pattern).map(|fact| fact.text.as_str());
        for line in facts.take(MAX_DESCRIBED_FACTS).chain(self.messages()) {
            writeln!(text, "{line:.400}").unwrap();
        }
        text
    }
}

fn has_word(line: &str, word: &str) -> bool {
    line.split(|character: char| !character.is_alphanumeric() && character != '-')
        .any(|candidate| candidate == word)
}
