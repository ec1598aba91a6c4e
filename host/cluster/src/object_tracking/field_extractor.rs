//! Extracts the few values that a plan needs from JSON text. All other values are skipped without being deserialised.
//!
//! Each slot borrows the text of its value from the input, so nothing is copied.

use std::fmt;

use serde::{
    Deserialize, Deserializer,
    de::{DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor},
};
use serde_json::value::RawValue;

use super::compiled_spec::{KeySelector, Node, Plan};

/// The JSON text in each slot; `None` if the field is absent.
pub(crate) type Slots<'de> = Vec<Option<&'de str>>;

#[derive(Debug)]
pub(crate) struct Event<'de> {
    /// `ADDED`, `MODIFIED`, …
    pub(crate) kind: &'de str,
    pub(crate) slots: Slots<'de>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct PageMeta {
    pub(crate) resource_version: String,
    #[serde(rename = "continue")]
    pub(crate) continue_token: String,
}

pub(crate) fn parse_event<'de>(
    plan: &Plan,
    line: &'de str,
) -> Result<Event<'de>, serde_json::Error> {
    let mut slots = vec![None; plan.slot_count];
    let mut json = serde_json::Deserializer::from_str(line);
    let kind = json.deserialize_map(EventVisitor {
        plan,
        slots: &mut slots,
    })?;
    json.end()?;
    Ok(Event {
        kind: kind.unwrap_or_default(),
        slots,
    })
}

/// Parses a list page, and calls `on_item` with the slots of each item.
pub(crate) fn parse_page<'de>(
    plan: &Plan,
    text: &'de str,
    on_item: &mut dyn FnMut(&[Option<&'de str>]),
) -> Result<PageMeta, serde_json::Error> {
    let mut json = serde_json::Deserializer::from_str(text);
    let meta = json.deserialize_map(PageVisitor { plan, on_item })?;
    json.end()?;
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

struct EventVisitor<'p, 'o, 'de> {
    plan: &'p Plan,
    slots: &'o mut Slots<'de>,
}

impl<'de> Visitor<'de> for EventVisitor<'_, '_, 'de> {
    type Value = Option<&'de str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a watch event")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut kind = None;
        while let Some(key) = map.next_key_seed(key_in(&["type", "object"]))? {
            match key {
                Some(0) => {
                    kind =
                        super::milestone_check::as_plain_str(map.next_value::<&RawValue>()?.get())
                }
                Some(_) => map.next_value_seed(NodeVisitor {
                    node: &self.plan.root,
                    slots: &mut *self.slots,
                })?,
                None => {
                    map.next_value::<IgnoredAny>()?;
                }
            }
        }
        Ok(kind)
    }
}

struct PageVisitor<'p, 'f, 'de> {
    plan: &'p Plan,
    on_item: &'f mut dyn FnMut(&[Option<&'de str>]),
}

impl<'de> Visitor<'de> for PageVisitor<'_, '_, 'de> {
    type Value = PageMeta;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of objects")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<PageMeta, A::Error> {
        let mut meta = PageMeta::default();
        while let Some(key) = map.next_key_seed(key_in(&["metadata", "items"]))? {
            match key {
                Some(0) => meta = map.next_value()?,
                Some(_) => map.next_value_seed(ItemsVisitor {
                    plan: self.plan,
                    on_item: &mut *self.on_item,
                })?,
                None => {
                    map.next_value::<IgnoredAny>()?;
                }
            }
        }
        Ok(meta)
    }
}

struct ItemsVisitor<'p, 'f, 'de> {
    plan: &'p Plan,
    on_item: &'f mut dyn FnMut(&[Option<&'de str>]),
}

impl<'de> DeserializeSeed<'de> for ItemsVisitor<'_, '_, 'de> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        json.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for ItemsVisitor<'_, '_, 'de> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array of objects")
    }

    // Servers may send null for an empty list.
    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let mut slots = vec![None; self.plan.slot_count];
        while items
            .next_element_seed(NodeVisitor {
                node: &self.plan.root,
                slots: &mut slots,
            })?
            .is_some()
        {
            (self.on_item)(&slots);
            slots.fill(None);
        }
        Ok(())
    }
}

/// Deserialises a key to its index among the expected keys.
struct KeyIndex<F>(F);

fn key_in(known: &[&str]) -> KeyIndex<impl Fn(&str) -> Option<usize>> {
    KeyIndex(|key: &str| known.iter().position(|known| *known == key))
}

fn field_key(node: &Node) -> KeyIndex<impl Fn(&str) -> Option<usize>> {
    KeyIndex(|key: &str| node.fields.iter().position(|(name, _)| **name == *key))
}

impl<'de, F: Fn(&str) -> Option<usize>> DeserializeSeed<'de> for KeyIndex<F> {
    type Value = Option<usize>;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Option<usize>, D::Error> {
        json.deserialize_str(self)
    }
}

impl<F: Fn(&str) -> Option<usize>> Visitor<'_> for KeyIndex<F> {
    type Value = Option<usize>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E>(self, key: &str) -> Result<Option<usize>, E> {
        Ok((self.0)(key))
    }
}

/// Deserialises the value at a node of the plan.
struct NodeVisitor<'p, 'o, 'de> {
    node: &'p Node,
    slots: &'o mut Slots<'de>,
}

impl<'de> DeserializeSeed<'de> for NodeVisitor<'_, '_, 'de> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        if self.node.slot.is_none() {
            return json.deserialize_any(self);
        }
        let text = <&RawValue>::deserialize(json)?.get();
        extract_node(self.node, text, self.slots).map_err(serde::de::Error::custom)
    }
}

impl<'de> Visitor<'de> for NodeVisitor<'_, '_, 'de> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(field) = map.next_key_seed(field_key(self.node))? {
            match field.and_then(|field| self.node.fields.get(field)) {
                Some((_, node)) => map.next_value_seed(NodeVisitor {
                    node,
                    slots: &mut *self.slots,
                })?,
                None => {
                    map.next_value::<IgnoredAny>()?;
                }
            }
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<(), A::Error> {
        let Self { node, slots } = self;
        if node.selectors.is_empty() && node.elements.is_empty() {
            while seq.next_element::<IgnoredAny>()?.is_some() {}
            return Ok(());
        }
        let mut matched: Vec<Vec<bool>> = node
            .selectors
            .iter()
            .map(|selector| vec![false; selector.values.len()])
            .collect();
        let mut index = 0;
        while let Some(element) = seq.next_element::<&RawValue>()? {
            let text = element.get();
            let indexed = node.elements.iter().find(|(element, _)| *element == index);
            if let Some((_, node)) = indexed.and_then(|(_, field)| node.fields.get(*field)) {
                extract_node(node, text, slots).map_err(serde::de::Error::custom)?;
            }
            for (selector, matched) in node.selectors.iter().zip(&mut matched) {
                let selected = match_element(selector, text).map_err(serde::de::Error::custom)?;
                if let Some((_, node)) = selected.and_then(|i| selector.values.get(i))
                    && let Some(matched) = selected.and_then(|i| matched.get_mut(i))
                    && !std::mem::replace(matched, true)
                {
                    extract_node(node, text, slots).map_err(serde::de::Error::custom)?;
                }
            }
            index += 1;
        }
        Ok(())
    }

    // Scalar values have no children.
    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }
    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }
    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        Ok(())
    }
    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }
    fn visit_str<E>(self, _: &str) -> Result<(), E> {
        Ok(())
    }
    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }
}

/// Stores a value's JSON text in the node's slot, if it has one, and then extracts the children.
fn extract_node<'de>(
    node: &Node,
    text: &'de str,
    slots: &mut Slots<'de>,
) -> Result<(), serde_json::Error> {
    if let Some(target) = node.slot.and_then(|slot| slots.get_mut(slot)) {
        *target = Some(text);
    }
    if node.is_leaf() {
        Ok(())
    } else {
        serde_json::Deserializer::from_str(text).deserialize_any(NodeVisitor { node, slots })
    }
}

/// Returns the index of the selector value that this array element matches. Keys may come in any order, so the element
/// is scanned for its key first.
fn match_element(selector: &KeySelector, text: &str) -> Result<Option<usize>, serde_json::Error> {
    if !text.starts_with('{') {
        return Ok(None);
    }
    let Some(value) =
        serde_json::Deserializer::from_str(text).deserialize_map(FieldVisitor(&selector.key))?
    else {
        return Ok(None);
    };
    let unescaped;
    let value = match super::milestone_check::as_plain_str(value) {
        Some(plain) => plain,
        None if value.starts_with('"') => {
            unescaped = serde_json::from_str::<String>(value)?;
            &unescaped
        }
        // Numbers and booleans are compared by their JSON text.
        None => value,
    };
    Ok(selector
        .values
        .iter()
        .position(|(expected, _)| **expected == *value))
}

/// Extracts the JSON text of one field of an object.
struct FieldVisitor<'k>(&'k str);

impl<'de> Visitor<'de> for FieldVisitor<'_> {
    type Value = Option<&'de str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut value = None;
        while let Some(key) = map.next_key_seed(key_in(&[self.0]))? {
            if key.is_some() {
                value = Some(map.next_value::<&RawValue>()?.get());
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(value)
    }
}
