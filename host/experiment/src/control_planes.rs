//! Describes the local control planes of a table's variants, so that the table shows that a setting took effect.
//!
//! A *factor* is a name that the experiment varies, and a *level* is one of its values. A variant is identified by its levels,
//! one for each factor.

use std::collections::{BTreeMap, BTreeSet};

use kperf_report::{Labels, Report};
use kperf_results::local_processes::{self, CONTROL_PLANE_TARGET};

#[derive(Default)]
pub(super) struct ControlPlanes {
    /// The versions and flags in the first run of each variant, by its levels.
    settings: BTreeMap<Vec<String>, Labels>,
    /// The distinct descriptions of the target in the reports.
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

    /// Returns the description of the target if all runs share it, and otherwise a generic name.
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
        let mut variants_by_settings: BTreeMap<Vec<String>, Vec<&Vec<String>>> = BTreeMap::new();
        for (levels, settings) in &self.settings {
            let distinctive = settings
                .iter()
                .filter(|(name, value)| !is_shared(name, value))
                .map(|(name, value)| format_setting(name, value));
            let variants = variants_by_settings
                .entry(distinctive.collect())
                .or_default();
            variants.push(levels);
        }
        variants_by_settings
            .iter()
            .filter(|(settings, _)| !settings.is_empty())
            .map(|(settings, variants)| {
                let note = format!(
                    "With {}: {}.",
                    describe_variants(factors, variants),
                    settings.join(", ")
                );
                kperf_text::line(&note)
            })
            .collect()
    }
}

/// `name` is a component such as `etcd`, whose value is its version, or a component and a flag such as `etcd --unsafe-no-fsync`.
fn format_setting(name: &str, value: &str) -> String {
    let is_flag = name.contains(" --");
    let separator = if is_flag { '=' } else { ' ' };
    format!("`{name}{separator}{value}`")
}

/// Names the levels that the variants have in common, such as `release=1.34`. If they have none, names all their levels,
/// such as `release=1.33,1.34`.
fn describe_variants(factors: &[String], variants: &[&Vec<String>]) -> String {
    let levels_by_factor = factors.iter().enumerate().map(|(index, factor)| {
        let distinct =
            BTreeSet::from_iter(variants.iter().filter_map(|variant| variant.get(index)));
        (
            factor,
            Vec::from_iter(distinct.into_iter().map(String::as_str)),
        )
    });
    let has_common_level = levels_by_factor
        .clone()
        .any(|(_, levels)| levels.len() == 1);
    let named = levels_by_factor
        .filter(|(_, levels)| levels.len() == 1 || !has_common_level)
        .map(|(factor, levels)| format!("`{factor}={}`", levels.join(",")));
    Vec::from_iter(named).join(" and ")
}
