//! Builds a tree of nodes for each document in a text.

use std::collections::HashMap;

use granit_parser::{ErrorKind, Event, Options, Parser, ScalarStyle, ScanError, StrInput};

use crate::{
    DuplicateKey, PathSegment, YamlError,
    anchors::Anchors,
    invalid_whitespace::{
        describe_invalid_whitespace, find_invalid_whitespace, is_non_ascii_space,
    },
    node::{Content, Entry, Node, Position},
    scalar::Scalar,
};

/// The YAML parser that a text was written for. Parsers differ in how they resolve plain scalars, and in which keys a
/// merge (`<<`) overrides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rules {
    /// YAML 1.2, for kperf-host's own formats: `0600` and `yes` are strings.
    Core,
    /// `gopkg.in/yaml.v3`, which kube-burner uses for its configuration: `0600` is 384, and `yes` is a string unless
    /// the target type is a boolean.
    Go,
    /// `sigs.k8s.io/yaml`, which kubectl, ClusterLoader2 and perfscale-load-generator use: `0600` is 384 and `yes` is
    /// true.
    Kubernetes,
}

/// The maximum nesting depth of sequences and mappings.
pub(crate) const MAX_DEPTH: usize = 128;
/// Leaves room to embed a document in a report, because JSON parsers stop at [`MAX_DEPTH`].
const MAX_CORE_DEPTH: usize = 100;
/// The parser's anchor ID for a node without an anchor.
const NO_ANCHOR: usize = 0;

impl Rules {
    fn max_depth(self) -> usize {
        match self {
            Self::Core => MAX_CORE_DEPTH,
            Self::Go | Self::Kubernetes => MAX_DEPTH,
        }
    }
}

/// An iterator over the documents in a text.
pub(crate) struct Loader<'t> {
    text: &'t str,
    rules: Rules,
    events: Parser<'t, StrInput<'t>>,
    anchors: Anchors,
    /// The path of the current node, for error messages.
    path: Vec<PathSegment>,
    /// All duplicate keys with [`Rules::Core`], and otherwise the first one.
    pub(crate) duplicates: Vec<DuplicateKey>,
    is_finished: bool,
}

impl Iterator for Loader<'_> {
    type Item = Result<Node, YamlError>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.is_finished {
            let node = match self.next_event() {
                Ok((Event::StreamStart | Event::DocumentStart(..) | Event::DocumentEnd, _)) => {
                    continue;
                }
                Ok((Event::StreamEnd, _)) => break,
                Ok((event, position)) => self.parse_node(event, position),
                Err(error) => Err(error),
            };
            self.is_finished = node.is_err();
            return Some(node);
        }
        self.is_finished = true;
        None
    }
}

impl<'t> Loader<'t> {
    pub(crate) fn new(text: &'t str, rules: Rules) -> Self {
        let mut options = Options::default();
        options.flow_nesting_limit = rules.max_depth();
        options.block_nesting_limit = rules.max_depth();
        options.set_emit_comments(false);
        options.bom_inside_document_as_content = rules != Rules::Core;
        // Manifest readers work line by line, and so add a missing line feed at the end of the text.
        options.block_scalar_eof_without_line_feed = rules != Rules::Kubernetes;
        let text = text.trim_start_matches('\u{feff}');
        Self {
            text,
            rules,
            events: Parser::new_from_str_with_options(text, options),
            anchors: Anchors::default(),
            path: Vec::new(),
            duplicates: Vec::new(),
            is_finished: false,
        }
    }

    /// Fails if another document with content follows.
    pub(crate) fn expect_end(&mut self) -> Result<(), YamlError> {
        const MESSAGE: &str =
            "a second document starts here; only one YAML document per file is supported";
        let mut start = None;
        loop {
            match self.next_event()? {
                (Event::DocumentEnd, _) => {}
                (Event::DocumentStart(..), position) => start = Some(position),
                (Event::Scalar(text, ScalarStyle::Plain, ..), _) if matches!(&*text, "" | "~") => {}
                (Event::StreamEnd, _) => return Ok(()),
                (_, position) => return Err(YamlError::at(start.unwrap_or(position), MESSAGE)),
            }
        }
    }

    fn next_event(&mut self) -> Result<(Event<'t>, Position), YamlError> {
        match self.events.next_event() {
            None => Ok((Event::StreamEnd, (1, 1))),
            Some(Ok((event, span))) => Ok((event, (span.start.line(), span.start.col() + 1))),
            Some(Err(error)) => Err(self.convert_scan_error(&error)),
        }
    }

    fn convert_scan_error(&self, error: &ScanError) -> YamlError {
        let line = error.marker().line();
        let message = match error.kind() {
            ErrorKind::RecursionLimitExceeded => describe_excessive_depth(self.rules.max_depth()),
            _ => match find_invalid_whitespace(self.text, line) {
                Some(whitespace_error) => return whitespace_error,
                None => error.info(),
            },
        };
        YamlError::at((line, error.marker().col() + 1), message)
    }

    fn parse_node(&mut self, event: Event<'t>, position: Position) -> Result<Node, YamlError> {
        let to_error = |message: String| YamlError::at(position, message);
        let (content, anchor, tag) = match event {
            Event::Scalar(text, style, anchor, tag) => {
                let scalar = Scalar::new(&text, style, tag.as_deref(), self.rules);
                (Content::Scalar(scalar.map_err(to_error)?), anchor, tag)
            }
            Event::SequenceStart(_, anchor, tag) => {
                (Content::List(self.parse_sequence()?), anchor, tag)
            }
            Event::MappingStart(_, anchor, tag) => {
                (Content::Map(self.parse_mapping()?), anchor, tag)
            }
            Event::Alias(anchor) => {
                let copy = self.anchors.expand(anchor, self.path.len(), self.rules);
                return copy.map_err(to_error);
            }
            _ => (Content::default(), NO_ANCHOR, None),
        };
        let tag = tag.map(|tag| tag.to_string().into_boxed_str());
        let node = Node {
            position,
            content,
            local_tag: tag.filter(|tag| tag.starts_with('!')),
        };
        if anchor != NO_ANCHOR {
            self.anchors.insert(anchor, &node);
        }
        Ok(node)
    }

    fn parse_sequence(&mut self) -> Result<Vec<Node>, YamlError> {
        let mut items = Vec::new();
        loop {
            let (event, position) = self.next_event()?;
            if matches!(event, Event::SequenceEnd | Event::StreamEnd) {
                return Ok(items);
            }
            self.path.push(PathSegment::Item(items.len()));
            items.push(self.parse_node(event, position)?);
            self.path.pop();
        }
    }

    /// Parses the entries of a mapping. For a duplicate key, the last value wins.
    fn parse_mapping(&mut self) -> Result<Vec<Entry>, YamlError> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut index_by_key: HashMap<String, usize> = HashMap::new();
        let (mut merged, mut previous_merge) = (Vec::new(), None);
        loop {
            let (event, position) = self.next_event()?;
            if matches!(event, Event::MappingEnd | Event::StreamEnd) {
                break;
            }
            let is_merge = is_merge(&event, self.rules);
            let is_plain = matches!(event, Event::Scalar(_, ScalarStyle::Plain, ..));
            let node = self.parse_node(event, position)?;
            let (key, resolved_key) = node.to_key(self.rules)?;
            if is_plain && let Some(space) = outer_non_ascii_space(&key) {
                return Err(node.error(&describe_invalid_whitespace(space)));
            }
            self.path.push(PathSegment::Key(key.clone()));
            let (event, value_position) = self.next_event()?;
            let value = self.parse_node(event, value_position)?;
            self.path.pop();
            // The line of an earlier entry with this key, and whether its value is a mapping.
            let previous = if is_merge {
                previous_merge.replace((position.0, value.is_map()))
            } else {
                let entry = index_by_key.get(&key).and_then(|index| entries.get(*index));
                entry.map(|entry| (entry.key_position.0, entry.value.is_map()))
            };
            if let Some((previous_line, was_map)) = previous
                && (self.rules == Rules::Core || self.duplicates.is_empty())
            {
                self.duplicates.push(DuplicateKey {
                    key: key.clone(),
                    position,
                    parent: self.path.clone(),
                    previous_line,
                    are_maps: was_map && value.is_map(),
                });
            }
            if is_merge {
                // With `Core` and `Go`, the mapping's own keys win over merged keys. With `Kubernetes`, the later key wins.
                let merged_entries = value.into_merge_entries()?;
                match self.rules {
                    Rules::Core => merged = merged_entries,
                    Rules::Go => merged.extend(merged_entries),
                    Rules::Kubernetes => {
                        for entry in merged_entries {
                            upsert(&mut entries, &mut index_by_key, entry);
                        }
                    }
                }
            } else {
                let entry = Entry {
                    key,
                    key_position: position,
                    resolved_key,
                    value,
                };
                upsert(&mut entries, &mut index_by_key, entry);
            }
        }
        // Among the merged entries with the same key, the last one wins.
        for entry in merged.into_iter().rev() {
            if !index_by_key.contains_key(&entry.key) {
                upsert(&mut entries, &mut index_by_key, entry);
            }
        }
        Ok(entries)
    }
}

pub(crate) fn describe_excessive_depth(limit: usize) -> String {
    format!("lists and mappings are nested more than {limit} levels deep")
}

/// Returns the first non-ASCII space of a key that starts or ends with such a space.
fn outer_non_ascii_space(key: &str) -> Option<&str> {
    (key.strip_prefix(is_non_ascii_space))
        .or_else(|| key.strip_suffix(is_non_ascii_space))
        .and_then(|_| key.matches(is_non_ascii_space).next())
}

fn is_merge(event: &Event<'_>, rules: Rules) -> bool {
    let Event::Scalar(text, style, _, tag) = event else {
        return false;
    };
    text == "<<" && (rules == Rules::Core || *style == ScalarStyle::Plain && tag.is_none())
}

fn upsert(entries: &mut Vec<Entry>, index_by_key: &mut HashMap<String, usize>, entry: Entry) {
    if let Some(existing) = index_by_key
        .get(&entry.key)
        .and_then(|index| entries.get_mut(*index))
    {
        *existing = entry;
        return;
    }
    index_by_key.insert(entry.key.clone(), entries.len());
    entries.push(entry);
}
