//! Looks up values in CBOR as API servers encode it: keys and strings are byte strings, and map entries come in any
//! order.

use cbor4ii::core::{
    dec::{Decode, IgnoredAny, Read as _, Reference, if_major},
    major,
    types::{Bytes, Map, Tag},
    utils::SliceReader,
};

/// Length of the first value; `None` if the value is incomplete.
pub(super) fn value_len(bytes: &[u8]) -> Option<usize> {
    let mut reader = SliceReader::new(bytes);
    IgnoredAny::decode(&mut reader).ok()?;
    Some(bytes.len() - remaining(reader).len())
}

/// The encoded value at the path `keys`.
pub(super) fn find<'a>(value: &'a [u8], keys: &[&str]) -> Option<&'a [u8]> {
    keys.iter()
        .try_fold(value, |value, key| member(value, key.as_bytes()))
}

pub(super) fn text(value: &[u8]) -> Option<&[u8]> {
    read::<Bytes<&[u8]>>(value).map(|bytes| bytes.0)
}

pub(super) fn number(value: &[u8]) -> Option<u16> {
    read(value)
}

fn read<'a, T: Decode<'a>>(value: &'a [u8]) -> Option<T> {
    T::decode(&mut SliceReader::new(value)).ok()
}

fn member<'a>(value: &'a [u8], key: &[u8]) -> Option<&'a [u8]> {
    let mut reader = SliceReader::new(value);
    // Objects start with the "self-described CBOR" tag.
    while is_tag(&mut reader) {
        Tag::tag(&mut reader).ok()?;
    }
    // Kubernetes writes only definite-length maps.
    for _ in 0..Map::len(&mut reader).ok()?? {
        let Bytes(name) = <Bytes<&[u8]>>::decode(&mut reader).ok()?;
        if name == key {
            return Some(remaining(reader));
        }
        IgnoredAny::decode(&mut reader).ok()?;
    }
    None
}

fn is_tag(reader: &mut SliceReader<'_>) -> bool {
    let next = reader.fill(1).ok();
    next.is_some_and(|next| next.as_ref().first().copied().map(if_major) == Some(major::TAG))
}

fn remaining(mut reader: SliceReader<'_>) -> &[u8] {
    match reader.fill(usize::MAX) {
        Ok(Reference::Long(rest)) => rest,
        Ok(Reference::Short(_)) | Err(_) => &[],
    }
}

#[cfg(test)]
mod tests;
