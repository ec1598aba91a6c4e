//! Reads `grants`.

use kperf_cluster::access::grant::Grant;

use crate::{
    document::{FieldReader, get_non_null, source_map},
    yaml_value::Mapping,
};

impl FieldReader<'_> {
    pub(crate) fn grants(&mut self, top: &Mapping) -> Vec<Grant> {
        let list = get_non_null(top, "grants")
            .filter(|list| !list.as_sequence().is_some_and(Vec::is_empty));
        let texts = self.string_list("grants", list);
        let mut grants = Vec::with_capacity(texts.len());
        for (index, text) in texts.iter().enumerate() {
            match text.parse::<Grant>() {
                Ok(grant) => grants.push(grant),
                Err(error) => {
                    self.add_problem(&source_map::item_path("grants", index), error.to_string())
                }
            }
        }
        grants
    }
}
