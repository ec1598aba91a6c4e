//! Generates `docs/reference/plugins.md` from the plugins' schemas.

use kperf_tests::generated_file_checks::assert_sections_current;
use serde_json::json;

use super::{
    builtin_plugins::{self, PLUGINS, Plugin},
    markdown::{code, code_list, escape, heading_link, table},
    schema_to_markdown::{self, KeyTables, elements},
};

const KINDS: [&str; 4] = ["generator", "benchmark", "exporter", "tool"];

pub(super) fn assert_current(tables: &mut KeyTables) {
    assert!(
        PLUGINS
            .values()
            .all(|plugin| KINDS.contains(&&*plugin.kind))
    );
    let sections = KINDS.map(|kind| (kind, kind_section(kind, tables)));
    assert_sections_current("docs/reference/plugins.md", &sections);
}

fn kind_section(kind: &str, tables: &mut KeyTables) -> String {
    let index: Vec<_> = builtin_plugins::of_kind(kind)
        .map(|plugin| {
            [
                heading_link(&code(plugin.name), "", plugin.name),
                escape(plugin.summary),
            ]
        })
        .collect();
    let plugins: String = builtin_plugins::of_kind(kind)
        .map(|plugin| plugin_section(plugin, tables))
        .collect();
    table([kind, "description"], &index) + &plugins
}

fn plugin_section(plugin: &Plugin, tables: &mut KeyTables) -> String {
    let mut schema = plugin.schema.clone();
    // The load profile's page has a table for the keys of a step.
    if plugin.name == "request" {
        schema["properties"]["steps"]["items"] = json!({"$ref": "#/$defs/step"});
    }
    let mut text = format!("\n### `{}`\n\n{}", plugin.name, escape(plugin.summary));
    if !plugin.aliases.is_empty() {
        text += &format!(" Also named {}.", code_list(plugin.aliases));
    }
    let file_types: Vec<String> = elements(&schema["x-file-types"])
        .filter(|file_type| file_type["error"].is_null())
        .map(|file_type| {
            let keys = elements(&file_type["keys"]).map(|key| code(key.as_str().unwrap()));
            match keys.collect::<Vec<_>>().join(" and ") {
                keys if keys.is_empty() => format!("a {}", file_type["name"].as_str().unwrap()),
                keys => format!("a file with {keys}"),
            }
        })
        .collect();
    if !file_types.is_empty() {
        text += &format!(" `run FILE` selects it for {}.", file_types.join(", or "));
    }
    if schema.get("x-common-keys").is_some() {
        return text + &format!(" [Its file format]({}.md) lists the keys.\n", plugin.name);
    }
    if schema["properties"]
        .as_object()
        .is_none_or(|keys| keys.is_empty())
    {
        return text + " It has no configuration.\n";
    }
    let link = heading_link(&code(plugin.name), "", plugin.name);
    text += &format!("\n\n{}", tables.render(link, &schema, &[]));
    // A default configuration only matters if it supplies required keys.
    if let (Some(default), Some(_)) = (schema.get("default"), schema.get("required")) {
        text += &format!(
            "\nDefault configuration: {}\n",
            code(schema_to_markdown::flow_yaml(default))
        );
    }
    text
}
