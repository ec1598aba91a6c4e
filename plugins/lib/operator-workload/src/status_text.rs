//! Describes the state of an object that has failed or timed out, in the words of its status.

use kperf_sdk::benchmark::prelude::*;

use crate::{
    class::{Class, GENERATION, UpdateEnd, WatchedGoal},
    goal::Test,
    object::{Object, Write},
    watch::{CONDITIONS, FINALIZERS, OWN, Observation, STATUS_DETAILS},
};

const MAX_BYTES: usize = 400;
/// Shorter lists of conditions are stored without being parsed.
const MAX_UNPARSED_BYTES: usize = 1024;
const MAX_CONDITIONS: usize = 32;

#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
struct Condition {
    #[serde(rename = "type")]
    name: String,
    status: String,
    reason: String,
    message: String,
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
            let mut text = match &update.end {
                UpdateEnd::Goal(updated) => state(class, object, updated),
                UpdateEnd::Generation { fields, .. } => {
                    let names = ["observedGeneration", "the condition's observedGeneration"];
                    let paths = fields
                        .iter()
                        .map(|field| field.path.as_str())
                        .zip(names)
                        .chain([(GENERATION, "generation")]);
                    let values =
                        paths.filter_map(|(path, name)| Some(format!("{name} {}", own(path)?)));
                    format!("{name} has {}", Vec::from_iter(values).join(", "))
                }
            };
            let is_unready = |check_id| {
                latest(object, class.ready().check_id.source)
                    .is_some_and(|latest| !latest.satisfies(check_id))
            };
            if update.ready.is_some_and(is_unready) {
                text = format!("{text}; {}", state(class, object, class.ready()));
                if let Test::Field {
                    value: Some(value), ..
                } = &class.ready().goal.test
                {
                    text.push_str(&format!(
                        " (`ready` still expects {value}; set `updated` for another value)"
                    ));
                }
            }
            text
        }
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
            &class.milestones[object.next_milestone()].watched,
        ),
    }
}

fn latest(object: &Object, source: usize) -> Option<&Observation> {
    object
        .latest
        .iter()
        .find(|observation| observation.source == source)
}

/// Quotes the field or the condition of a goal, and the other parts of the status that give a reason.
pub(crate) fn state(
    class: &Class,
    object: &Object,
    WatchedGoal { goal, check_id }: &WatchedGoal,
) -> String {
    let name = &object.name;
    let (subject, observation) = match (&goal.child, latest(object, check_id.source)) {
        (None, Some(observation)) => (name.clone(), observation),
        (Some(child), Some(observation)) => (format!("the {} of {name}", child.kind), observation),
        (None, None) => {
            return format!(
                "the watch did not observe {name}; check whether something removes its labels"
            );
        }
        (Some(child), None) => {
            let own = latest(object, OWN).map_or_else(Vec::new, |own| reasons(class, own, ""));
            let hint = match own.is_empty() {
                true => "check `child`, and that the controller is running".to_owned(),
                false => format!(
                    "it has {}",
                    kperf_text::one_line(&own.join(", "), MAX_BYTES)
                ),
            };
            return format!("no {} has an owner reference to {name}; {hint}", child.kind);
        }
    };
    let conditions = conditions(class, observation);
    let (wanted, value, own_condition) = match &goal.test {
        Test::Condition { name, .. } => {
            let condition = conditions.iter().find(|condition| condition.name == *name);
            let value = condition.map(|condition| format!("condition {}", condition.describe()));
            (format!("condition {name}"), value, name.as_str())
        }
        Test::Field { path, .. } => {
            let value = class
                .sources
                .field(observation, path)
                .map(|json| format!("{path} {json}"));
            (path.clone(), value, "")
        }
    };
    let reasons = reasons(class, observation, own_condition);
    let text = match value {
        Some(value) => [vec![value], reasons].concat().join(", "),
        None if !reasons.is_empty() => format!("no {wanted}, but {}", reasons.join(", ")),
        None if !own_condition.is_empty() && !conditions.is_empty() => {
            let names =
                Vec::from_iter(conditions.iter().map(|condition| &*condition.name)).join(", ");
            format!(
                "no {wanted}; its conditions are {names}; check `{}.condition`",
                goal.key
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

/// Returns the reason and the message of the status, and the conditions other than `except` that do not hold for a reason.
fn reasons(class: &Class, observation: &Observation, except: &str) -> Vec<String> {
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
            condition.name != except && condition.status != "True" && !condition.reason.is_empty()
        });
    details
        .chain(conditions.map(|condition| format!("condition {}", condition.describe())))
        .collect()
}
