//! Checks the hand-written table of environment variables in `docs/reference/cli.md` against the source.

use std::{collections::BTreeSet, fs, path::Path};

use kperf_tests::repo_root;

use super::{builtin_plugins::PLUGINS, schema_to_markdown::elements};

/// Variables that only the standard library or a dependency reads.
const READ_BY_LIBRARIES: [&str; 3] = ["SSL_CERT_DIR", "SSL_CERT_FILE", "TMPDIR"];

#[test]
fn documented_variables_are_those_that_the_product_reads() {
    let mut read = BTreeSet::from(READ_BY_LIBRARIES.map(str::to_owned));
    add_from_sources(&repo_root().join("host"), &mut read);
    for format in PLUGINS
        .values()
        .flat_map(|plugin| elements(&plugin.schema["x-file-types"]))
    {
        let environment = &format["environment"];
        read.extend(elements(&environment["names"]).map(|name| name.as_str().unwrap().to_owned()));
        read.extend(
            environment["prefix"]
                .as_str()
                .map(|prefix| format!("{prefix}*")),
        );
    }
    let documented = documented_variables();
    let differences: Vec<_> = read.symmetric_difference(&documented).collect();
    assert!(
        differences.is_empty(),
        "docs/reference/cli.md lacks these environment variables, or lists them although nothing reads them: {differences:?}"
    );
}

/// Returns the names in the first column of the table.
fn documented_variables() -> BTreeSet<String> {
    let page = fs::read_to_string(repo_root().join("docs/reference/cli.md")).unwrap();
    let (_, section) = page.split_once("\n## Environment variables\n").unwrap();
    let lines = section.lines().take_while(|line| !line.starts_with("## "));
    lines
        .filter_map(|line| line.split('|').nth(1))
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .map(str::to_owned)
        .collect()
}

/// In each file that reads the environment, collects the upper-case string literals on lines that mention `env`, `var` or `user_directory`.
/// This also finds names that are passed through a constant or a helper function.
fn add_from_sources(path: &Path, variables: &mut BTreeSet<String>) {
    let stem = path.file_stem().unwrap().to_str().unwrap();
    if ["tests", "benches", "examples", "build"].contains(&stem) {
        return;
    }
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            add_from_sources(&entry.unwrap().path(), variables);
        }
        return;
    }
    if path.extension().is_none_or(|extension| extension != "rs") {
        return;
    }
    let source = fs::read_to_string(path).unwrap();
    let source = source.split("\nmod tests {").next().unwrap();
    let reads_environment = source.contains("env::var") || source.contains("user_directory(");
    for line in source
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"))
    {
        let lower_case = line.to_lowercase();
        // `Command::env` sets a variable.
        let may_read = ["env", "var", "user_directory("]
            .iter()
            .any(|word| lower_case.contains(word))
            && !line.contains(".env(");
        let literals: Vec<&str> = match line.split_once(" env = \"") {
            // An attribute of clap.
            Some((_, rest)) => rest.split('"').take(1).collect(),
            None if reads_environment && may_read => line.split('"').skip(1).step_by(2).collect(),
            None => Vec::new(),
        };
        variables.extend(
            literals
                .into_iter()
                .filter(|text| is_variable_name(text))
                .map(str::to_owned),
        );
    }
}

fn is_variable_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_uppercase())
        && text
            .chars()
            .all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_')
}
