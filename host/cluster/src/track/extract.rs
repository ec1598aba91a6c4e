//! Extracts the few values that a plan needs from JSON text. All other values are skipped without being deserialised.
//!
//! Each slot borrows the text of its value from the input, so nothing is copied.

use std::fmt;

use serde::{
    Deserialize, Deserializer,
    de::{DeserializeSeed, IgnoredAny, MapAccess, SeqAccess, Visitor},
};
use serde_json::value::RawValue;

use super::plan::{Node, PickBy, Plan};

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
    pub(crate) next: String,
}

pub(crate) fn event<'de>(plan: &Plan, line: &'de str) -> Result<Event<'de>, serde_json::Error> {
    let mut slots = vec![None; plan.slots];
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
pub(crate) fn page<'de>(
    plan: &Plan,
    text: &'de str,
    each: &mut dyn FnMut(&[Option<&'de str>]),
) -> Result<PageMeta, serde_json::Error> {
    let mut json = serde_json::Deserializer::from_str(text);
    let meta = json.deserialize_map(PageVisitor { plan, each })?;
    json.end()?;
    Ok(meta)
}

/// Returns the `resourceVersion` of a list.
pub(crate) fn revision(list: &[u8]) -> Option<u64> {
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
        while let Some(key) = map.next_key_seed(one_of(&["type", "object"]))? {
            match key {
                Some(0) => kind = super::check::plain(map.next_value::<&RawValue>()?.get()),
                Some(_) => map.next_value_seed(At {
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
    each: &'f mut dyn FnMut(&[Option<&'de str>]),
}

impl<'de> Visitor<'de> for PageVisitor<'_, '_, 'de> {
    type Value = PageMeta;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of objects")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<PageMeta, A::Error> {
        let mut meta = PageMeta::default();
        while let Some(key) = map.next_key_seed(one_of(&["metadata", "items"]))? {
            match key {
                Some(0) => meta = map.next_value()?,
                Some(_) => map.next_value_seed(Items {
                    plan: self.plan,
                    each: &mut *self.each,
                })?,
                None => {
                    map.next_value::<IgnoredAny>()?;
                }
            }
        }
        Ok(meta)
    }
}

struct Items<'p, 'f, 'de> {
    plan: &'p Plan,
    each: &'f mut dyn FnMut(&[Option<&'de str>]),
}

impl<'de> DeserializeSeed<'de> for Items<'_, '_, 'de> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        json.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Items<'_, '_, 'de> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array of objects")
    }

    // Servers may send null for an empty list.
    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let mut slots = vec![None; self.plan.slots];
        while items
            .next_element_seed(At {
                node: &self.plan.root,
                slots: &mut slots,
            })?
            .is_some()
        {
            (self.each)(&slots);
            slots.fill(None);
        }
        Ok(())
    }
}

/// Deserialises a key to its index among the expected keys.
struct Key<F>(F);

fn one_of(known: &[&str]) -> Key<impl Fn(&str) -> Option<usize>> {
    Key(|key: &str| known.iter().position(|known| *known == key))
}

fn field_of(node: &Node) -> Key<impl Fn(&str) -> Option<usize>> {
    Key(|key: &str| node.fields.iter().position(|(known, _)| **known == *key))
}

impl<'de, F: Fn(&str) -> Option<usize>> DeserializeSeed<'de> for Key<F> {
    type Value = Option<usize>;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<Option<usize>, D::Error> {
        json.deserialize_str(self)
    }
}

impl<F: Fn(&str) -> Option<usize>> Visitor<'_> for Key<F> {
    type Value = Option<usize>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E>(self, key: &str) -> Result<Option<usize>, E> {
        Ok((self.0)(key))
    }
}

/// Deserialises the value at a node of the plan.
struct At<'p, 'o, 'de> {
    node: &'p Node,
    slots: &'o mut Slots<'de>,
}

impl<'de> DeserializeSeed<'de> for At<'_, '_, 'de> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<(), D::Error> {
        if self.node.slot.is_none() {
            return json.deserialize_any(self);
        }
        let text = <&RawValue>::deserialize(json)?.get();
        at(self.node, text, self.slots).map_err(serde::de::Error::custom)
    }
}

impl<'de> Visitor<'de> for At<'_, '_, 'de> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some(field) = map.next_key_seed(field_of(self.node))? {
            match field.and_then(|field| self.node.fields.get(field)) {
                Some((_, node)) => map.next_value_seed(At {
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
        if node.picks.is_empty() && node.elements.is_empty() {
            while seq.next_element::<IgnoredAny>()?.is_some() {}
            return Ok(());
        }
        let mut found: Vec<Vec<bool>> = node
            .picks
            .iter()
            .map(|by| vec![false; by.wanted.len()])
            .collect();
        let mut index = 0;
        while let Some(element) = seq.next_element::<&RawValue>()? {
            let text = element.get();
            let numbered = node.elements.iter().find(|(element, _)| *element == index);
            if let Some((_, node)) = numbered.and_then(|(_, field)| node.fields.get(*field)) {
                at(node, text, slots).map_err(serde::de::Error::custom)?;
            }
            for (by, found) in node.picks.iter().zip(&mut found) {
                let picked = pick(by, text).map_err(serde::de::Error::custom)?;
                if let Some((_, node)) = picked.and_then(|i| by.wanted.get(i))
                    && let Some(found) = picked.and_then(|i| found.get_mut(i))
                    && !std::mem::replace(found, true)
                {
                    at(node, text, slots).map_err(serde::de::Error::custom)?;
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
fn at<'de>(node: &Node, text: &'de str, slots: &mut Slots<'de>) -> Result<(), serde_json::Error> {
    if let Some(place) = node.slot.and_then(|slot| slots.get_mut(slot)) {
        *place = Some(text);
    }
    if node.is_leaf() {
        Ok(())
    } else {
        serde_json::Deserializer::from_str(text).deserialize_any(At { node, slots })
    }
}

/// Returns the index of the selector value that this array element matches. Keys may come in any order, so the element
/// is scanned for its key first.
fn pick(by: &PickBy, text: &str) -> Result<Option<usize>, serde_json::Error> {
    if !text.starts_with('{') {
        return Ok(None);
    }
    let Some(value) = serde_json::Deserializer::from_str(text).deserialize_map(KeyOf(&by.key))?
    else {
        return Ok(None);
    };
    let unescaped;
    let value = match super::check::plain(value) {
        Some(plain) => plain,
        None if value.starts_with('"') => {
            unescaped = serde_json::from_str::<String>(value)?;
            &unescaped
        }
        // Numbers and booleans are compared by their JSON text.
        None => value,
    };
    Ok(by.wanted.iter().position(|(wanted, _)| **wanted == *value))
}

/// Extracts the JSON text of one field of an object.
struct KeyOf<'k>(&'k str);

impl<'de> Visitor<'de> for KeyOf<'_> {
    type Value = Option<&'de str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut value = None;
        while let Some(key) = map.next_key_seed(one_of(&[self.0]))? {
            if key.is_some() {
                value = Some(map.next_value::<&RawValue>()?.get());
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(value)
    }
}
