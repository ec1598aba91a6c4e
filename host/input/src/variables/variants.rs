//! Lists whose entries vary the top-level keys of a benchmark's file, such as the classes of an operator file. An entry inherits
//! the keys that it lacks, and its own `variables` take precedence in them too.

use kperf_runtime::CommonKeysOptIn;
use serde_json::{Map, Value};

use super::{Format, check_growth, nested, substitution};
use crate::{
    document::{Document, Problem},
    field_types,
    overrides::Overrides,
};

pub(crate) struct Variant {
    /// The key of the list.
    pub list: String,
    pub index: usize,
    /// Substituted, and without `variables`.
    pub keys: Map<String, Value>,
    /// The variables of the file and of the entry.
    pub values: Map<String, Value>,
}

/// The file before substitution, and the values of its variables as written.
pub(crate) struct Source<'a> {
    pub file: &'a Value,
    pub variables: &'a Map<String, Value>,
}

impl Format<'_> {
    /// `document` has been substituted, so it also has the entries that come from a variable.
    pub(crate) fn resolve_variants(
        &self,
        opt_in: &CommonKeysOptIn,
        source: &Source<'_>,
        document: &Document,
        overrides: &Overrides,
    ) -> Result<Vec<Variant>, Problem> {
        let substituted = document.to_json()?;
        let mut variants = Vec::new();
        for (list, inherited) in &opt_in.variants {
            let entries = substituted[list].as_array().map_or(&[][..], Vec::as_slice);
            reject_hidden_overrides(list, entries, inherited, source, overrides)
                .map_err(|message| document.problem(list, message))?;
            for (index, entry) in entries.iter().enumerate() {
                // Prefer the entry as written, so that its own variables apply. The plugin's schema rejects an entry that is
                // not a mapping.
                let Some(entry) = source.file[list][index].as_object().or(entry.as_object()) else {
                    continue;
                };
                let mut entry = inherit(entry.clone(), source.file, inherited, opt_in);
                let path = format!("{list}[{index}].variables");
                let problem = |message| document.problem(&path, message);
                let mut written = source.variables.clone();
                match entry.remove("variables").unwrap_or_default() {
                    Value::Null => {}
                    Value::Object(own) => {
                        for (name, value) in own {
                            kperf_variables::validate_name(&name).map_err(problem)?;
                            let value = document.keep_text(&format!("{path}.{name}"), value);
                            written.insert(name, value);
                        }
                    }
                    _ => return Err(problem("must be a mapping from names to values".to_owned())),
                }
                let values = nested::expand(&written).map_err(problem)?;
                let entry = Value::Object(entry);
                check_growth(&entry, &values).map_err(problem)?;
                let typed = kperf_variables::fill_typed_fields(&entry, &values, |file, path| {
                    field_types::find(self.schema, file, path)
                });
                if let Value::Object(keys) = substitution::substitute_file(&typed, &values, self) {
                    variants.push(Variant {
                        list: list.clone(),
                        index,
                        keys,
                        values,
                    });
                }
            }
        }
        Ok(variants)
    }
}

/// Copies the `keys` that the entry lacks from the top level of the file. The key of an inline manifest and the key of its
/// file are alternatives, so an entry that has one of them inherits neither.
fn inherit(
    mut entry: Map<String, Value>,
    file: &Value,
    keys: &[String],
    opt_in: &CommonKeysOptIn,
) -> Map<String, Value> {
    let is_replaced = |key: &String| {
        let mut pairs = opt_in.manifest_files.iter();
        entry.contains_key(key)
            || pairs.any(|(a, b)| {
                (key == a && entry.contains_key(b)) || (key == b && entry.contains_key(a))
            })
    };
    let missing = keys.iter().filter(|key| !is_replaced(key));
    let inherited =
        Vec::from_iter(missing.filter_map(|key| Some((key.clone(), file.get(key)?.clone()))));
    entry.extend(inherited);
    entry
}

/// Rejects a flag that could have no effect, because every entry of the list has its own value.
fn reject_hidden_overrides(
    list: &str,
    entries: &[Value],
    inherited: &[String],
    source: &Source<'_>,
    overrides: &Overrides,
) -> Result<(), String> {
    // For each override, the path at which an entry would hide it. A bare name that is no inherited key sets a variable.
    let paths = overrides.0.iter().filter_map(|item| match &*item.path {
        [parent, name] if parent == "variables" => Some(format!("variables.{name}")),
        [key, ..] if inherited.contains(key) && !source.variables.contains_key(key) => {
            Some(key.clone())
        }
        [name] => Some(format!("variables.{name}")),
        _ => None,
    });
    for path in paths.filter(|_| !entries.is_empty()) {
        let pointer = format!("/{}", path.replace('.', "/"));
        if entries
            .iter()
            .all(|entry| entry.pointer(&pointer).is_some())
        {
            return Err(format!(
                "every entry has its own `{path}`; set that of one entry, as in `--set {list}.0.{path}=VALUE`"
            ));
        }
    }
    Ok(())
}
