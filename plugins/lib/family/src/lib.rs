//! Packs several plugins into one component, so that the code they share is built and stored only once.
//!
//! Users see one component per plugin: `plugins/bundle` returns the same bytes for each, patched with that plugin's
//! name and summary. The unpatched component, as cargo builds it, acts as its first plugin.

pub mod benchmark;
mod name;
pub mod tool;

use std::hint::black_box;

use kperf_sdk::{
    bindings::kperf::core::vocabulary::PluginInfo, identity::Identity, serde_json::Value,
};

use name::{MARK, TEXT_BYTES};

static TEXT: [u8; MARK.len() + TEXT_BYTES] = {
    let mut bytes = [b' '; MARK.len() + TEXT_BYTES];
    let mut index = 0;
    while index < MARK.len() {
        bytes[index] = MARK[index];
        index += 1;
    }
    bytes
};

/// Returns the name and summary that were patched into this component.
fn written() -> Option<(&'static str, &'static str)> {
    // `black_box` prevents the compiler from treating the slot as a constant.
    let text = black_box(&TEXT).get(MARK.len()..)?;
    std::str::from_utf8(text).ok()?.trim_end().split_once('\n')
}

/// Returns the plugin whose name was patched into this component, or else the first plugin.
fn chosen<P>(plugins: &'static [P], name_of: impl Fn(&P) -> &str) -> &'static P {
    let is_meant = |plugin: &&P| written().is_some_and(|(name, _)| name == name_of(plugin));
    plugins.iter().find(is_meant).unwrap_or(&plugins[0])
}

fn info<I: Identity>(name: &str, schema: &Value) -> PluginInfo {
    PluginInfo {
        name: name.to_owned(),
        version: I::VERSION.to_owned(),
        summary: written()
            .map_or(I::SUMMARY, |(_, summary)| summary)
            .to_owned(),
        config_schema: schema.to_string(),
    }
}
