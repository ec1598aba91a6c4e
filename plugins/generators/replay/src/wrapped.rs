//! Finds events inside other texts: after a node's name or a time, or in the records of a cloud provider's log, as objects
//! or as texts.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::LazyLock,
};

use memchr::memmem::Finder;
use serde_json::{Deserializer, value::RawValue};

/// The beginning of each event as kube-apiserver writes it.
const EVENT: &[u8] = br#"{"kind":"Event","#;
static NEXT_EVENT: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(EVENT));
/// Each event has one of these keys: from kube-apiserver itself, from a row of Log Analytics, or from GKE.
const KEYS: [&str; 3] = ["requestURI", "RequestUri", "protoPayload"];
/// Shows an event that was cut before its key.
const API_GROUP: &str = "audit.k8s.io/";
/// Levels of a record to look into. No known export has its events deeper.
const MAX_DEPTH: u32 = 8;
/// How often a text may be read in vain. Without a limit, nested objects without an end would take quadratic time.
const MAX_PASSES: usize = 16;

/// The events in a line.
#[derive(Default)]
pub(crate) struct Events {
    /// Empty if the line itself is an event, or a request of a trace.
    pub(crate) whole: Vec<String>,
    /// Number of events of which the line has only a part.
    pub(crate) cut: usize,
    /// Id and stage of the whole events. Log shippers keep an event twice: as text, and parsed.
    seen: BTreeSet<(String, Option<String>)>,
}

impl Events {
    pub(crate) fn of(line: &[u8]) -> Self {
        let mut events = Self::default();
        let rest = line.strip_prefix(EVENT);
        if line.contains(&b'{') && rest.is_none_or(|rest| NEXT_EVENT.find(rest).is_some()) {
            events.add_of_text(&String::from_utf8_lossy(line), MAX_DEPTH);
        }
        events
    }

    fn add_of_text(&mut self, text: &str, depth: u32) {
        if depth == 0 || !text.contains('{') || !may_have_event(text) {
            return;
        }
        // The text outside of whole values.
        let mut skipped = String::new();
        let mut budget = MAX_PASSES.saturating_mul(text.len());
        let mut rest = text;
        while budget > 0
            && let Some((before, after)) = rest.split_once('{')
        {
            skipped.push_str(before);
            if before.ends_with('"') && after.starts_with("\"\"") {
                // CSV doubles quotation marks.
                let field = format!("{{{}", after.replace("\"\"", "\""));
                self.add_of_text(&field, depth - 1);
                rest = "";
                break;
            }
            let is_quoted = before.ends_with('"') && !after.starts_with('"');
            let value = rest.get(before.len() - usize::from(is_quoted)..);
            let value = value.unwrap_or_default();
            let mut values = Deserializer::from_str(value).into_iter::<&RawValue>();
            match values.next() {
                Some(Ok(found)) => {
                    self.add_of_value(found.get(), depth);
                    rest = value.get(values.byte_offset()..).unwrap_or_default();
                }
                failed => {
                    // A whole event may stand within the damaged value, so go on at the very next brace.
                    let error = failed.and_then(Result::err);
                    let error = error.filter(|error| error.line() == 1);
                    let read = error.map_or(value.len(), |error| error.column());
                    budget = budget.saturating_sub(read);
                    rest = after;
                }
            }
        }
        skipped.push_str(rest);
        let counts = words().map(|word| skipped.matches(word).count());
        self.cut += counts.max().unwrap_or_default();
    }

    fn add_of_value(&mut self, value: &str, depth: u32) {
        if depth == 0 || !may_have_event(value) {
            return;
        }
        let inner: Vec<&RawValue> = match value.as_bytes().first() {
            Some(b'{') => {
                let members: BTreeMap<String, &RawValue> =
                    serde_json::from_str(value).unwrap_or_default();
                // Splunk copies some fields of the event beside its text in `_raw`.
                if KEYS.iter().any(|key| members.contains_key(*key))
                    && !members.contains_key("_raw")
                {
                    let member = |keys: [&str; 2]| {
                        let found = keys.iter().find_map(|key| members.get(*key));
                        found.map(|value| value.get().to_owned())
                    };
                    let (id, stage) = (member(["auditID", "AuditId"]), member(["stage", "Stage"]));
                    if id.is_none_or(|id| self.seen.insert((id, stage))) {
                        self.whole.push(value.to_owned());
                    }
                    return;
                }
                members.into_values().collect()
            }
            Some(b'[') => serde_json::from_str(value).unwrap_or_default(),
            _ => {
                let text: String = serde_json::from_str(value).unwrap_or_default();
                return self.add_of_text(&text, depth - 1);
            }
        };
        for value in inner {
            self.add_of_value(value.get(), depth - 1);
        }
    }
}

fn words() -> impl Iterator<Item = &'static str> {
    KEYS.into_iter().chain([API_GROUP])
}

fn may_have_event(text: &str) -> bool {
    words().any(|word| text.contains(word))
}

#[cfg(test)]
mod tests;
