//! Builds a tree of nodes for each document in a text.

use std::collections::HashMap;

use granit_parser::{ErrorKind, Event, Options, Parser, ScalarStyle, ScanError, StrInput};

use crate::{
    YamlError,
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
    /// YAML 1.2: `0600` and `yes` are strings.
    Core,
    /// `gopkg.in/yaml.v3`, which kube-burner uses for its configuration: `0600` is 384, and `yes` is a string unless
    /// the target type is a boolean.
    Go,
    /// `sigs.k8s.io/yaml`, which kubectl, ClusterLoader2 and perfscale-load-generator use: `0600` is 384 and `yes` is
    /// true.
    Kubernetes,
}

/// The maximum nesting depth of sequences and mappings.
const MAX_DEPTH: usize = 128;
/// The maximum number of nodes that the aliases in a text may expand to.
const MAX_COPIED_NODES: usize = 1 << 20;

/// An iterator over the documents in a text.
pub(crate) struct Loader<'t> {
    text: &'t str,
    rules: Rules,
    events: Parser<'t, StrInput<'t>>,
    anchors: HashMap<usize, Node>,
    copied_nodes: usize,
    /// The path of the current node, for error messages.
    path: Vec<String>,
    /// The first duplicate key in any mapping.
    pub(crate) duplicate_key: Option<YamlError>,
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
        options.flow_nesting_limit = MAX_DEPTH;
        options.block_nesting_limit = MAX_DEPTH;
        options.set_emit_comments(false);
        options.bom_inside_document_as_content = true;
        // Manifest readers work line by line, and so add a missing line feed at the end of the text.
        options.block_scalar_eof_without_line_feed = rules == Rules::Go;
        let text = text.trim_start_matches('\u{feff}');
        Self {
            text,
            rules,
            events: Parser::new_from_str_with_options(text, options),
            anchors: HashMap::new(),
            copied_nodes: 0,
            path: Vec::new(),
            duplicate_key: None,
            is_finished: false,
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
            ErrorKind::RecursionLimitExceeded => {
                format!("lists and mappings are nested more than {MAX_DEPTH} levels deep")
            }
            _ => match find_invalid_whitespace(self.text, line) {
                Some(whitespace_error) => return whitespace_error,
                None => error.info(),
            },
        };
        YamlError {
            position: Some((line, error.marker().col() + 1)),
            message,
        }
    }

    fn parse_node(&mut self, event: Event<'t>, position: Position) -> Result<Node, YamlError> {
        let (anchor, content) = match event {
            Event::Scalar(text, style, anchor, tag) => {
                let scalar = Scalar::new(&text, style, tag.as_deref(), self.rules);
                let scalar = scalar.map_err(|message| YamlError {
                    position: Some(position),
                    message,
                })?;
                (anchor, Content::Scalar(scalar))
            }
            Event::SequenceStart(_, anchor, _) => (anchor, Content::List(self.parse_sequence()?)),
            Event::MappingStart(_, anchor, _) => (anchor, Content::Map(self.parse_mapping()?)),
            Event::Alias(anchor) => return self.expand_alias(anchor, position),
            _ => (0, Content::default()),
        };
        let node = Node { position, content };
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn expand_alias(&mut self, anchor: usize, position: Position) -> Result<Node, YamlError> {
        let error = |message: &str| YamlError {
            position: Some(position),
            message: message.to_owned(),
        };
        let node = self.anchors.get(&anchor);
        let node = node.ok_or_else(|| {
            error("recursive alias: the alias is inside the node that it refers to")
        })?;
        self.copied_nodes += node.count();
        if self.copied_nodes > MAX_COPIED_NODES {
            return Err(error(
                "the document is too large after expanding its YAML aliases (`*name`)",
            ));
        }
        Ok(node.clone())
    }

    fn parse_sequence(&mut self) -> Result<Vec<Node>, YamlError> {
        let mut items = Vec::new();
        loop {
            let (event, position) = self.next_event()?;
            if matches!(event, Event::SequenceEnd | Event::StreamEnd) {
                return Ok(items);
            }
            self.path.push(format!("[{}]", items.len()));
            items.push(self.parse_node(event, position)?);
            self.path.pop();
        }
    }

    /// Parses the entries of a mapping. For a duplicate key, the last value wins.
    fn parse_mapping(&mut self) -> Result<Vec<Entry>, YamlError> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut index_by_key: HashMap<String, usize> = HashMap::new();
        let (mut merged, mut has_merged) = (Vec::new(), false);
        loop {
            let (event, position) = self.next_event()?;
            if matches!(event, Event::MappingEnd | Event::StreamEnd) {
                break;
            }
            let is_merge = is_merge(&event);
            let is_plain = matches!(event, Event::Scalar(_, ScalarStyle::Plain, ..));
            let node = self.parse_node(event, position)?;
            let key = node.to_key(self.rules)?;
            if is_plain && key.starts_with(is_non_ascii_space) {
                return Err(node.error(&describe_invalid_whitespace(&key)));
            }
            self.path.push(format!(".{key}"));
            let (event, value_position) = self.next_event()?;
            let value = self.parse_node(event, value_position)?;
            self.path.pop();
            let is_duplicate = match is_merge {
                true => std::mem::replace(&mut has_merged, true),
                false => index_by_key.contains_key(&key),
            };
            if is_duplicate && self.duplicate_key.is_none() {
                self.duplicate_key = Some(self.duplicate_key_error(&key, position));
            }
            if is_merge {
                let merged_entries = value.into_merge_entries()?;
                if self.rules == Rules::Kubernetes {
                    for entry in merged_entries {
                        upsert(&mut entries, &mut index_by_key, entry);
                    }
                } else {
                    merged.extend(merged_entries);
                }
            } else {
                upsert(&mut entries, &mut index_by_key, Entry { key, value });
            }
        }
        for entry in merged.into_iter().rev() {
            if !index_by_key.contains_key(&entry.key) {
                upsert(&mut entries, &mut index_by_key, entry);
            }
        }
        Ok(entries)
    }

    fn duplicate_key_error(&self, key: &str, position: Position) -> YamlError {
        let path = self.path.concat();
        let path = path.trim_start_matches('.');
        let colon = if path.is_empty() { "" } else { ": " };
        YamlError {
            position: Some(position),
            message: format!("{path}{colon}duplicate key {key:?}"),
        }
    }
}

fn is_merge(event: &Event<'_>) -> bool {
    let Event::Scalar(text, ScalarStyle::Plain, _, tag) = event else {
        return false;
    };
    text == "<<" && tag.is_none()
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
