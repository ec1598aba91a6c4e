//! Describes the hardware of an experiment and its named levels, as labels of the table's document.

use std::collections::{BTreeMap, BTreeSet};

use kperf_report::{Labels, Report};
use run_result::{
    experiment::{HARDWARE_PREFIX, Table, settings_label},
    names::metric,
};
use serde_json::{Map, Value};

/// The distinct descriptions of each machine.
#[derive(Default)]
pub(super) struct Hardware(BTreeMap<&'static str, BTreeSet<String>>);

impl Hardware {
    pub(super) fn add(&mut self, report: &Report) {
        let facts = ["cores", "arch", "os", "kernel"].map(|key| report.environment.get(key));
        if let [Some(cores), Some(arch), Some(os), Some(kernel)] = facts {
            let text = format!("{cores}-core {arch}, {os} {kernel}");
            self.0.entry("load generator").or_default().insert(text);
        }
        let instances = run_result::named(report, metric::SERVER_CORES);
        let mut cores = Vec::from_iter(instances.map(|cores| cores.value.to_string()));
        if !cores.is_empty() {
            cores.sort();
            let instances = kperf_text::count(cores.len(), "scraped instance");
            let text = format!("{instances}, CPU cores: {}", cores.join(" + "));
            self.0.entry("API server").or_default().insert(text);
        }
    }

    pub(super) fn into_labels(self) -> impl Iterator<Item = (String, String)> {
        self.0.into_iter().map(|(name, texts)| {
            (
                format!("{HARDWARE_PREFIX}{name}"),
                Vec::from_iter(texts).join("; "),
            )
        })
    }
}

/// Reads the settings of each named level from the redacted file. `recorded` has the settings of each variant's runs,
/// which take precedence, because the command line can override the file.
pub(super) fn named_levels(table: &Table, recorded: &BTreeMap<Vec<String>, Labels>) -> Labels {
    let text = table.provenance.file_text.as_deref().unwrap_or_default();
    let file: Value = yaml::from_str(text).unwrap_or_default();
    let mut labels = Labels::new();
    for (index, factor) in table.factors.iter().enumerate() {
        for level in &factor.levels {
            if let Some(written) = file["experiment"]["vary"][&factor.name][level].as_object() {
                let variants: Vec<_> = recorded
                    .iter()
                    .filter(|(levels, _)| levels.get(index) == Some(level))
                    .map(|(_, settings)| settings)
                    .collect();
                labels.insert(
                    settings_label(&factor.name, level),
                    format_settings(written, &variants),
                );
            }
        }
    }
    labels
}

fn format_settings(written: &Map<String, Value>, variants: &[&Labels]) -> String {
    let lines = written.iter().map(|(name, value)| {
        let recorded =
            BTreeSet::from_iter(variants.iter().filter_map(|settings| settings.get(name)));
        let text = match (&Vec::from_iter(recorded)[..], value) {
            ([text], _) if !text.starts_with("hash ") => (*text).clone(),
            (_, Value::String(text)) => text.clone(),
            _ => value.to_string(),
        };
        kperf_text::line(&format!("{name}={text}"))
    });
    Vec::from_iter(lines).join("\n")
}
