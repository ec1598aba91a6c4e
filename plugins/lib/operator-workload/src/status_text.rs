//! Describes the state of an object that has failed or timed out, in the words of its status.

use kperf_sdk::benchmark::prelude::*;
use object_state::{CONDITIONS, Expected, Subject};

use crate::{
    class::{Class, UpdateEnd},
    generation::{GENERATION, GenerationField},
    goal::{Goal, WatchedTest},
    object::{Object, Write},
    watch::{FINALIZERS, OWN, Observation, STATUS_DETAILS},
};

const MAX_BYTES: usize = 400;
/// Shorter lists of conditions are stored without being parsed.
const MAX_UNPARSED_BYTES: usize = 1024;
const MAX_CONDITIONS: usize = 32;
/// The number of a goal's tests that a message explains.
const MAX_EXPLAINED_TESTS: usize = 3;

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Condition {
    #[serde(rename = "type")]
    name: String,
    status: String,
    reason: String,
    message: String,
    #[serde(rename = "observedGeneration")]
    observed_generation: Value,
}

impl Condition {
    /// For example `Ready False (NoCapacity: no node is free)`.
    fn describe(&self) -> String {
        let details = Vec::from_iter(
            [&*self.reason, &*self.message]
                .into_iter()
                .filter(|text| !text.is_empty()),
        );
        match details.is_empty() {
            true => format!("{} {}", self.name, self.status),
            false => format!("{} {} ({})", self.name, self.status, details.join(": ")),
        }
    }
}

/// Shortens a text to the part that a message can quote.
pub(crate) fn shorten(text: &mut String) {
    if text.len() > MAX_BYTES {
        *text = kperf_text::one_line(text, MAX_BYTES);
    }
}

/// Like [`shorten`], for the JSON of a list of conditions.
pub(crate) fn shorten_conditions(json: &mut String) {
    if json.len() <= MAX_UNPARSED_BYTES {
        return;
    }
    let mut conditions: Vec<Condition> = serde_json::from_str(json).unwrap_or_default();
    conditions.truncate(MAX_CONDITIONS);
    for condition in &mut conditions {
        shorten(&mut condition.name);
        shorten(&mut condition.status);
        shorten(&mut condition.reason);
        shorten(&mut condition.message);
    }
    *json = serde_json::to_string(&conditions).unwrap_or_default();
    json.shrink_to_fit();
}

/// Explains why the object has not reached the goal of its current write.
pub(crate) fn unfinished(class: &Class, object: &Object) -> String {
    let own = |path| class.sources.field(latest(object, OWN)?, path);
    let name = &object.name;
    match (object.write(), &class.update) {
        (write, _) if object.has_late_response => format!(
            "the {} request for {name} alone took longer; check the API server and its webhooks, or raise `timeout`",
            write.verb()
        ),
        (Write::Update, Some(update)) => {
            let is_unmet = |goal: &&Goal| !goal.state.holds(&|test| is_met(object, test));
            let unready = update.ready.as_ref().filter(is_unmet);
            let text = match &update.end {
                UpdateEnd::Goal(updated) => state(class, object, updated),
                UpdateEnd::Generation { fields, .. } => generations(class, object, fields),
            };
            match unready {
                Some(ready) => format!(
                    "{text}; {}{}",
                    state(class, object, ready),
                    update_hint(ready)
                ),
                None => text,
            }
        }
        (Write::Delete, _) if object.is_deleted() => remaining_children(class, object),
        (Write::Delete, _) => match own(FINALIZERS) {
            Some(finalizers) => format!(
                "{name} has the finalizers {}",
                kperf_text::one_line(finalizers, MAX_BYTES)
            ),
            None => format!("{name} still exists"),
        },
        _ => state(
            class,
            object,
            &class.milestones[object.next_milestone()].goal,
        ),
    }
}

fn remaining_children(class: &Class, object: &Object) -> String {
    let kinds = class.gone.iter().filter_map(|source| {
        let mut children = (object.children.iter()).filter(|((other, _), _)| other == source);
        let (_, first) = children.next()?;
        let kind = &class.sources.child(*source)?.kind;
        Some(match children.count() {
            0 => format!("its {kind} {first} remains"),
            others => format!("{} {kind} objects remain, such as {first}", others + 1),
        })
    });
    let kinds = Vec::from_iter(kinds).join(", and ");
    format!("{} is gone, but {kinds}", object.name)
}

fn generations(class: &Class, object: &Object, fields: &[GenerationField]) -> String {
    let own = latest(object, OWN);
    let observed = fields.iter().filter_map(|field| {
        let json = field.json(&class.sources, own?)?;
        Some(field.describe(&json))
    });
    let generation = own.and_then(|own| class.sources.field(own, GENERATION));
    let values = observed.chain(generation.map(|json| format!("generation {json}")));
    format!("{} has {}", object.name, Vec::from_iter(values).join(", "))
}

/// An update may change the one field that `ready` reads, or end readiness.
fn update_hint(ready: &Goal) -> String {
    const SUSPENSION: &str = "`readyAfterUpdate: false` if the update ends readiness";
    if let [only] = ready.state.tests()[..]
        && let Expected::Value { value, .. } = &only.test.expected
    {
        return format!(
            " (`ready` still expects {value}; set `updated` for another value, or {SUSPENSION})"
        );
    }
    format!(" (set `updated` if the update changes a value that `ready` expects, or {SUSPENSION})")
}

fn is_met(object: &Object, test: &WatchedTest) -> bool {
    latest(object, test.check_id.source).is_some_and(|latest| latest.satisfies(test.check_id))
}

fn latest(object: &Object, source: usize) -> Option<&Observation> {
    object
        .latest
        .iter()
        .find(|observation| observation.source == source)
}

/// Explains why a goal holds or does not. For a goal with several tests, it names each test that decides.
pub(crate) fn state(class: &Class, object: &Object, goal: &Goal) -> String {
    if let [only] = goal.state.tests()[..] {
        return quote(class, object, only, Some(&[only]));
    }
    let mut tests = goal.state.deciding_tests(&|test| is_met(object, test));
    tests.truncate(MAX_EXPLAINED_TESTS);
    let parts = tests.iter().enumerate().map(|(index, test)| {
        let result = match is_met(object, test) {
            true => "holds",
            false => "does not hold",
        };
        let explained = (index + 1 == tests.len()).then_some(&tests[..]);
        format!(
            "`{}` {result}: {}",
            test.key,
            quote(class, object, test, explained)
        )
    });
    Vec::from_iter(parts).join("; ")
}

/// Quotes the field or the condition of a test. For the last test of a message, `explained` has all its tests, and the text
/// ends with the other parts of the status that give a reason, or else with a hint.
fn quote(
    class: &Class,
    object: &Object,
    watched: &WatchedTest,
    explained: Option<&[&WatchedTest]>,
) -> String {
    let name = &object.name;
    let (subject, observation) = match (&watched.child, latest(object, watched.check_id.source)) {
        (None, Some(observation)) => (name.clone(), observation),
        (Some(child), Some(observation)) => (format!("the {} of {name}", child.kind), observation),
        (None, None) => {
            return format!(
                "the watch did not observe {name}; check whether something removes its labels"
            );
        }
        (Some(child), None) => {
            let own = latest(object, OWN).map_or_else(Vec::new, |own| reasons(class, own, &[]));
            let mut hint = match own.is_empty() {
                true => "check `child`, and that the controller is running".to_owned(),
                false => format!(
                    "it has {}",
                    kperf_text::one_line(&own.join(", "), MAX_BYTES)
                ),
            };
            if let Some(seen) = object.missing_children.get(&watched.check_id.source) {
                hint = format!("{seen}; {hint}");
            }
            return format!(
                "no {} has an owner reference to {name}, directly or through other owners; {hint}",
                child.kind
            );
        }
    };
    let conditions = conditions(class, observation);
    let (wanted, value, own_condition) = match &watched.test.subject {
        Subject::Condition(name) => {
            let condition = conditions
                .iter()
                .find(|condition| condition.name.eq_ignore_ascii_case(name));
            let value = condition.map(|condition| format!("condition {}", condition.describe()));
            (format!("condition {name}"), value, name.as_str())
        }
        Subject::Field(path) => {
            let value = class
                .sources
                .field(observation, path)
                .map(|json| format!("{path} {json}"));
            (path.clone(), value, "")
        }
    };
    let reasons = reasons(class, observation, explained.unwrap_or_default());
    let with_cause = explained.is_some();
    let text = match value {
        Some(value) if !with_cause => value,
        None if !with_cause || watched.test.expected == Expected::Absent => format!("no {wanted}"),
        Some(value) => [vec![value], reasons].concat().join(", "),
        None if !reasons.is_empty() => format!("no {wanted}, but {}", reasons.join(", ")),
        None if !own_condition.is_empty() && !conditions.is_empty() => {
            let names =
                Vec::from_iter(conditions.iter().map(|condition| &*condition.name)).join(", ");
            format!(
                "no {wanted}; its conditions are {names}; check `{}.condition`",
                watched.key
            )
        }
        None => format!(
            "no {wanted}; check that the controller is running and watches the objects' namespace"
        ),
    };
    format!("{subject} has {}", kperf_text::one_line(&text, MAX_BYTES))
}

fn conditions(class: &Class, observation: &Observation) -> Vec<Condition> {
    let json = class.sources.field(observation, CONDITIONS);
    json.and_then(|json| serde_json::from_str(json).ok())
        .unwrap_or_default()
}

/// Returns the reason and the message of the status, and the conditions that do not hold for a reason, except those of
/// the `explained` tests.
fn reasons(class: &Class, observation: &Observation, explained: &[&WatchedTest]) -> Vec<String> {
    let is_explained = |condition: &Condition| {
        let subject = Subject::Condition(condition.name.clone());
        explained.iter().any(|watched| {
            // A field quotes only the status of a condition.
            matches!(watched.test.subject, Subject::Condition(_))
                && watched.check_id.source == observation.source
                && watched.test.subject.is_same(&subject)
        })
    };
    let details = STATUS_DETAILS.into_iter().filter_map(|path| {
        Some(format!(
            "{} {}",
            path.trim_start_matches("/status/"),
            class.sources.field(observation, path)?
        ))
    });
    let conditions = conditions(class, observation)
        .into_iter()
        .filter(|condition| {
            !is_explained(condition) && condition.status != "True" && !condition.reason.is_empty()
        });
    details
        .chain(conditions.map(|condition| format!("condition {}", condition.describe())))
        .collect()
}
