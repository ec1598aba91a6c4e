//! Adapts WIT doc comments for the SDK's rustdoc: converts names to Rust spelling and adds an example to each benchmark function.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, ensure};
use wit_parser::{Resolve, TypeDefKind};

const EXAMPLES: &str = include_str!("../examples.md");

/// Hidden lines before an example. They declare the variables that examples use.
const DOCTEST_PRELUDE: &str = "\
# use kperf_sdk::benchmark::prelude::*;
# fn example(context: RunContext, namespace: String, bulk: Bulk, webhook: cluster::Webhook, call: cluster::Call, tracker: Tracker, \
phase: load::Phase, reading: servers::Reading, probe: servers::Probe, program: run::Program) -> Result<(), Failure> {";

/// Appends an example to the doc comment of each function that benchmarks call.
pub(crate) fn add_examples(resolve: &mut Resolve) -> anyhow::Result<()> {
    let sections = EXAMPLES.split("\n## ").skip(1);
    let mut examples: BTreeMap<_, _> = sections
        .filter_map(|section| section.split_once('\n'))
        .collect();
    for (_, interface) in &mut resolve.interfaces {
        let package = interface.package.map(|id| &*resolve.packages[id].name.name);
        let name = interface.name.as_deref().unwrap_or_default();
        if package != Some("benchmark") || name == "benchmark" {
            continue;
        }
        for function in interface.functions.values_mut() {
            let heading = format!("{name} {}", function.name);
            let description = (function.docs.contents.as_mut())
                .with_context(|| format!("`{heading}` has no description in the WIT"))?;
            let example = examples
                .remove(&*heading)
                .with_context(|| format!("wit/check/examples.md lacks `## {heading}`"))?;
            let code = example.replace("\n    ", "\n");
            description.push_str(&format!(
                "\n\n```no_run\n{DOCTEST_PRELUDE}\n{}\n# Ok(()) }}\n```",
                code.trim()
            ));
        }
    }
    ensure!(
        examples.is_empty(),
        "wit/check/examples.md has examples for unknown functions: {:?}",
        examples.keys()
    );
    Ok(())
}

/// Adapts the generated Rust for rustdoc: `in-flight` in a description becomes `in_flight`, and a type of another interface is
/// imported instead of aliased, so that signatures link to its page.
pub(crate) fn adapt_for_rustdoc(resolve: &Resolve, source: &str) -> String {
    let mut names = BTreeSet::new();
    for (_, definition) in &resolve.types {
        if let TypeDefKind::Record(record) = &definition.kind {
            names.extend(record.fields.iter().map(|field| &*field.name));
        }
    }
    for (_, interface) in &resolve.interfaces {
        for function in interface.functions.values() {
            names.insert(function.item_name());
            names.extend(function.params.iter().map(|parameter| &*parameter.name));
        }
    }
    let line = |line: &str| match line.split_once("pub type ") {
        Some((indent, alias)) if indent.trim().is_empty() && !alias.contains('<') => {
            let path = alias.rsplit(' ').next().unwrap_or_default();
            format!("{indent}#[doc(hidden)] pub use {path}\n")
        }
        _ if line.trim_start().starts_with("///") => {
            let to_rust_name = |part: &str| match names.contains(part) {
                true => part.replace('-', "_"),
                false => part.to_owned(),
            };
            line.split('`')
                .map(to_rust_name)
                .collect::<Vec<_>>()
                .join("`")
                + "\n"
        }
        _ => format!("{line}\n"),
    };
    source.lines().map(line).collect()
}
