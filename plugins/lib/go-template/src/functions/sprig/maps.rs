//! Dict functions.

use serde_json::{Map, Value};

use super::{ANY, Arity, ONE, SOME, THREE, TWO, Table};
use crate::functions::arguments::{argument, map, string, text};
use crate::print::sorted;
use crate::truth::is_true;

fn without(all: &[Value], is_kept: fn(bool) -> bool) -> Result<Value, String> {
    let mut fields = map(argument(all, 0))?.clone();
    let named = all.get(1..).unwrap_or_default();
    fields.retain(|key, _| is_kept(named.iter().any(|name| name == key.as_str())));
    Ok(fields.into())
}

fn merged(all: &[Value], overwrites: bool) -> Result<Value, String> {
    let mut merged = map(argument(all, 0))?.clone();
    for more in all.iter().skip(1) {
        merge(&mut merged, map(more)?, overwrites);
    }
    Ok(merged.into())
}

/// Merges `from` into `into`. Empty and zero values in `into` are always replaced.
fn merge(into: &mut Map<String, Value>, from: &Map<String, Value>, overwrites: bool) {
    for (key, new) in from.iter().filter(|(_, new)| !new.is_null()) {
        match (into.get_mut(key), new) {
            (Some(Value::Object(old)), Value::Object(new)) => merge(old, new, overwrites),
            (Some(old), _) if !overwrites && is_true(old) => {}
            _ => {
                into.insert(key.clone(), new.clone());
            }
        }
    }
}

/// `dig "a" "b" DEFAULT DICT` returns `DICT.a.b`, or `DEFAULT` if a key is missing.
fn dig(all: &[Value]) -> Result<Value, String> {
    let [keys @ .., default, whole] = all else {
        return Err("expected keys, a default value and a dict".to_owned());
    };
    let mut found = whole;
    for key in keys {
        match map(found)?.get(string(key)?) {
            Some(value) => found = value,
            None => return Ok(default.clone()),
        }
    }
    Ok(found.clone())
}

pub(super) const TABLE: Table = &[
    ("dict", ANY, |all| {
        let pairs = all.chunks(2).map(|pair| {
            let value = pair.get(1).cloned().unwrap_or_else(|| "".into());
            Ok((text(argument(pair, 0))?, value))
        });
        Ok(Value::Object(pairs.collect::<Result<_, String>>()?))
    }),
    ("get", TWO, |all| {
        let found = map(argument(all, 0))?.get(string(argument(all, 1))?);
        Ok(found.cloned().unwrap_or_else(|| "".into()))
    }),
    ("set", THREE, |all| {
        let mut changed = map(argument(all, 0))?.clone();
        changed.insert(
            string(argument(all, 1))?.to_owned(),
            argument(all, 2).clone(),
        );
        Ok(changed.into())
    }),
    ("unset", TWO, |all| {
        let mut changed = map(argument(all, 0))?.clone();
        changed.remove(string(argument(all, 1))?);
        Ok(changed.into())
    }),
    ("hasKey", TWO, |all| {
        Ok(map(argument(all, 0))?
            .contains_key(string(argument(all, 1))?)
            .into())
    }),
    ("pluck", SOME, |all| {
        let key = string(argument(all, 0))?;
        let maps = all.iter().skip(1).map(map).collect::<Result<Vec<_>, _>>()?;
        Ok(maps
            .into_iter()
            .filter_map(|map| map.get(key).cloned())
            .collect())
    }),
    ("pick", SOME, |all| without(all, |is_named| is_named)),
    ("omit", SOME, |all| without(all, |is_named| !is_named)),
    ("keys", ANY, |all| {
        let maps = all.iter().map(map).collect::<Result<Vec<_>, _>>()?;
        let keys = maps.into_iter().flat_map(sorted);
        Ok(keys.map(|(key, _)| Value::from(key.as_str())).collect())
    }),
    ("values", ONE, |all| {
        let entries = sorted(map(argument(all, 0))?).into_iter();
        Ok(entries.map(|(_, value)| value.clone()).collect())
    }),
    ("merge", SOME, |all| merged(all, false)),
    ("mergeOverwrite", SOME, |all| merged(all, true)),
    ("dig", Arity::at_least(3), dig),
];
