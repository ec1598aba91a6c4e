//! Builds a tree of nodes for each document in a text.

use std::collections::HashMap;

use granit_parser::{ErrorKind, Event, Options, Parser, ScalarStyle, ScanError, StrInput};

use crate::{
    Malformed,
    blank::{is_odd_blank, odd_blank, of_odd_blank},
    node::{Content, Entry, Node, Place},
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
    pub(crate) twice: Option<Malformed>,
    is_over: bool,
}

impl Iterator for Loader<'_> {
    type Item = Result<Node, Malformed>;

    fn next(&mut self) -> Option<Self::Item> {
        while !self.is_over {
            let node = match self.event() {
                Ok((Event::StreamStart | Event::DocumentStart(..) | Event::DocumentEnd, _)) => {
                    continue;
                }
                Ok((Event::StreamEnd, _)) => break,
                Ok((event, at)) => self.node(event, at),
                Err(malformed) => Err(malformed),
            };
            self.is_over = node.is_err();
            return Some(node);
        }
        self.is_over = true;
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
            twice: None,
            is_over: false,
        }
    }

    fn event(&mut self) -> Result<(Event<'t>, Place), Malformed> {
        match self.events.next_event() {
            None => Ok((Event::StreamEnd, (1, 1))),
            Some(Ok((event, span))) => Ok((event, (span.start.line(), span.start.col() + 1))),
            Some(Err(error)) => Err(self.malformed(&error)),
        }
    }

    fn malformed(&self, error: &ScanError) -> Malformed {
        let line = error.marker().line();
        let why = match error.kind() {
            ErrorKind::RecursionLimitExceeded => {
                format!("lists and mappings are nested more than {MAX_DEPTH} deep")
            }
            _ => match odd_blank(self.text, line) {
                Some(odd) => return odd,
                None => error.info(),
            },
        };
        Malformed {
            at: Some((line, error.marker().col() + 1)),
            why,
        }
    }

    fn node(&mut self, event: Event<'t>, at: Place) -> Result<Node, Malformed> {
        let (anchor, content) = match event {
            Event::Scalar(text, style, anchor, tag) => {
                let scalar = Scalar::new(&text, style, tag.as_deref(), self.rules);
                let scalar = scalar.map_err(|why| Malformed { at: Some(at), why })?;
                (anchor, Content::Scalar(scalar))
            }
            Event::SequenceStart(_, anchor, _) => (anchor, Content::List(self.items()?)),
            Event::MappingStart(_, anchor, _) => (anchor, Content::Map(self.entries()?)),
            Event::Alias(anchor) => return self.copy(anchor, at),
            _ => (0, Content::default()),
        };
        let node = Node { at, content };
        if anchor != 0 {
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn copy(&mut self, anchor: usize, at: Place) -> Result<Node, Malformed> {
        let refuse = |why: &str| Malformed {
            at: Some(at),
            why: why.to_owned(),
        };
        let node = self.anchors.get(&anchor);
        let node = node.ok_or_else(|| {
            refuse("recursive alias: the alias is inside the node that it refers to")
        })?;
        self.copied_nodes += node.count();
        if self.copied_nodes > MAX_COPIED_NODES {
            return Err(refuse(
                "the document is too large after expanding its aliases",
            ));
        }
        Ok(node.clone())
    }

    fn items(&mut self) -> Result<Vec<Node>, Malformed> {
        let mut items = Vec::new();
        loop {
            let (event, at) = self.event()?;
            if matches!(event, Event::SequenceEnd | Event::StreamEnd) {
                return Ok(items);
            }
            self.path.push(format!("[{}]", items.len()));
            items.push(self.node(event, at)?);
            self.path.pop();
        }
    }

    /// Parses the entries of a mapping. For a duplicate key, the last value wins.
    fn entries(&mut self) -> Result<Vec<Entry>, Malformed> {
        let mut entries: Vec<Entry> = Vec::new();
        let mut known: HashMap<String, usize> = HashMap::new();
        let (mut merged, mut has_merged) = (Vec::new(), false);
        loop {
            let (event, at) = self.event()?;
            if matches!(event, Event::MappingEnd | Event::StreamEnd) {
                break;
            }
            let is_merge = is_merge(&event);
            let is_plain = matches!(event, Event::Scalar(_, ScalarStyle::Plain, ..));
            let node = self.node(event, at)?;
            let key = node.key(self.rules)?;
            if is_plain && key.starts_with(is_odd_blank) {
                return Err(node.refuse(&of_odd_blank(&key)));
            }
            self.path.push(format!(".{key}"));
            let (event, value_at) = self.event()?;
            let value = self.node(event, value_at)?;
            self.path.pop();
            let is_again = match is_merge {
                true => std::mem::replace(&mut has_merged, true),
                false => known.contains_key(&key),
            };
            if is_again && self.twice.is_none() {
                self.twice = Some(self.given_twice(&key, at));
            }
            if is_merge {
                let others = value.merged()?;
                if self.rules == Rules::Kubernetes {
                    for entry in others {
                        put(&mut entries, &mut known, entry);
                    }
                } else {
                    merged.extend(others);
                }
            } else {
                put(&mut entries, &mut known, Entry { key, value });
            }
        }
        for entry in merged.into_iter().rev() {
            if !known.contains_key(&entry.key) {
                put(&mut entries, &mut known, entry);
            }
        }
        Ok(entries)
    }

    fn given_twice(&self, key: &str, at: Place) -> Malformed {
        let path = self.path.concat();
        let path = path.trim_start_matches('.');
        let colon = if path.is_empty() { "" } else { ": " };
        Malformed {
            at: Some(at),
            why: format!("{path}{colon}duplicate key {key:?}"),
        }
    }
}

fn is_merge(event: &Event<'_>) -> bool {
    let Event::Scalar(text, ScalarStyle::Plain, _, tag) = event else {
        return false;
    };
    text == "<<" && tag.is_none()
}

fn put(entries: &mut Vec<Entry>, known: &mut HashMap<String, usize>, entry: Entry) {
    if let Some(before) = known.get(&entry.key).and_then(|at| entries.get_mut(*at)) {
        *before = entry;
        return;
    }
    known.insert(entry.key.clone(), entries.len());
    entries.push(entry);
}
