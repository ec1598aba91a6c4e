//! Generates the tables in the reference pages of file formats.

use std::fs;

use kperf_input::{
    common_keys::COMMON_KEYS,
    keys::key_names,
    plugins::{lockfile::LockEntry, plugin_index::PublishedPlugin},
    profile::{GROUP_KEYS, PROFILE_KEYS, REQUEST_KINDS, SPEC_KEYS, request_keys},
};
use kperf_monitoring::server_metrics::prometheus::QueriesFile;
use kperf_network_benchmark::Measurement;
use kperf_sdk::config::schema;
use kperf_tests::{generated_file_checks::assert_sections_current, repo_root};
use serde_json::Value;

use super::{
    builtin_plugins::PLUGINS,
    incident_schema, key_schema,
    markdown::{code, escape, heading_link},
    plugins_page, profile_schema,
    schema_to_markdown::{KeyTables, input_keys, output_fields},
};

/// The order of the pages decides which page describes a shared key.
#[test]
fn pages_with_shared_keys_are_current() {
    let tables = &mut KeyTables::new();
    assert_common_keys_page_current(tables);
    assert_load_profile_page_current(tables);
    assert_incident_page_current(tables);
    assert_operator_page_current(tables);
    plugins_page::assert_current(tables);
}

fn assert_common_keys_page_current(tables: &mut KeyTables) {
    let sections = COMMON_KEYS.iter().map(|key| {
        let label = format!("the common key {}", code(key.name));
        let link = heading_link(&label, "common-keys.md", key.name);
        (
            key.name,
            tables.render(link, &key_schema::mapping(&[*key]), &[]),
        )
    });
    assert_sections_current(
        "docs/reference/common-keys.md",
        &sections.collect::<Vec<_>>(),
    );
}

/// Adds links to the common keys to a table of top-level keys.
fn with_common_keys(table: &str) -> String {
    let links: Vec<_> = COMMON_KEYS
        .iter()
        .map(|key| heading_link(&code(key.name), "common-keys.md", key.name))
        .collect();
    format!("{table}\nCommon keys: {}.\n", links.join(", "))
}

fn assert_load_profile_page_current(tables: &mut KeyTables) {
    let link = |label: &str, heading: &str| heading_link(label, "load-profile.md", heading);
    let top_level = input_keys(&profile_schema::profile(), &key_names(PROFILE_KEYS));
    let mut sections = vec![("profile", with_common_keys(&top_level))];
    for (name, schema, order) in [
        ("spec", profile_schema::spec(), SPEC_KEYS),
        ("request", profile_schema::request(), &request_keys()[..]),
        ("single-request", profile_schema::single_request(), &[]),
        ("step", profile_schema::step(), &[]),
    ] {
        let label = format!("a {}", name.replace('-', " "));
        sections.push((
            name,
            tables.render(link(&label, name), &schema, &key_names(order)),
        ));
    }
    let kinds = REQUEST_KINDS.iter().map(|kind| {
        let schema = profile_schema::request_kind(kind);
        format!(
            "### `{}`\n\n{} Plugin: {}.\n\n{}\n",
            kind.key,
            escape(PLUGINS[kind.plugin].summary),
            heading_link(&code(kind.plugin), "plugins.md", kind.plugin),
            tables.render(link(&code(kind.key), kind.key), &schema, &kind.keys()),
        )
    });
    sections.push(("kinds", kinds.collect()));
    for (name, heading) in [
        ("watch", "hold-watches-plugin-watch"),
        (
            "kubelets",
            "simulate-the-kubelets-of-many-nodes-plugin-kubelets",
        ),
    ] {
        let link = link(&format!("`plugin: {name}` in a profile"), heading);
        sections.push((name, tables.render(link, &PLUGINS[name].schema, &[])));
    }
    assert_sections_current("docs/reference/load-profile.md", &sections);
}

fn assert_incident_page_current(tables: &mut KeyTables) {
    let file = heading_link("an incident file", "incident.md", "Top-level keys");
    let load = heading_link("an incident's load", "incident.md", "Load");
    let definitions = incident_schema::definitions();
    let order = ["incident", "periods", "loads", "disruptions", "disposable"];
    let top_level = tables.render(file, &incident_schema::top_level(), &order);
    let sections = [
        ("incident", with_common_keys(&top_level)),
        (
            "periods",
            input_keys(&definitions["periods"], &["before", "during"]),
        ),
        ("objects", input_keys(&definitions["objects"], &[])),
        (
            "load",
            tables.render(load, &definitions["load"], &key_names(SPEC_KEYS)),
        ),
        ("webhook", input_keys(&definitions["webhook"], &[])),
    ];
    assert_sections_current("docs/reference/incident.md", &sections);
}

fn assert_operator_page_current(tables: &mut KeyTables) {
    let order = [
        "operator",
        "manifest",
        "file",
        "count",
        "rate",
        "duration",
        "stages",
        "arrivals",
        "client",
        "warmUp",
        "lifetime",
        "milestones",
        "ready",
        "failed",
        "idle",
        "update",
        "updated",
        "observedGeneration",
        "classes",
        "timeout",
        "metrics",
    ];
    let link = heading_link("an operator file", "operator.md", "Keys");
    let keys = tables.render(link, &PLUGINS["operator"].file_schema(), &order);
    // The descriptions refer to `ready` and to the top level for these keys.
    let is_repeated = |row: &&str| {
        let key = row.split('`').nth(1).unwrap_or_default();
        let depth = key.matches('.').count();
        ["failed", "updated"]
            .iter()
            .any(|parent| key.starts_with(parent))
            && depth > 0
            || ["classes", "milestones"]
                .iter()
                .any(|parent| key.starts_with(parent))
                && depth > 1
    };
    let keys: String = keys
        .split_inclusive('\n')
        .filter(|row| !is_repeated(row))
        .collect();
    assert_sections_current(
        "docs/reference/operator.md",
        &[("keys", with_common_keys(&keys))],
    );
}

#[test]
fn runner_group_page_is_current() {
    let keys = input_keys(&profile_schema::runner_group(), &key_names(GROUP_KEYS));
    assert_sections_current(
        "docs/reference/runner-group.md",
        &[("keys", with_common_keys(&keys))],
    );
}

#[test]
fn pages_of_smaller_formats_are_current() {
    for (page, schema) in [
        ("queries", schema::<QueriesFile>(None)),
        ("network-measurement", schema::<Measurement>(None)),
        ("lock-file", schema::<LockEntry>(None)),
        ("plugin-list", schema::<PublishedPlugin>(None)),
    ] {
        assert_sections_current(
            &format!("docs/reference/{page}.md"),
            &[("keys", input_keys(&schema, &[]))],
        );
    }
}

#[test]
fn report_page_is_current() {
    let text = fs::read_to_string(repo_root().join("sdk/report/report-v1.schema.json")).unwrap();
    let schema: Value = serde_json::from_str(&text).unwrap();
    let types = schema["$defs"]
        .as_object()
        .unwrap()
        .iter()
        .map(|(name, definition)| {
            let description = definition["description"].as_str();
            match definition.get("properties") {
                Some(_) => format!(
                    "### {name}\n\n{}\n\n{}\n",
                    escape(description.unwrap()),
                    output_fields(definition)
                ),
                None => format!(
                    "### {name}\n\nA map from a percentile, such as `p99.9`, to an integer.\n\n"
                ),
            }
        });
    let sections = [
        ("report", output_fields(&schema)),
        ("types", types.collect()),
    ];
    assert_sections_current("docs/reference/report.md", &sections);
}
