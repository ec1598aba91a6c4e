//! The host names built-in plugins only in its table of shorthands and in kperf's request keys.

use crate::dependency_rules::{host_directory, read_sources};

const TABLES: [&str; 2] = [
    "input/src/plugins/shorthands.rs",
    "input/src/profile/request_kind.rs",
];

/// Words that are also the name of a plugin, by the path in `host/` below which they mean something else.
const HOMONYMS: &[(&str, &[&str])] = &[
    // API verbs, a key of selectors and tolerations, and the noun.
    ("", &["watch", "patch", "put", "operator", "request"]),
    // The content type.
    ("cluster/src/api/request.rs", &["json"]),
    ("sim/src/discovery_and_health.rs", &["json"]),
    ("input/src/profile.rs", &["json"]),
    ("input/src/profile/parse.rs", &["json"]),
    // An option of a program.
    ("network/src/command_allow_list.rs", &["json"]),
    // File extensions, and flags of other tools.
    ("input/src/plugins/file_access.rs", &["json"]),
    (
        "run/src/output/sink/write_policy.rs",
        &["csv", "html", "json"],
    ),
    (
        "src/cli/flag_hints.rs",
        &["csv", "html", "json", "junit", "warmup"],
    ),
    // A synonym of a profile key, and the kind of a request template.
    ("runtime/src/key_synonyms.rs", &["warmup"]),
    ("generator/src/template_validation.rs", &["watch-list"]),
    // The pacing of a phase in the report.
    ("workloads/src/load/phases.rs", &["replay"]),
    ("results/src/table/columns.rs", &["replay"]),
    ("results/src/threshold/failed_work.rs", &["replay"]),
    ("results/src/terminal_summary/loads.rs", &["replay"]),
    // A source of observed metrics.
    ("monitoring/src/observe/findings.rs", &["kubelets"]),
    // Commands.
    ("src/cli/capacity_search.rs", &["search"]),
    ("src/cli/help/overview.rs", &["search", "warmup"]),
];

/// After one of these, even a homonym is the name of a plugin.
const PLUGIN_CONTEXTS: [&str; 5] = [
    ".load(",
    ".manifest(",
    "kperf_plugins::find(",
    "manifest().name == ",
    "manifest().name != ",
];

#[test]
fn host_names_builtin_plugins_only_in_its_tables() {
    let names: Vec<String> = kperf_plugins::all()
        .iter()
        .flat_map(|plugin| plugin.aliases.iter().copied().chain([plugin.name]))
        .flat_map(|name| [name.to_owned(), name.replace('_', "-")])
        .collect();
    let host = host_directory();
    let mut violations = std::collections::BTreeSet::new();
    for (path, text) in read_sources(&host) {
        let path = path.strip_prefix(&host).unwrap();
        let is_test = path
            .iter()
            .any(|part| part == "tests" || part == "tests.rs" || part == "benches");
        if is_test
            || path.ends_with("Cargo.toml")
            || TABLES.iter().any(|table| path.ends_with(table))
        {
            continue;
        }
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        for name in &names {
            let literal = format!("\"{name}\"");
            if !code.contains(&literal) {
                continue;
            }
            let is_homonym = HOMONYMS
                .iter()
                .any(|(prefix, words)| path.starts_with(prefix) && words.contains(&name.as_str()));
            let names_plugin = |line: &&str| {
                let follows = |context: &&str| line.contains(&format!("{context}{literal}"));
                line.contains(&literal)
                    && !line.trim_start().starts_with("//")
                    && (!is_homonym || PLUGIN_CONTEXTS.iter().any(follows))
            };
            let lines = code.lines().filter(names_plugin);
            violations.extend(lines.map(|line| format!("{}: {}", path.display(), line.trim())));
        }
    }
    assert!(
        violations.is_empty(),
        "use a declaration in the plugin's manifest, or add a shorthand: {violations:#?}"
    );
}
