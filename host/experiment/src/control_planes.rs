//! Describes the local control planes of a table's variants, so that the table shows that a setting took effect.

use std::collections::{BTreeMap, BTreeSet};

use kperf_report::{Labels, Report};
use kperf_results::local_processes::{self, CONTROL_PLANE_TARGET};

#[derive(Default)]
pub(super) struct ControlPlanes {
    /// The versions and flags in the first run of each variant, by its levels.
    settings: BTreeMap<Vec<String>, Labels>,
    targets: BTreeSet<String>,
}

impl ControlPlanes {
    pub(super) fn add(&mut self, levels: &[String], report: &Report) {
        let settings = local_processes::control_plane_settings(report);
        if !settings.is_empty() {
            self.settings.entry(levels.to_vec()).or_insert(settings);
            self.targets
                .extend(report.environment.get("target").cloned());
        }
    }

    /// Names the components if all runs had the same.
    pub(super) fn target(&self) -> Option<&str> {
        let first = self.targets.first()?;
        Some(if self.targets.len() == 1 {
            first
        } else {
            CONTROL_PLANE_TARGET
        })
    }

    /// Returns a sentence for each control plane, with the settings that not all control planes share.
    pub(super) fn notes(&self, factors: &[String]) -> Vec<String> {
        let is_shared = |name: &String, value: &String| {
            self.settings
                .values()
                .all(|other| other.get(name) == Some(value))
        };
        let mut variants: BTreeMap<Vec<String>, Vec<&Vec<String>>> = BTreeMap::new();
        for (levels, settings) in &self.settings {
            let own = settings
                .iter()
                .filter(|(name, value)| !is_shared(name, value))
                .map(|(name, value)| format_setting(name, value));
            variants.entry(own.collect()).or_default().push(levels);
        }
        variants
            .iter()
            .filter(|(settings, _)| !settings.is_empty())
            .map(|(settings, variants)| {
                let note = format!(
                    "With {}: {}.",
                    describe(factors, variants),
                    settings.join(", ")
                );
                kperf_text::line(&note)
            })
            .collect()
    }
}

fn format_setting(name: &str, value: &str) -> String {
    let separator = if name.contains(" --") { '=' } else { ' ' };
    format!("`{name}{separator}{value}`")
}

/// Names the levels that the variants have in common.
fn describe(factors: &[String], variants: &[&Vec<String>]) -> String {
    let levels = factors.iter().enumerate().map(|(index, name)| {
        let levels = BTreeSet::from_iter(variants.iter().filter_map(|levels| levels.get(index)));
        (name, Vec::from_iter(levels.into_iter().map(String::as_str)))
    });
    let has_common = levels.clone().any(|(_, levels)| levels.len() == 1);
    let named = levels
        .filter(|(_, levels)| levels.len() == 1 || !has_common)
        .map(|(name, levels)| format!("`{name}={}`", levels.join(",")));
    Vec::from_iter(named).join(" and ")
}
