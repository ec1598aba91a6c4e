//! Packs several plugins into one component, so that the code they share is built, stored and compiled only once.
//!
//! `plugins/bundle` appends a different manifest to the component for each plugin. The host passes the name from the
//! manifest as the program name, which selects the plugin. Without a manifest, the component acts as its first plugin.

pub mod benchmark;
pub mod generator;
pub mod tool;

use kperf_sdk::{
    bindings::kperf::core::vocabulary::PluginInfo, identity::Identity, serde_json::Value,
};

/// Returns the plugin that the program name selects, or else the first plugin.
fn select_plugin<P>(plugins: &'static [P], plugin_name: impl Fn(&P) -> &str) -> &'static P {
    let program_name = std::env::args().next();
    let is_selected = |plugin: &&P| program_name.as_deref() == Some(plugin_name(plugin));
    plugins.iter().find(is_selected).unwrap_or(&plugins[0])
}

fn info<I: Identity>(name: &str, summary: &str, schema: &Value) -> PluginInfo {
    PluginInfo {
        name: name.to_owned(),
        version: I::VERSION.to_owned(),
        summary: summary.to_owned(),
        config_schema: schema.to_string(),
    }
}
