//! Extracts the few values that a plan needs from JSON text. All other values are skipped without being deserialised.
//!
//! Each slot borrows the text of its value from the input, so nothing is copied.
//!
//! A plan is a tree of the JSON paths that a tracker reads. Each path has a *slot*, which is its index in [`Slots`].

use serde::Deserialize;

use super::{
    compiled_spec::{KeySelector, Node, Plan},
    json_scanner::{ScanError, Scanner, unquote},
    milestone_check::as_plain_str,
};

/// Limits the recursion.
const MAX_DEPTH: usize = 128;

/// The JSON text in each slot; `None` if the field is absent.
pub(crate) type Slots<'a> = Vec<Option<&'a str>>;

#[derive(Debug)]
pub(crate) struct Event<'a> {
    /// `ADDED`, `MODIFIED`, …
    pub(crate) kind: &'a str,
    pub(crate) slots: Slots<'a>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PageMeta {
    pub(crate) resource_version: String,
    #[serde(rename = "continue")]
    pub(crate) continue_token: String,
}

pub(crate) fn parse_event<'a>(plan: &Plan, line: &'a str) -> Result<Event<'a>, ScanError> {
    let (mut kind, mut slots) = ("", vec![None; plan.slot_count]);
    let mut scanner = Scanner::new(line);
    scanner.members(|scanner, key| {
        match key {
            "object" => extract(&plan.root, scanner, &mut slots, 0)?,
            "type" => kind = as_plain_str(scanner.value()?).unwrap_or_default(),
            _ => _ = scanner.value()?,
        }
        Ok(())
    })?;
    scanner.expect_end()?;
    Ok(Event { kind, slots })
}

/// Parses a list page, and calls `on_item` with the slots of each item.
pub(crate) fn parse_page<'a>(
    plan: &Plan,
    text: &'a str,
    on_item: &mut dyn FnMut(&[Option<&'a str>]),
) -> Result<PageMeta, ScanError> {
    let (mut meta, mut slots) = (PageMeta::default(), vec![None; plan.slot_count]);
    let mut scanner = Scanner::new(text);
    scanner.members(|scanner, key| match key {
        "metadata" => {
            let parsed = serde_json::from_str(scanner.value()?);
            meta = parsed.map_err(|_| scanner.error("the metadata of a list"))?;
            Ok(())
        }
        // Servers may send null for an empty list.
        "items" if scanner.peek() != Some(b'n') => scanner.elements(|scanner, _| {
            extract(&plan.root, scanner, &mut slots, 0)?;
            on_item(&slots);
            slots.fill(None);
            Ok(())
        }),
        _ => scanner.value().map(drop),
    })?;
    scanner.expect_end()?;
    Ok(meta)
}

/// Returns the `resourceVersion` of a list.
pub(crate) fn parse_resource_version(list: &[u8]) -> Option<u64> {
    #[derive(Deserialize)]
    struct List {
        metadata: PageMeta,
    }
    let list: List = serde_json::from_slice(list).ok()?;
    list.metadata.resource_version.parse().ok()
}

/// Reads the next value, and fills the slots of `node` and of its children.
fn extract<'a>(
    node: &Node,
    scanner: &mut Scanner<'a>,
    slots: &mut Slots<'a>,
    depth: usize,
) -> Result<(), ScanError> {
    let Some(slot) = node.slot.and_then(|slot| slots.get_mut(slot)) else {
        return extract_children(node, scanner, slots, depth);
    };
    let text = scanner.value()?;
    *slot = Some(text);
    match node.is_leaf() {
        true => Ok(()),
        false => extract_children(node, &mut Scanner::new(text), slots, depth),
    }
}

fn extract_children<'a>(
    node: &Node,
    scanner: &mut Scanner<'a>,
    slots: &mut Slots<'a>,
    depth: usize,
) -> Result<(), ScanError> {
    match scanner.peek() {
        _ if depth > MAX_DEPTH => Err(scanner.error("at most 128 nested values")),
        Some(b'{') => scanner.members(|scanner, key| {
            match node.fields.iter().find(|(name, _)| **name == *key) {
                Some((_, child)) => extract(child, scanner, slots, depth + 1),
                None => scanner.value().map(drop),
            }
        }),
        Some(b'[') if !node.selectors.is_empty() || !node.elements.is_empty() => {
            extract_elements(node, scanner, slots, depth + 1)
        }
        _ => scanner.value().map(drop),
    }
}

fn extract_elements<'a>(
    node: &Node,
    scanner: &mut Scanner<'a>,
    slots: &mut Slots<'a>,
    depth: usize,
) -> Result<(), ScanError> {
    // A selector applies to its first match.
    // For example, `[type=Ready]` ignores a second condition of that type.
    let mut matched: Vec<&Node> = Vec::new();
    scanner.elements(|scanner, index| {
        let text = scanner.value()?;
        let indexed = node.elements.iter().find(|(element, _)| *element == index);
        if let Some((_, child)) = indexed.and_then(|(_, field)| node.fields.get(*field)) {
            extract(child, &mut Scanner::new(text), slots, depth)?;
        }
        for selector in &node.selectors {
            if let Some(child) = select(selector, text)?
                && !matched.iter().any(|earlier| std::ptr::eq(*earlier, child))
            {
                matched.push(child);
                extract(child, &mut Scanner::new(text), slots, depth)?;
            }
        }
        Ok(())
    })
}

/// Returns the node of the selector value that an array element matches. Keys may come in any order, so the element is
/// scanned for its key first.
fn select<'p>(selector: &'p KeySelector, element: &str) -> Result<Option<&'p Node>, ScanError> {
    let mut scanner = Scanner::new(element);
    let mut selected = None;
    if scanner.peek() == Some(b'{') {
        scanner.members(|scanner, key| {
            let json = scanner.value()?;
            if *key == *selector.key {
                // Numbers and booleans are compared by their JSON text.
                let value = unquote(json).unwrap_or(json.into());
                selected = selector
                    .values
                    .iter()
                    .find(|(expected, _)| **expected == *value);
            }
            Ok(())
        })?;
    }
    Ok(selected.map(|(_, node)| node))
}
