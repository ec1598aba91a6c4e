//! Substitutes variables in values that nothing renders again, and in which other dollar signs need no escaping.

use serde_json::Value;

use crate::{Reference, Variables, substitution::map_strings};

impl Variables {
    /// Replaces the references to defined variables, and `$$name` by the text `$name`. All other text is unchanged.
    pub fn substitute_declared(&self, value: &Value) -> Value {
        map_strings(value, &mut |text| match self.declared_at(text) {
            Some((reference, value)) if reference.source == text => {
                reference.convert(value.clone())
            }
            _ => self.substitute_declared_text(text).into(),
        })
    }

    /// Like [`Self::substitute_declared`], but the result is always text.
    pub fn substitute_declared_text(&self, text: &str) -> String {
        let mut result = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(dollar) = rest.find('$') {
            let (before, from_dollar) = rest.split_at(dollar);
            result.push_str(before);
            let consumed = if let Some((reference, value)) = self.declared_at(from_dollar) {
                result.push_str(&reference.format_in(text, value.clone()));
                reference.source.len()
            } else {
                result.push('$');
                let is_escape = self.declared_at(from_dollar.split_at(1).1).is_some();
                if is_escape { 2 } else { 1 }
            };
            rest = from_dollar.split_at(consumed).1;
        }
        result + rest
    }

    fn declared_at<'a>(&self, text: &'a str) -> Option<(Reference<'a>, &Value)> {
        let reference = self.reference_at(text)?;
        Some((reference, self.values.get(reference.name)?))
    }
}
