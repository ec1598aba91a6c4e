//! Dict functions.

use serde_json::{Map, Value};

use super::{ANY, AT_LEAST_ONE, Arity, FunctionTable, ONE, THREE, TWO};
use crate::comparison::is_true;
use crate::functions::arguments::{argument, map, string, text};
use crate::value_formatting::sorted;

fn filter_keys(args: &[Value], should_keep: fn(bool) -> bool) -> Result<Value, String> {
    let mut fields = map(argument(args, 0))?.clone();
    let names = args.get(1..).unwrap_or_default();
    fields.retain(|key, _| should_keep(names.iter().any(|name| name == key.as_str())));
    Ok(fields.into())
}

fn merge_all(args: &[Value], overwrite: bool) -> Result<Value, String> {
    let mut merged = map(argument(args, 0))?.clone();
    for source in args.iter().skip(1) {
        merge(&mut merged, map(source)?, overwrite);
    }
    Ok(merged.into())
}

/// Merges `from` into `into`. Empty and zero values in `into` are always replaced.
fn merge(into: &mut Map<String, Value>, from: &Map<String, Value>, overwrite: bool) {
    for (key, new) in from.iter().filter(|(_, new)| !new.is_null()) {
        match (into.get_mut(key), new) {
            (Some(Value::Object(old)), Value::Object(new)) => merge(old, new, overwrite),
            (Some(old), _) if !overwrite && is_true(old) => {}
            _ => {
                into.insert(key.clone(), new.clone());
            }
        }
    }
}

/// `dig "a" "b" DEFAULT DICT` returns `DICT.a.b`, or `DEFAULT` if a key is missing.
fn dig(args: &[Value]) -> Result<Value, String> {
    let [keys @ .., default, root] = args else {
        return Err("too few arguments; usage: dig KEY... DEFAULT DICT".to_owned());
    };
    let mut current = root;
    for key in keys {
        match map(current)?.get(string(key)?) {
            Some(value) => current = value,
            None => return Ok(default.clone()),
        }
    }
    Ok(current.clone())
}

pub(super) const TABLE: FunctionTable = &[
    ("dict", ANY, |args| {
        let pairs = args.chunks(2).map(|pair| {
            let value = pair.get(1).cloned().unwrap_or_else(|| "".into());
            Ok((text(argument(pair, 0))?, value))
        });
        Ok(Value::Object(pairs.collect::<Result<_, String>>()?))
    }),
    ("get", TWO, |args| {
        let value = map(argument(args, 0))?.get(string(argument(args, 1))?);
        Ok(value.cloned().unwrap_or_else(|| "".into()))
    }),
    ("set", THREE, |args| {
        let mut updated = map(argument(args, 0))?.clone();
        updated.insert(
            string(argument(args, 1))?.to_owned(),
            argument(args, 2).clone(),
        );
        Ok(updated.into())
    }),
    ("unset", TWO, |args| {
        let mut updated = map(argument(args, 0))?.clone();
        updated.remove(string(argument(args, 1))?);
        Ok(updated.into())
    }),
    ("hasKey", TWO, |args| {
        Ok(map(argument(args, 0))?
            .contains_key(string(argument(args, 1))?)
            .into())
    }),
    ("pluck", AT_LEAST_ONE, |args| {
        let key = string(argument(args, 0))?;
        let maps = args
            .iter()
            .skip(1)
            .map(map)
            .collect::<Result<Vec<_>, _>>()?;
        Ok(maps
            .into_iter()
            .filter_map(|map| map.get(key).cloned())
            .collect())
    }),
    ("pick", AT_LEAST_ONE, |args| {
        filter_keys(args, |is_named| is_named)
    }),
    ("omit", AT_LEAST_ONE, |args| {
        filter_keys(args, |is_named| !is_named)
    }),
    ("keys", ANY, |args| {
        let maps = args.iter().map(map).collect::<Result<Vec<_>, _>>()?;
        let keys = maps.into_iter().flat_map(sorted);
        Ok(keys.map(|(key, _)| Value::from(key.as_str())).collect())
    }),
    ("values", ONE, |args| {
        let entries = sorted(map(argument(args, 0))?).into_iter();
        Ok(entries.map(|(_, value)| value.clone()).collect())
    }),
    ("merge", AT_LEAST_ONE, |args| merge_all(args, false)),
    ("mergeOverwrite", AT_LEAST_ONE, |args| merge_all(args, true)),
    ("dig", Arity::at_least(3), dig),
];
