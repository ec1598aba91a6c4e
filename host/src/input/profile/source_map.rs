//! Maps key paths to their positions in YAML source, and builds key paths for messages.
//!
//! This first pass over the input also rejects documents that are too large to parse. Aliases share the tree of their
//! anchor, so nested aliases take no more memory here than on disk.

use std::{collections::HashMap, sync::Arc};

use granit_parser::{ErrorKind, Event, Options, Parser, ScalarStyle, ScanError};

/// 1-based line and column.
pub(super) type Position = (usize, usize);

/// Maximum nesting depth of lists and mappings.
const MAX_DEPTH: usize = 100;
/// Estimated memory of a node, excluding its text.
const NODE_BYTES: u64 = 100;
/// Maximum memory of all aliases of a document once they are expanded.
const MAX_EXPANDED_BYTES: u64 = 64 << 20;

/// The reason why a document was rejected, and the position of the problem.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct SourceMapError {
    pub(super) position: Position,
    pub(super) reason: String,
}

/// The positions of all values of a document.
#[derive(Debug, Default)]
pub(super) struct SourceMap {
    /// `None` if the document is empty.
    pub(super) root: Option<Arc<Node>>,
    /// Keys that occur more than once in a mapping.
    pub(super) duplicates: Vec<DuplicateKey>,
}

/// A key that occurs twice in a mapping. [`Node::find`] returns the second occurrence.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct DuplicateKey {
    pub(super) position: Position,
    pub(super) path: String,
    pub(super) first_line: usize,
    /// Whether both values are mappings.
    pub(super) are_maps: bool,
}

#[derive(Debug)]
pub(super) struct Node {
    position: Position,
    content: Content,
}

#[derive(Debug)]
enum Content {
    /// The source text, if the scalar is unquoted.
    Scalar(Option<String>),
    List(Vec<Arc<Node>>),
    Map(Vec<(String, Position, Arc<Node>)>),
}

/// A list or mapping whose end has not been read yet.
struct OpenCollection {
    anchor: usize,
    node: Node,
    /// Estimated memory, with all aliases expanded.
    bytes: u64,
    /// In a map, the key whose value comes next.
    key: Option<(String, Position)>,
    /// In a map, the index of each entry by its key.
    index_by_key: HashMap<String, usize>,
}

/// Scans a single YAML document. An accepted document can be parsed in bounded time and memory.
pub(super) fn scan(text: &str) -> Result<SourceMap, SourceMapError> {
    let mut options = Options::default();
    options.flow_nesting_limit = MAX_DEPTH;
    options.block_nesting_limit = MAX_DEPTH;
    let mut anchors: HashMap<usize, (Arc<Node>, u64)> = HashMap::new();
    let mut stack: Vec<OpenCollection> = Vec::new();
    let mut root = None;
    let mut duplicates = Vec::new();
    let mut expanded_bytes = 0_u64;
    for event in Parser::new_from_str_with_options(text, options) {
        let (event, span) = event.map_err(|error| convert_scan_error(&error))?;
        let position = (span.start.line(), span.start.col() + 1);
        let reject = |reason: &str| {
            Err(SourceMapError {
                position,
                reason: reason.to_owned(),
            })
        };
        let (node, anchor, bytes) = match event {
            Event::Scalar(text, style, anchor, _) => {
                let name = text.into_owned();
                let bytes = NODE_BYTES + name.len() as u64;
                // A scalar where a map expects a key is that key.
                if let Some(OpenCollection {
                    node:
                        Node {
                            content: Content::Map(_),
                            ..
                        },
                    key: key @ None,
                    bytes: map_bytes,
                    ..
                }) = stack.last_mut()
                {
                    if style == ScalarStyle::Plain && name.starts_with(yaml::is_non_ascii_space) {
                        return reject(&yaml::describe_invalid_whitespace(&name));
                    }
                    *key = Some((name, position));
                    *map_bytes = map_bytes.saturating_add(bytes);
                    continue;
                }
                let plain = (style == ScalarStyle::Plain).then_some(name);
                let content = Content::Scalar(plain);
                (Arc::new(Node { position, content }), anchor, bytes)
            }
            Event::Alias(anchor) => {
                let Some((node, bytes)) = anchors.get(&anchor) else {
                    return reject(
                        "recursive alias: the alias is inside the YAML node that it refers to",
                    );
                };
                expanded_bytes = expanded_bytes.saturating_add(*bytes);
                if expanded_bytes > MAX_EXPANDED_BYTES {
                    return reject(&format!(
                        "the document is larger than {} MiB when its aliases are expanded",
                        MAX_EXPANDED_BYTES >> 20
                    ));
                }
                (Arc::clone(node), 0, *bytes)
            }
            Event::SequenceStart(_, anchor, _) => {
                stack.push(OpenCollection::new(
                    anchor,
                    position,
                    Content::List(Vec::new()),
                ));
                continue;
            }
            Event::MappingStart(_, anchor, _) => {
                stack.push(OpenCollection::new(
                    anchor,
                    position,
                    Content::Map(Vec::new()),
                ));
                continue;
            }
            Event::SequenceEnd | Event::MappingEnd => match stack.pop() {
                Some(closed) => (Arc::new(closed.node), closed.anchor, closed.bytes),
                None => continue,
            },
            Event::DocumentStart(..) if root.is_some() => {
                return reject(
                    "a second document starts here; only one YAML document per file is supported",
                );
            }
            _ => continue,
        };
        if anchor != 0 {
            anchors.insert(anchor, (Arc::clone(&node), bytes));
        }
        duplicates.extend(find_duplicate(&stack, &node));
        let Some(parent) = stack.last_mut() else {
            root = Some(node);
            continue;
        };
        parent.add(node, bytes);
    }
    Ok(SourceMap { root, duplicates })
}

/// Checks whether the key of `node` already exists in the enclosing mapping.
fn find_duplicate(stack: &[OpenCollection], node: &Node) -> Option<DuplicateKey> {
    let parent = stack.last()?;
    // A list or map as a key has no name.
    let (key, position) = parent.key.as_ref().filter(|(key, _)| !key.is_empty())?;
    let Content::Map(entries) = &parent.node.content else {
        return None;
    };
    let (_, first, previous) = entries.get(*parent.index_by_key.get(key)?)?;
    let is_map = |node: &Node| matches!(node.content, Content::Map(_));
    let path = stack.iter().fold(String::new(), |path, collection| {
        match (&collection.node.content, &collection.key) {
            (Content::List(items), _) => item_path(&path, items.len()),
            (_, Some((key, _))) => key_path(&path, key),
            _ => path,
        }
    });
    Some(DuplicateKey {
        position: *position,
        path,
        first_line: first.0,
        are_maps: is_map(previous) && is_map(node),
    })
}

fn convert_scan_error(error: &ScanError) -> SourceMapError {
    SourceMapError {
        position: (error.marker().line(), error.marker().col() + 1),
        reason: match error.kind() {
            ErrorKind::RecursionLimitExceeded => {
                format!("lists and mappings are nested more than {MAX_DEPTH} levels deep")
            }
            _ => error.info(),
        },
    }
}

impl OpenCollection {
    /// Adds an element to a list, or a value under the last key of a map.
    fn add(&mut self, node: Arc<Node>, bytes: u64) {
        self.bytes = self.bytes.saturating_add(bytes);
        match &mut self.node.content {
            Content::List(items) => items.push(node),
            Content::Map(entries) => match self.key.take() {
                Some((key, position)) => match self.index_by_key.get(&key) {
                    Some(first) => {
                        if let Some(entry) = entries.get_mut(*first) {
                            *entry = (key, position, node);
                        }
                    }
                    None => {
                        self.index_by_key.insert(key.clone(), entries.len());
                        entries.push((key, position, node));
                    }
                },
                // This node is a list or a map as a key, which has no name.
                None => self.key = Some((String::new(), node.position)),
            },
            Content::Scalar(_) => {}
        }
    }

    fn new(anchor: usize, position: Position, content: Content) -> Self {
        Self {
            anchor,
            node: Node { position, content },
            bytes: NODE_BYTES,
            key: None,
            index_by_key: HashMap::new(),
        }
    }
}

impl Node {
    /// The node at a path, and the position of the key or list element that leads to it.
    pub(super) fn find(self: &Arc<Self>, path: &str) -> Option<(Position, &Self)> {
        let mut found = (self.position, self.as_ref());
        let mut rest = path;
        while !rest.is_empty() {
            let next;
            (next, rest) = split_first_segment(rest)?;
            found = match (&found.1.content, next) {
                (Content::List(items), PathSegment::Item(index)) => {
                    let node = items.get(index)?;
                    (node.position, node.as_ref())
                }
                (Content::Map(_), PathSegment::Key(key)) => found.1.entry(&key)?,
                _ => return None,
            };
        }
        Some(found)
    }

    /// The node under a key of a map.
    pub(super) fn child(&self, key: &str) -> Option<Arc<Self>> {
        let Content::Map(entries) = &self.content else {
            return None;
        };
        let found = entries.iter().find(|(name, ..)| name == key);
        found.map(|(_, _, node)| Arc::clone(node))
    }

    /// An entry of a map, or of the maps that are merged into it with `<<`.
    fn entry(&self, key: &str) -> Option<(Position, &Self)> {
        let Content::Map(entries) = &self.content else {
            return None;
        };
        if let Some((_, position, node)) = entries.iter().find(|(name, ..)| name == key) {
            return Some((*position, node));
        }
        let (_, _, merged) = entries.iter().find(|(name, ..)| name == "<<")?;
        match &merged.content {
            Content::Map(_) => merged.entry(key),
            Content::List(maps) => maps.iter().find_map(|map| map.entry(key)),
            Content::Scalar(_) => None,
        }
    }

    pub(super) fn is_list(&self) -> bool {
        matches!(self.content, Content::List(_))
    }

    /// The source text of an unquoted scalar.
    pub(super) fn plain_text(&self) -> Option<&str> {
        match &self.content {
            Content::Scalar(text) => text.as_deref(),
            _ => None,
        }
    }
}

enum PathSegment {
    Key(String),
    Item(usize),
}

pub(super) fn key_path(path: &str, key: &str) -> String {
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

pub(super) fn item_path(path: &str, index: usize) -> String {
    format!("{path}[{index}]")
}

/// The path of the enclosing list or map.
pub(super) fn parent_path(path: &str) -> Option<&str> {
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

#[cfg(test)]
mod tests;
