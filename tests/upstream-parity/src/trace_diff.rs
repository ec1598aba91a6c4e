//! Compares two traces of the same file.

use std::collections::{BTreeMap, BTreeSet};

use replay::PathInfo;
use serde_json::Value;

use crate::{Request, Trace};

/// How strictly request timing is compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Timing {
    /// Both runs had the host to themselves.
    Exact,
    /// kperf-host may be late, because the host is busy with other work, but never early.
    MayBeLate,
}

/// Timing tolerance. kube-burner polls for the existence or deletion of objects once per second.
const TOLERANCE_MS: u64 = 1000;
/// Requests count as sequential only if they are further apart than this.
const MIN_ORDER_GAP_MS: u64 = 300;

/// The kind of a request, such as `POST configmaps`, and the namespace and name of its object.
type RequestKey = (String, String);

/// Describes each difference in one line, with values in the form `original | kperf-host`. If the requests are chosen
/// at random, only their counts and timing are compared.
pub fn differences(original: &Trace, ours: &Trace, is_random: bool, timing: Timing) -> Vec<String> {
    let mut lines = Vec::new();
    if original.exit_code != ours.exit_code {
        let codes = (&original.exit_code, &ours.exit_code);
        lines.push(format!("exit code: {} | {}", codes.0, codes.1));
    }
    let [original_kinds, our_kinds] = [original, ours].map(|trace| group_by_kind(trace, is_random));
    if is_random {
        lines.extend(count_differences(&original_kinds, &our_kinds));
        let timestamps =
            |trace: &Trace| trace.requests.iter().map(|request| request.at_ms).collect();
        lines.extend(timing_difference(
            "all requests",
            timestamps(original),
            timestamps(ours),
            timing,
        ));
    } else {
        lines.extend(object_differences(&original_kinds, &our_kinds));
        for (kind, requests) in &original_kinds {
            let timestamps = |requests: &Vec<(String, &Request)>| {
                requests.iter().map(|(_, request)| request.at_ms).collect()
            };
            let our_timestamps = our_kinds.get(kind).map(timestamps).unwrap_or_default();
            lines.extend(timing_difference(
                kind,
                timestamps(requests),
                our_timestamps,
                timing,
            ));
        }
        lines.extend(order_differences(&original_kinds, &our_kinds));
    }
    for (tool, leftovers, other_leftovers) in [
        ("the original", &original.leftovers, &ours.leftovers),
        ("kperf-host", &ours.leftovers, &original.leftovers),
    ] {
        let only: Vec<&String> = leftovers.difference(other_leftovers).collect();
        if let Some(first) = only.first() {
            let count = only.len();
            lines.push(format!(
                "leftover objects only after {tool}: {count}, such as {first}"
            ));
        }
    }
    lines
}

type RequestsByKind<'a> = BTreeMap<String, Vec<(String, &'a Request)>>;

fn group_by_kind(trace: &Trace, is_random: bool) -> RequestsByKind<'_> {
    let mut kinds = RequestsByKind::new();
    for request in &trace.requests {
        let (mut kind, name) = request_key(request);
        // The query of a list request determines its cost.
        if is_random && let Some((_, query)) = request.uri.split_once('?') {
            kind = format!("{kind}?{query}");
        }
        kinds.entry(kind).or_default().push((name, request));
    }
    kinds
}

fn request_key(request: &Request) -> RequestKey {
    let path = request.uri.split('?').next().unwrap_or_default();
    let path_info = PathInfo::parse(path);
    let verb = match request.method {
        "GET" if path_info.is_collection => "LIST",
        "DELETE" if path_info.is_collection => "DELETE all",
        method => method,
    };
    let mut kind = format!("{verb} {}", path_info.resource);
    for (separator, part) in [('.', path_info.group), ('/', path_info.subresource)] {
        if !part.is_empty() {
            kind.push(separator);
            kind.push_str(part);
        }
    }
    let parts: Vec<&str> = path.trim_matches('/').split('/').collect();
    let parts = parts.get(if path_info.group.is_empty() { 2 } else { 3 }..);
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
fn count_differences(original: &RequestsByKind<'_>, ours: &RequestsByKind<'_>) -> Vec<String> {
    let kinds: BTreeSet<&String> = original.keys().chain(ours.keys()).collect();
    let count = |side: &RequestsByKind<'_>, kind: &String| side.get(kind).map_or(0, Vec::len);
    kinds
        .into_iter()
        .filter_map(|kind| {
            let counts = (count(original, kind), count(ours, kind));
            let standard_deviation = ((counts.0 + counts.1) as f64).sqrt();
            (counts.0.abs_diff(counts.1) as f64 > 3.0 * standard_deviation)
                .then(|| format!("{kind}: {} | {} requests", counts.0, counts.1))
        })
        .collect()
}

/// Reports objects that one side requests more often than the other, and fields in which the bodies differ.
fn object_differences(original: &RequestsByKind<'_>, ours: &RequestsByKind<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    let kinds: BTreeSet<&String> = original.keys().chain(ours.keys()).collect();
    for kind in kinds {
        let (original, ours) = (
            bodies_by_name(original.get(kind)),
            bodies_by_name(ours.get(kind)),
        );
        for (tool, side, other_side) in [
            ("the original", &original, &ours),
            ("kperf-host", &ours, &original),
        ] {
            let extra: Vec<_> = side
                .iter()
                .filter_map(|(name, bodies)| {
                    let extra = bodies
                        .len()
                        .saturating_sub(other_side.get(name).map_or(0, Vec::len));
                    (extra > 0).then_some((name, extra))
                })
                .collect();
            if let Some((first, _)) = extra.first() {
                let count: usize = extra.iter().map(|(_, extra)| extra).sum();
                lines.push(format!("{kind}: {count} only by {tool}, such as {first}"));
            }
        }
        let mut fields: BTreeMap<String, Vec<FieldMismatch<'_>>> = BTreeMap::new();
        for (name, bodies) in &original {
            for (original, ours) in
                unmatched_pairs(bodies, ours.get(name).map_or(&[], Vec::as_slice))
            {
                diff_values(
                    original,
                    ours,
                    String::new(),
                    &mut |path, original, ours| {
                        fields.entry(path).or_default().push((name, original, ours));
                    },
                );
            }
        }
        for (path, mismatches) in fields {
            let names: BTreeSet<&str> = mismatches.iter().map(|(name, _, _)| *name).collect();
            if let Some((name, original, ours)) = mismatches.first() {
                let (original, ours, count) =
                    (display_value(original), display_value(ours), names.len());
                lines.push(format!(
                    "{kind}: {path} is {original} | {ours} (objects affected: {count}, such as {name})"
                ));
            }
        }
    }
    lines
}

/// The name of an object, and the value of a field on each side.
type FieldMismatch<'a> = (&'a str, &'a Value, &'a Value);

fn bodies_by_name<'a>(
    requests: Option<&'a Vec<(String, &'a Request)>>,
) -> BTreeMap<&'a str, Vec<&'a Value>> {
    let mut names: BTreeMap<&str, Vec<&Value>> = BTreeMap::new();
    for (name, request) in requests.into_iter().flatten() {
        names.entry(name).or_default().push(&request.body);
    }
    names
}

/// Pairs up the bodies that have no equal body on the other side. A different order is not a difference.
fn unmatched_pairs<'a>(original: &[&'a Value], ours: &[&'a Value]) -> Vec<(&'a Value, &'a Value)> {
    let mut unmatched_ours = ours.to_vec();
    let mut unmatched_original = Vec::new();
    for body in original {
        match unmatched_ours
            .iter()
            .position(|candidate| candidate == body)
        {
            Some(index) => drop(unmatched_ours.remove(index)),
            None => unmatched_original.push(*body),
        }
    }
    unmatched_original.into_iter().zip(unmatched_ours).collect()
}

/// Calls `on_difference` with the path and both values of each field that differs.
fn diff_values<'a>(
    original: &'a Value,
    ours: &'a Value,
    path: String,
    on_difference: &mut impl FnMut(String, &'a Value, &'a Value),
) {
    match (original, ours) {
        (Value::Object(fields), Value::Object(our_fields)) => {
            let keys: BTreeSet<&String> = fields.keys().chain(our_fields.keys()).collect();
            for key in keys {
                let child_path = match path.as_str() {
                    "" => key.clone(),
                    path => format!("{path}.{key}"),
                };
                diff_values(&original[key], &ours[key], child_path, on_difference);
            }
        }
        (Value::Array(items), Value::Array(our_items)) if items.len() == our_items.len() => {
            for (index, (original, ours)) in items.iter().zip(our_items).enumerate() {
                diff_values(original, ours, format!("{path}[{index}]"), on_difference);
            }
        }
        _ if original != ours => on_difference(path, original, ours),
        _ => {}
    }
}

fn display_value(value: &Value) -> String {
    let text = value.to_string();
    match text.char_indices().nth(80) {
        _ if value.is_null() => "absent".to_owned(),
        Some((end, _)) => format!("{}…", text.get(..end).unwrap_or_default()),
        None => text,
    }
}

/// Reports the request whose timing differs most, if it exceeds the tolerance. This covers rates, waits and their
/// combination.
fn timing_difference(
    kind: &str,
    mut original: Vec<u64>,
    mut ours: Vec<u64>,
    timing: Timing,
) -> Option<String> {
    original.sort_unstable();
    ours.sort_unstable();
    let is_early = |ms: u64, reference_ms: u64| ms + TOLERANCE_MS < reference_ms * 6 / 10;
    let count = original.len();
    let pairs = original.into_iter().zip(ours).enumerate();
    let outliers = pairs.filter(|(_, (original, ours))| {
        is_early(*ours, *original) || timing == Timing::Exact && is_early(*original, *ours)
    });
    let (index, (original, ours)) =
        outliers.max_by_key(|(_, (original, ours))| original.abs_diff(*ours))?;
    let (original, ours) = (original as f64 / 1000.0, ours as f64 / 1000.0);
    let number = index + 1;
    Some(format!(
        "{kind}: request {number} of {count} is sent after {original:.1} s | {ours:.1} s"
    ))
}

/// Reports objects that the original finishes before it starts others, where kperf-host uses a different order.
/// Requests of the same kind are often sent concurrently, and then have no fixed order.
fn order_differences(original: &RequestsByKind<'_>, ours: &RequestsByKind<'_>) -> Vec<String> {
    let (spans, our_spans) = (spans(original), spans(ours));
    let mut pairs: BTreeMap<(&str, &str), OrderedPairs<'_>> = BTreeMap::new();
    for (first, (_, end)) in &spans {
        let Some((_, our_end)) = our_spans.get(first) else {
            continue;
        };
        for (second, (start, _)) in &spans {
            if let Some((our_start, _)) = our_spans.get(second)
                && end + MIN_ORDER_GAP_MS < *start
            {
                let pairs = pairs.entry((first.0, second.0)).or_default();
                pairs.count += 1;
                if our_start + MIN_ORDER_GAP_MS < *our_end {
                    pairs.reordered.push((first.1, second.1));
                }
            }
        }
    }
    let lines = pairs.into_iter().filter_map(|((first, second), pairs)| {
        let count = pairs.reordered.len();
        let tolerated = if first == second {
            2 + pairs.count * 3 / 4
        } else {
            pairs.count / 2
        };
        let (first_name, second_name) = pairs.reordered.first()?;
        (count > tolerated).then(|| {
            format!("{first} {first_name} finishes before {second} {second_name} starts | does not ({count} pairs)")
        })
    });
    lines.collect()
}

/// Pairs of objects that the original handles one after the other.
#[derive(Default)]
struct OrderedPairs<'a> {
    count: usize,
    /// The pairs that kperf-host handles in a different order.
    reordered: Vec<(&'a str, &'a str)>,
}

/// The times of the first and last request for each object.
fn spans<'a>(kinds: &'a RequestsByKind<'_>) -> BTreeMap<(&'a str, &'a str), (u64, u64)> {
    let mut spans = BTreeMap::new();
    for (kind, requests) in kinds {
        for (name, request) in requests {
            let at_ms = request.at_ms;
            let span = spans
                .entry((kind.as_str(), name.as_str()))
                .or_insert((at_ms, at_ms));
            *span = (span.0.min(at_ms), span.1.max(at_ms));
        }
    }
    spans
}
