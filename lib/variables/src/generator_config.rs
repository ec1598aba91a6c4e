//! Substitutes the variables of a file in values that a plugin renders again, for each object or iteration.
//!
//! A variable with a constant value is replaced, and the dollar signs in its value are escaped. A variable whose value
//! differs between iterations, such as `pod-$index`, is *forwarded*: its references remain, and its definition is added to
//! the request's `variables`.

use serde_json::{Map, Value};

use crate::{
    BuiltIn, Reference, Token, Variables, referenced_value, substitution::map_strings,
    validate_name, written_text,
};

/// One traversal of a configuration.
struct Rewriter<'a> {
    variables: &'a Variables,
    /// The names that the configuration defines. They take precedence over the variables of the file.
    local_names: Vec<&'a str>,
    /// The variables of the file that the generator must evaluate, because they differ between iterations.
    forwarded: Map<String, Value>,
}

impl Variables {
    /// Substitutes the variables that have the same value for all objects. The result still has the syntax of variables.
    /// Render it with [`Self::per_object_values`].
    pub fn substitute_in_template(&self, template: &Value) -> Value {
        Rewriter::new(self, Vec::new()).rewrite(template)
    }

    /// Returns the variables whose values contain built-in variables. The values refer to no other variable.
    pub fn per_object_values(&self) -> Map<String, Value> {
        self.values
            .iter()
            .filter_map(|(name, value)| {
                let (value, is_constant) = self.resolve_value(value, "$");
                (!is_constant).then(|| (name.clone(), value))
            })
            .collect()
    }

    /// Resolves the arguments of the built-in variables in the value of a variable, and writes each other dollar sign as
    /// `dollar`. Also returns whether the value has no built-in variables.
    fn resolve_value(&self, value: &Value, dollar: &str) -> (Value, bool) {
        let mut is_constant = true;
        let value = map_strings(value, &mut |text| {
            self.split_value(text)
                .into_iter()
                .map(|(source, built_in)| {
                    is_constant &= built_in.is_none();
                    built_in.map_or_else(
                        || source.replace('$', dollar),
                        |built_in| built_in.to_reference(false),
                    )
                })
                .collect::<String>()
                .into()
        });
        (value, is_constant)
    }

    /// Substitutes variables in `config`, which is the value of `request`, or an entry with `steps`. The result still
    /// has the syntax of variables: `$$`, built-in variables and undefined names are left for the generator.
    pub fn substitute_for_generator(&self, config: &Value) -> Value {
        let steps = config.get("steps").and_then(Value::as_array);
        let mut rewriter = Rewriter::new(self, local_names(config).collect());
        let mut requests = steps.into_iter().flatten().chain([config]);
        if requests.any(|request| request.get("file").is_some()) {
            rewriter.forward_all();
        }
        let mut config = rewriter.rewrite_request(config);
        if let Some(config) = config
            .as_object_mut()
            .filter(|_| !rewriter.forwarded.is_empty())
            && let Value::Object(variables) = config.entry("variables").or_insert(Map::new().into())
        {
            variables.extend(rewriter.forwarded);
        }
        config
    }
}

/// Returns the names that a request or a workflow declares or captures.
pub fn local_names(config: &Value) -> impl Iterator<Item = &str> {
    let steps = config["steps"].as_array().into_iter().flatten();
    steps
        .map(|step| &step["capture"])
        .chain([&config["variables"]])
        .filter_map(Value::as_object)
        .flat_map(|map| map.keys().map(String::as_str))
}

impl<'a> Rewriter<'a> {
    fn new(variables: &'a Variables, local_names: Vec<&'a str>) -> Self {
        Self {
            variables,
            local_names,
            forwarded: Map::new(),
        }
    }

    /// The generator reads a request's `file` itself, and the file may refer to any variable.
    fn forward_all(&mut self) {
        for (name, value) in &self.variables.values {
            if validate_name(name).is_ok() && !self.local_names.contains(&name.as_str()) {
                let (value, _) = self.variables.resolve_value(value, "$$");
                self.forwarded.insert(name.clone(), value);
            }
        }
    }

    fn is_file_variable(&self, name: &str) -> bool {
        self.variables.values.contains_key(name) && !self.local_names.contains(&name)
    }

    fn uses_file_variable(&self, text: &str) -> bool {
        self.variables.tokens(text).iter().any(|token| match token {
            Token::Variable(reference) => {
                self.is_file_variable(reference.name)
                    || reference
                        .arguments
                        .is_some_and(|arguments| self.uses_file_variable(arguments))
            }
            Token::Text(_) => false,
        })
    }

    /// A request's own `variables`, and the `check` and `set` of a step, keep the text of a value. Only the generator
    /// knows the type of the field in these places.
    fn rewrite_request(&mut self, config: &Value) -> Value {
        let mut result = self.rewrite(config);
        for (name, written) in config["variables"].as_object().into_iter().flatten() {
            let variable = written.as_str().and_then(|text| self.whole_variable(text));
            if let Some((_, value)) = variable.filter(|(_, value)| written_text(value).is_some())
                && let Some(slot) = result["variables"].get_mut(name)
            {
                *slot = value;
            }
        }
        let steps = config["steps"].as_array().into_iter().flatten();
        let results = result.get_mut("steps").and_then(Value::as_array_mut);
        for (step, rewritten) in steps.zip(results.into_iter().flatten()) {
            if let Some((check, slot)) = step.get("check").zip(rewritten.get_mut("check")) {
                *slot = self.rewrite_or_forward(check, |value| written_text(value).is_some());
            }
            if let Some((set, slot)) = step.get("set").zip(rewritten.get_mut("set")) {
                *slot = self.rewrite_or_forward(set, |value| {
                    value.is_number() || value.is_boolean() || written_text(value).is_some()
                });
            }
        }
        result
    }

    /// Returns the name and the value of the file's variable of which `text` consists.
    fn whole_variable<'t>(&self, text: &'t str) -> Option<(&'t str, Value)> {
        let value = referenced_value(text, &self.variables.values)?;
        let name = self.variables.reference_at(text)?.name;
        self.is_file_variable(name).then(|| (name, value.clone()))
    }

    /// Like [`Self::rewrite`], but leaves a variable that fills a whole field to the generator if `is_forwarded` accepts
    /// its value.
    fn rewrite_or_forward(&mut self, value: &Value, is_forwarded: fn(&Value) -> bool) -> Value {
        map_strings(value, &mut |text| match self.whole_variable(text) {
            Some((name, value)) if is_forwarded(&value) && validate_name(name).is_ok() => {
                self.forwarded.insert(name.to_owned(), value);
                text.into()
            }
            _ => self.rewrite(&text.into()),
        })
    }

    fn rewrite(&mut self, value: &Value) -> Value {
        map_strings(value, &mut |text| {
            if let [Token::Variable(reference)] = self.variables.tokens(text).as_slice()
                && let Some(value) = self.resolve_or_forward(reference)
            {
                return reference.convert(value);
            }
            self.rewrite_text(text).into()
        })
    }

    fn rewrite_text(&mut self, text: &str) -> String {
        if !self.uses_file_variable(text) {
            return text.to_owned();
        }
        let mut rewritten = String::new();
        // The offset of the last reference, if nothing follows it yet and it has no braces, like `$index`.
        let mut open_reference = None;
        for token in self.variables.tokens(text) {
            let previous = open_reference.take();
            let reference = match token {
                Token::Text(text) => {
                    rewritten.push_str(&text.replace('$', "$$"));
                    continue;
                }
                Token::Variable(reference) => reference,
            };
            if let Some(value) = self.resolve_or_forward(&reference) {
                // Without braces, the value would become a part of the previous name: `$index` and `a` need `${index}a`.
                if let Some(offset) = previous {
                    rewritten.insert(offset + 1, '{');
                    rewritten.push('}');
                }
                rewritten.push_str(&reference.format_in(text, value));
            } else if let Ok(Some(built_in @ (BuiltIn::Random { .. } | BuiltIn::Padding(_)))) =
                BuiltIn::parse(&reference, &self.variables.values)
                && !self.local_names.contains(&reference.name)
                && self.uses_file_variable(reference.source)
            {
                // The arguments may be variables of the file.
                rewritten.push_str(&built_in.to_reference(reference.as_number));
            } else {
                let is_open = reference.source.ends_with(reference.name);
                open_reference = is_open.then_some(rewritten.len());
                rewritten.push_str(reference.source);
            }
        }
        rewritten
    }

    /// Returns the escaped value of a variable of the file, unless the generator must evaluate the reference. Forwards
    /// a variable of the file that is not constant.
    fn resolve_or_forward(&mut self, reference: &Reference<'_>) -> Option<Value> {
        let (name, variables) = (reference.name, self.variables);
        let value = variables
            .values
            .get(name)
            .filter(|_| self.is_file_variable(name))?;
        let (value, is_constant) = variables.resolve_value(value, "$$");
        if !is_constant {
            self.forwarded.insert(name.to_owned(), value);
            return None;
        }
        Some(value)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn substitute(config: Value) -> Value {
        let values = json!({"n": 5, "price": "$5", "id": "w-$random($n)", "name": "outer"});
        Variables::new(serde_json::from_value(values).unwrap(), "ns", "r1")
            .substitute_for_generator(&config)
    }

    #[test]
    fn substitutes_constants_and_leaves_the_rest_to_the_generator() {
        for (text, expected) in [
            ("$n", json!(5)),
            ("/$namespace/$run", json!("/ns/r1")),
            ("$$n $price", json!("$$n $$5")),
            ("$index-$unique-$other $", json!("$index-$unique-$other $")),
            ("$index$n", json!("${index}5")),
            ("w-$random($n)", json!("w-${random(0,4)}")),
        ] {
            assert_eq!(substitute(json!({"body": text})), json!({"body": expected}));
        }
    }

    #[test]
    fn forwards_variables_that_differ_between_iterations() {
        assert_eq!(
            substitute(json!({"path": "/$id"})),
            json!({"path": "/$id", "variables": {"id": "w-${random(0,4)}"}})
        );
    }

    #[test]
    fn forwards_all_variables_to_a_request_with_a_file() {
        assert_eq!(
            substitute(json!({"file": "a.yaml", "variables": {"name": "inner"}}))["variables"],
            json!({"n": 5, "price": "$$5", "id": "w-${random(0,4)}", "name": "inner"})
        );
    }

    #[test]
    fn captured_names_take_precedence() {
        let config = json!({"steps": [{"capture": {"name": "/a"}}, {"body": {"$patch": "$name"}}]});
        assert_eq!(substitute(config.clone()), config);
    }
}
