//! Selects top-level sections of a component.

use std::iter;

use wasm_encoder::{RawSection, Section as _};

const PREAMBLE_BYTES: usize = 8;
const CORE_MODULE_SECTION: u8 = 1;
const IMPORT_SECTION: u8 = 10;
const EXPORT_SECTION: u8 = 11;

/// The Rust toolchain puts the plugin's module before its own adapter modules.
pub(crate) fn first_core_module(component: &[u8]) -> Option<&[u8]> {
    sections(component)
        .find(|section| section.id == CORE_MODULE_SECTION)
        .map(|section| section.data)
}

/// Returns a component with only the import and export sections.
pub(crate) fn outline(component: &[u8]) -> Vec<u8> {
    let mut outline = component.get(..PREAMBLE_BYTES).unwrap_or_default().to_vec();
    for section in sections(component) {
        if matches!(section.id, IMPORT_SECTION | EXPORT_SECTION) {
            section.append_to(&mut outline);
        }
    }
    outline
}

fn sections(component: &[u8]) -> impl Iterator<Item = RawSection<'_>> {
    let mut rest = component.get(PREAMBLE_BYTES..).unwrap_or_default();
    iter::from_fn(move || {
        let (id, section) = rest.split_first()?;
        // The size is in LEB128: seven bits per byte, least significant first.
        let (size, content) = section.split_at(section.iter().position(|byte| *byte < 0x80)? + 1);
        let size = size
            .iter()
            .rev()
            .fold(0, |size, byte| size << 7 | usize::from(byte & 0x7f));
        let (data, next) = content.split_at_checked(size)?;
        rest = next;
        Some(RawSection { id: *id, data })
    })
}
