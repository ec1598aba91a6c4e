//! The results of a benchmark whose names or labels come from its configuration.

use serde_json::Value;

/// Named steps between two fixed ones, with a distribution from the first step and from the previous step to each of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MilestoneChain {
    /// The key of the list of milestones.
    key: String,
    first: String,
    last: String,
}

impl MilestoneChain {
    pub(super) fn parse(keyword: &Value) -> Option<Self> {
        let text = |key: &str| Some(keyword[key].as_str()?.to_owned());
        Some(Self {
            key: text("key")?,
            first: text("first")?,
            last: text("last")?,
        })
    }

    pub(super) fn results(&self, config: &Value) -> Vec<String> {
        let mut results = Vec::new();
        for names in named_lists(config, &self.key) {
            results.extend(names.iter().map(|name| format!("{}_to_{name}", self.first)));
            let next_names = names.iter().skip(1).chain([&self.last]);
            results.extend(
                names
                    .iter()
                    .zip(next_names)
                    .map(|(from, to)| format!("{from}_to_{to}")),
            );
        }
        results.sort();
        results.dedup();
        results
    }
}

/// Returns the `name` of each entry, for every list that has this key at any depth.
pub(super) fn named_lists(config: &Value, key: &str) -> Vec<Vec<String>> {
    let children: Vec<&Value> = match config {
        Value::Array(items) => items.iter().collect(),
        Value::Object(entries) => entries.values().collect(),
        _ => return Vec::new(),
    };
    let own = config[key].as_array().map(|entries| {
        let names = entries.iter().filter_map(|entry| entry["name"].as_str());
        names.map(str::to_owned).collect()
    });
    own.into_iter()
        .chain(
            children
                .into_iter()
                .flat_map(|child| named_lists(child, key)),
        )
        .collect()
}
