//! Estimates the size of a value after substitution, without building the value.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::{BuiltIn, Token, Variables};

impl Variables {
    /// Returns the size of `value` as JSON, in bytes. `$index`, `$unique` and `$random` count as they are written.
    pub fn rendered_size(&self, value: &Value, payload_bytes: usize) -> u64 {
        let part_size = |(source, built_in): (&str, Option<BuiltIn>)| match built_in {
            Some(BuiltIn::Payload) => payload_bytes as u64,
            Some(BuiltIn::Padding(bytes)) => bytes as u64,
            _ => source.len() as u64,
        };
        let mut variable_sizes = BTreeMap::new();
        for (name, value) in &self.values {
            let text = value.to_string();
            let parts = self.split_value(text.trim_matches('"'));
            variable_sizes.insert(name.as_str(), parts.into_iter().map(part_size).sum::<u64>());
        }
        let token_size = |token: Token<'_>| match token {
            Token::Text(text) => text.len() as u64,
            Token::Variable(reference) => variable_sizes
                .get(reference.name)
                .copied()
                .unwrap_or_else(|| {
                    let built_in = BuiltIn::parse(&reference, &self.values);
                    part_size((reference.source, built_in.ok().flatten()))
                }),
        };
        self.tokens(&value.to_string())
            .into_iter()
            .map(token_size)
            .fold(0, u64::saturating_add)
    }
}
