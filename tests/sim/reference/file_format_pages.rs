//! Generates the tables in the reference pages of file formats.

use std::fs;

use kperf_host::{
    input::profile::{GROUP_KEYS, PROFILE_KEYS, REQUEST_KINDS, SPEC_KEYS, request_keys},
    network_benchmark::Measurement,
    plugins::{lockfile::LockEntry, plugin_index::PublishedPlugin},
    server_metrics::prometheus::QueriesFile,
};
use kperf_sdk::config::schema;
use kperf_tests::{generated_file_checks::assert_sections_current, repo_root};
use serde_json::Value;

use super::{
    builtin_plugins::PLUGINS,
    file_schemas, incident_schema,
    markdown::{code, escape, heading_link},
    profile_schema,
    schema_to_markdown::{input_keys, input_keys_in_order, output_fields},
};

#[test]
fn load_profile_page_is_current() {
    let kinds = REQUEST_KINDS.iter().map(|kind| {
        format!(
            "### `{}`\n\n{} Plugin: {}.\n\n{}\n",
            kind.key,
            escape(PLUGINS[kind.plugin].summary),
            heading_link(&code(kind.plugin), "plugins.md", kind.plugin),
            input_keys_in_order(&profile_schema::request_kind(kind), &kind.keys()),
        )
    });
    let sections = [
        (
            "profile",
            input_keys_in_order(&profile_schema::profile(), PROFILE_KEYS),
        ),
        (
            "spec",
            input_keys_in_order(&profile_schema::spec(), SPEC_KEYS),
        ),
        (
            "request",
            input_keys_in_order(&profile_schema::request(), &request_keys()),
        ),
        (
            "single-request",
            input_keys(&profile_schema::single_request()),
        ),
        ("step", input_keys(&profile_schema::step())),
        ("kinds", kinds.collect()),
        ("watch", input_keys(&PLUGINS["watch"].schema)),
        ("kubelets", input_keys(&PLUGINS["kubelets"].schema)),
    ];
    assert_sections_current("docs/reference/load-profile.md", &sections);
}

#[test]
fn incident_page_is_current() {
    let definitions = incident_schema::definitions();
    let top_level = [
        "incident",
        "variables",
        "times",
        "objects",
        "quiet",
        "happens",
    ];
    let sections = [
        (
            "incident",
            input_keys_in_order(&incident_schema::top_level(), &top_level),
        ),
        (
            "times",
            input_keys_in_order(&definitions["times"], &["before", "during"]),
        ),
        ("objects", input_keys(&definitions["objects"])),
        ("load", input_keys_in_order(&definitions["load"], SPEC_KEYS)),
        ("webhook", input_keys(&definitions["webhook"])),
    ];
    assert_sections_current("docs/reference/incident.md", &sections);
}

#[test]
fn operator_page_is_current() {
    let order = [
        "operator",
        "manifest",
        "file",
        "count",
        "rate",
        "ready",
        "update",
        "observedGeneration",
        "timeout",
        "metrics",
        "setup",
    ];
    let keys = input_keys_in_order(&file_schemas::operator(), &order);
    assert_sections_current("docs/reference/operator.md", &[("keys", keys)]);
}

#[test]
fn runner_group_page_is_current() {
    let keys = input_keys_in_order(&profile_schema::runner_group(), GROUP_KEYS);
    assert_sections_current("docs/reference/runner-group.md", &[("keys", keys)]);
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
            &[("keys", input_keys(&schema))],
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
