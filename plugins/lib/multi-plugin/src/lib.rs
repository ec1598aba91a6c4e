//! Packs several plugins into one component, so that the code they share is built and stored only once.
//!
//! Users see one component per plugin: `plugins/bundle` returns the same bytes for each, patched with that plugin's
//! name and summary. The unpatched component, as cargo builds it, acts as its first plugin.

pub mod benchmark;
mod plugin_name_placeholder;
pub mod tool;

use std::hint::black_box;

use kperf_sdk::{
    bindings::kperf::core::vocabulary::PluginInfo, identity::Identity, serde_json::Value,
};

use plugin_name_placeholder::{MARK, TEXT_BYTES};

static NAME_SLOT: [u8; MARK.len() + TEXT_BYTES] = {
    let mut bytes = [b' '; MARK.len() + TEXT_BYTES];
    let mut index = 0;
    while index < MARK.len() {
        bytes[index] = MARK[index];
        index += 1;
    }
    bytes
};

/// Returns the name and summary that were patched into this component.
fn patched_identity() -> Option<(&'static str, &'static str)> {
    // `black_box` prevents the compiler from treating the slot as a constant.
    let text = black_box(&NAME_SLOT).get(MARK.len()..)?;
    std::str::from_utf8(text).ok()?.trim_end().split_once('\n')
}

/// Returns the plugin whose name was patched into this component, or else the first plugin.
fn select_plugin<P>(plugins: &'static [P], plugin_name: impl Fn(&P) -> &str) -> &'static P {
    let is_selected =
        |plugin: &&P| patched_identity().is_some_and(|(name, _)| name == plugin_name(plugin));
    plugins.iter().find(is_selected).unwrap_or(&plugins[0])
}

fn info<I: Identity>(name: &str, schema: &Value) -> PluginInfo {
    PluginInfo {
        name: name.to_owned(),
        version: I::VERSION.to_owned(),
        summary: patched_identity()
            .map_or(I::SUMMARY, |(_, summary)| summary)
            .to_owned(),
        config_schema: schema.to_string(),
    }
}
