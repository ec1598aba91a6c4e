//! The metadata of the built-in plugins, from `plugin inspect`.

use std::{collections::BTreeMap, sync::LazyLock};

use kperf_input::common_keys::COMMON_KEYS;
use kperf_tests::kperf;
use serde_json::Value;

pub(super) struct Plugin {
    pub(super) name: &'static str,
    pub(super) aliases: &'static [&'static str],
    pub(super) summary: &'static str,
    /// `generator`, `benchmark`, `exporter` or `tool`.
    pub(super) kind: String,
    /// The JSON Schema of the configuration.
    pub(super) schema: Value,
}

impl Plugin {
    /// The schema of a benchmark's file without the common keys.
    pub(super) fn file_schema(&self) -> Value {
        let mut schema = self.schema.clone();
        let keywords = schema.as_object_mut().unwrap();
        keywords.retain(|keyword, _| !keyword.starts_with("x-") && keyword != "$defs");
        let properties = schema["properties"].as_object_mut().unwrap();
        properties.retain(|name, _| COMMON_KEYS.iter().all(|key| key.name != name));
        schema
    }
}

/// All built-in plugins, by name.
pub(super) static PLUGINS: LazyLock<BTreeMap<&str, Plugin>> = LazyLock::new(|| {
    let kperf = kperf!();
    let inspect = |builtin: &kperf_plugins::BuiltinPlugin| {
        let output = kperf.run(&["plugin", "inspect", builtin.name, "--output", "json"]);
        let inspected: Value = serde_json::from_str(&output.assert_exit_code(0).stdout).unwrap();
        let world = inspected["world"].as_str().unwrap();
        let plugin = Plugin {
            name: builtin.name,
            aliases: builtin.aliases,
            summary: builtin.summary,
            kind: world.rsplit('-').next().unwrap().to_owned(),
            schema: inspected["config_schema"].clone(),
        };
        (builtin.name, plugin)
    };
    kperf_plugins::all().iter().map(inspect).collect()
});

pub(super) fn of_kind(kind: &str) -> impl Iterator<Item = &'static Plugin> {
    PLUGINS.values().filter(move |plugin| plugin.kind == kind)
}
