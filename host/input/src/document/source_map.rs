//! Builds key paths such as `specs[0].rate`, and looks them up in a document.

use yaml::{Content, Node, PathSegment, Position};

use crate::yaml_value::Yaml;

/// Returns the node at a path, and the position of the key or list element that leads to it.
pub(crate) fn find_node<'a>(root: &'a Node, mut path: &str) -> Option<(Position, &'a Node)> {
    let (mut position, mut node) = (root.position, root);
    while !path.is_empty() {
        let segment;
        (segment, path) = split_first_segment(path)?;
        (position, node) = match (segment, &node.content) {
            (PathSegment::Item(index), Content::List(items)) => {
                items.get(index).map(|item| (item.position, item))?
            }
            // Plugins also write `a.0` for `a[0]`.
            (PathSegment::Key(key), Content::List(items)) => {
                let item = items.get(key.parse::<usize>().ok()?)?;
                (item.position, item)
            }
            (PathSegment::Item(_), _) => return None,
            (PathSegment::Key(key), _) => node
                .entry(&key)
                .map(|entry| (entry.key_position, &entry.value))?,
        };
    }
    Some((position, node))
}

pub(crate) fn find_value<'a>(root: &'a Yaml, path: &str) -> Option<&'a Yaml> {
    if path.is_empty() {
        return Some(root);
    }
    match split_first_segment(path)? {
        (PathSegment::Item(index), rest) => find_value(root.as_sequence()?.get(index)?, rest),
        (PathSegment::Key(key), rest) => find_value(root.get(&key)?, rest),
    }
}

pub(crate) fn join_segments(segments: &[PathSegment]) -> String {
    segments
        .iter()
        .fold(String::new(), |path, segment| match segment {
            PathSegment::Key(key) => key_path(&path, key),
            PathSegment::Item(index) => item_path(&path, *index),
        })
}

pub(crate) fn key_path(path: &str, key: &str) -> String {
    let simple = !key.is_empty()
        && key
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || c == '_' || c == '-');
    match (simple, path.is_empty()) {
        (true, true) => key.to_owned(),
        (true, false) => format!("{path}.{key}"),
        (false, _) => format!("{path}[{}]", serde_json::Value::from(key)),
    }
}

pub(crate) fn item_path(path: &str, index: usize) -> String {
    format!("{path}[{index}]")
}

/// The path of the enclosing list or map.
pub(crate) fn parent_path(path: &str) -> Option<&str> {
    if path.is_empty() {
        return None;
    }
    // A quoted key may contain dots and brackets, so parse the path from its start.
    let mut rest = path;
    let mut end = 0;
    while !rest.is_empty() {
        end = path.len() - rest.len();
        rest = split_first_segment(rest)?.1;
    }
    path.get(..end)
}

fn split_first_segment(path: &str) -> Option<(PathSegment, &str)> {
    if let Some(bracket) = path.strip_prefix('[') {
        if bracket.starts_with('"') {
            let mut values = serde_json::Deserializer::from_str(bracket).into_iter::<String>();
            let key = values.next()?.ok()?;
            let after = bracket.get(values.byte_offset()..)?.strip_prefix(']')?;
            return Some((PathSegment::Key(key), after));
        }
        let (index, after) = bracket.split_once(']')?;
        return Some((PathSegment::Item(index.parse().ok()?), after));
    }
    let path = path.strip_prefix('.').unwrap_or(path);
    let end = path.find(['.', '[']).unwrap_or(path.len());
    let (key, after) = path.split_at(end);
    (!key.is_empty()).then(|| (PathSegment::Key(key.to_owned()), after))
}
