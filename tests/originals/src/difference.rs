//! Compares two traces of the same file.

use std::collections::{BTreeMap, BTreeSet};

use replay::Place;
use serde_json::Value;

use crate::{Request, Trace};

/// How strictly request timing is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clock {
    /// Both runs had the host to themselves.
    Exact,
    /// kperf-host may be late, because the host is busy with other work, but never early.
    MayBeLate,
}

/// Timing tolerance. kube-burner polls for the existence or deletion of objects once per second.
const SAME_MS: u64 = 1000;
/// Requests count as sequential only if they are further apart than this.
const APART_MS: u64 = 300;

/// The kind of a request, such as `POST configmaps`, and the namespace and name of its object.
type Asked = (String, String);

/// Describes each difference in one line, with values in the form `original | kperf-host`. If the requests are chosen
/// at random, only their counts and timing are compared.
pub fn differences(original: &Trace, ours: &Trace, by_lot: bool, clock: Clock) -> Vec<String> {
    let mut lines = Vec::new();
    if original.exit_code != ours.exit_code {
        let codes = (&original.exit_code, &ours.exit_code);
        lines.push(format!("exit code: {} | {}", codes.0, codes.1));
    }
    let [one, other] = [original, ours].map(|trace| by_kind(trace, by_lot));
    if by_lot {
        lines.extend(shares(&one, &other));
        let all = |trace: &Trace| trace.requests.iter().map(|one| one.at_ms).collect();
        lines.extend(pace("all requests", all(original), all(ours), clock));
    } else {
        lines.extend(objects(&one, &other));
        for (kind, requests) in &one {
            let at = |requests: &Vec<(String, &Request)>| {
                requests.iter().map(|(_, one)| one.at_ms).collect()
            };
            let others = other.get(kind).map(at).unwrap_or_default();
            lines.extend(pace(kind, at(requests), others, clock));
        }
        lines.extend(order(&one, &other));
    }
    for (who, mine, others) in [
        ("the original", &original.left, &ours.left),
        ("kperf-host", &ours.left, &original.left),
    ] {
        let only: Vec<&String> = mine.difference(others).collect();
        if let Some(first) = only.first() {
            let count = only.len();
            lines.push(format!(
                "leftover objects only after {who}: {count}, such as {first}"
            ));
        }
    }
    lines
}

type Kinds<'a> = BTreeMap<String, Vec<(String, &'a Request)>>;

fn by_kind(trace: &Trace, by_lot: bool) -> Kinds<'_> {
    let mut kinds = Kinds::new();
    for request in &trace.requests {
        let (mut kind, name) = asked(request);
        // The query of a list request determines its cost.
        if by_lot && let Some((_, query)) = request.uri.split_once('?') {
            kind = format!("{kind}?{query}");
        }
        kinds.entry(kind).or_default().push((name, request));
    }
    kinds
}

fn asked(request: &Request) -> Asked {
    let path = request.uri.split('?').next().unwrap_or_default();
    let place = Place::of(path);
    let verb = match request.method {
        "GET" if place.is_collection => "LIST",
        "DELETE" if place.is_collection => "DELETE all",
        method => method,
    };
    let mut kind = format!("{verb} {}", place.resource);
    for (separator, part) in [('.', place.group), ('/', place.subresource)] {
        if !part.is_empty() {
            kind.push(separator);
            kind.push_str(part);
        }
    }
    let parts: Vec<&str> = path.trim_matches('/').split('/').collect();
    let parts = parts.get(if place.group.is_empty() { 2 } else { 3 }..);
    let (namespace, name) = match parts.unwrap_or_default() {
        ["namespaces", namespace, _, rest @ ..] => (*namespace, rest.first()),
        [_, rest @ ..] => ("", rest.first()),
        [] => ("", None),
    };
    let in_body = request.body["metadata"]["name"].as_str();
    let name = name.copied().or(in_body).unwrap_or_default();
    let name = format!("{namespace}/{name}");
    (kind, name.trim_matches('/').to_owned())
}

/// Reports request counts that differ by more than three standard deviations.
fn shares(one: &Kinds<'_>, other: &Kinds<'_>) -> Vec<String> {
    let kinds: BTreeSet<&String> = one.keys().chain(other.keys()).collect();
    let count = |side: &Kinds<'_>, kind: &String| side.get(kind).map_or(0, Vec::len);
    kinds
        .into_iter()
        .filter_map(|kind| {
            let counts = (count(one, kind), count(other, kind));
            let spread = ((counts.0 + counts.1) as f64).sqrt();
            (counts.0.abs_diff(counts.1) as f64 > 3.0 * spread)
                .then(|| format!("{kind}: {} | {} requests", counts.0, counts.1))
        })
        .collect()
}

/// Reports objects that one side requests more often than the other, and fields in which the bodies differ.
fn objects(one: &Kinds<'_>, other: &Kinds<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    let kinds: BTreeSet<&String> = one.keys().chain(other.keys()).collect();
    for kind in kinds {
        let (one, other) = (by_name(one.get(kind)), by_name(other.get(kind)));
        for (who, mine, others) in [("the original", &one, &other), ("kperf-host", &other, &one)] {
            let more = mine.iter().filter_map(|(name, bodies)| {
                let more = bodies
                    .len()
                    .saturating_sub(others.get(name).map_or(0, Vec::len));
                (more > 0).then_some((name, more))
            });
            let more: Vec<_> = more.collect();
            if let Some((first, _)) = more.first() {
                let count: usize = more.iter().map(|(_, more)| more).sum();
                lines.push(format!("{kind}: {count} only by {who}, such as {first}"));
            }
        }
        let mut fields: BTreeMap<String, Vec<Field<'_>>> = BTreeMap::new();
        for (name, bodies) in &one {
            for (one, other) in unlike(bodies, other.get(name).map_or(&[], Vec::as_slice)) {
                compare(one, other, String::new(), &mut |path, one, other| {
                    fields.entry(path).or_default().push((name, one, other));
                });
            }
        }
        for (path, found) in fields {
            let names: BTreeSet<&str> = found.iter().map(|(name, _, _)| *name).collect();
            if let Some((name, one, other)) = found.first() {
                let (one, other, count) = (shown(one), shown(other), names.len());
                lines.push(format!(
                    "{kind}: {path} is {one} | {other} (objects affected: {count}, such as {name})"
                ));
            }
        }
    }
    lines
}

/// The name of an object, and the value of a field on each side.
type Field<'a> = (&'a str, &'a Value, &'a Value);

fn by_name<'a>(
    requests: Option<&'a Vec<(String, &'a Request)>>,
) -> BTreeMap<&'a str, Vec<&'a Value>> {
    let mut names: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
    for (name, request) in requests.into_iter().flatten() {
        names.entry(name).or_default().push(&request.body);
    }
    names
}

/// Pairs up the bodies that have no equal body on the other side. A different order is not a difference.
fn unlike<'a>(one: &[&'a Value], other: &[&'a Value]) -> Vec<(&'a Value, &'a Value)> {
    let mut others = other.to_vec();
    let mut alone = Vec::new();
    for body in one {
        match others.iter().position(|other| other == body) {
            Some(at) => drop(others.remove(at)),
            None => alone.push(*body),
        }
    }
    alone.into_iter().zip(others).collect()
}

/// Calls `on_difference` with the path and both values of each field that differs.
fn compare<'a>(
    one: &'a Value,
    other: &'a Value,
    path: String,
    differ: &mut impl FnMut(String, &'a Value, &'a Value),
) {
    match (one, other) {
        (Value::Object(fields), Value::Object(others)) => {
            let keys: BTreeSet<&String> = fields.keys().chain(others.keys()).collect();
            for key in keys {
                let inner = match path.as_str() {
                    "" => key.clone(),
                    path => format!("{path}.{key}"),
                };
                compare(&one[key], &other[key], inner, differ);
            }
        }
        (Value::Array(items), Value::Array(others)) if items.len() == others.len() => {
            for (at, (one, other)) in items.iter().zip(others).enumerate() {
                compare(one, other, format!("{path}[{at}]"), differ);
            }
        }
        _ if one != other => differ(path, one, other),
        _ => {}
    }
}

fn shown(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(80) {
        _ if value.is_null() => "absent".to_owned(),
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text,
    }
}

/// Reports the request whose timing differs most, if it exceeds the tolerance. This covers rates, waits and their
/// combination.
fn pace(kind: &str, mut one: Vec<u64>, mut other: Vec<u64>, clock: Clock) -> Option<String> {
    one.sort_unstable();
    other.sort_unstable();
    let is_early = |ms: u64, than: u64| ms + SAME_MS < than * 6 / 10;
    let count = one.len();
    let pairs = one.into_iter().zip(other).enumerate();
    let far = pairs.filter(|(_, (one, other))| {
        is_early(*other, *one) || clock == Clock::Exact && is_early(*one, *other)
    });
    let (at, (one, other)) = far.max_by_key(|(_, (one, other))| one.abs_diff(*other))?;
    let (one, other) = (one as f64 / 1000.0, other as f64 / 1000.0);
    let number = at + 1;
    Some(format!(
        "{kind}: request {number} of {count} is sent after {one:.1} s | {other:.1} s"
    ))
}

/// Reports objects that the original finishes before it starts others, where kperf-host uses a different order.
/// Requests of the same kind are often sent concurrently, and then have no fixed order.
fn order(one: &Kinds<'_>, other: &Kinds<'_>) -> Vec<String> {
    let (spans, others) = (spans(one), spans(other));
    let mut pairs: BTreeMap<(&str, &str), Order<'_>> = BTreeMap::new();
    for (first, (_, end)) in &spans {
        let Some((_, our_end)) = others.get(first) else {
            continue;
        };
        for (second, (begin, _)) in &spans {
            if let Some((our_begin, _)) = others.get(second)
                && end + APART_MS < *begin
            {
                let pairs = pairs.entry((first.0, second.0)).or_default();
                pairs.count += 1;
                if our_begin + APART_MS < *our_end {
                    pairs.changed.push((first.1, second.1));
                }
            }
        }
    }
    let lines = pairs.into_iter().filter_map(|((first, second), pairs)| {
        let count = pairs.changed.len();
        let by_chance = if first == second {
            2 + pairs.count * 3 / 4
        } else {
            pairs.count / 2
        };
        let (one, other) = pairs.changed.first()?;
        (count > by_chance).then(|| {
            format!(
                "{first} {one} finishes before {second} {other} starts | does not ({count} pairs)"
            )
        })
    });
    lines.collect()
}

/// Pairs of objects that the original handles one after the other.
#[derive(Default)]
struct Order<'a> {
    count: usize,
    /// The pairs that kperf-host handles in a different order.
    changed: Vec<(&'a str, &'a str)>,
}

/// The times of the first and last request for each object.
fn spans<'a>(kinds: &'a Kinds<'_>) -> BTreeMap<(&'a str, &'a str), (u64, u64)> {
    let mut spans = BTreeMap::new();
    for (kind, requests) in kinds {
        for (name, request) in requests {
            let at = request.at_ms;
            let span = spans
                .entry((kind.as_str(), name.as_str()))
                .or_insert((at, at));
            *span = (span.0.min(at), span.1.max(at));
        }
    }
    spans
}
