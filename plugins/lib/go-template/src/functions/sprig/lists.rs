//! List functions.

use serde_json::Value;

use super::{
    ANY, AT_LEAST_ONE, FunctionTable, ONE, TWO,
    numbers::{int, length},
    strings::to_strings,
};
use crate::comparison::{equal, is_true};
use crate::functions::arguments::{argument, list};

fn modify_list(list: &Value, modify: impl FnOnce(&mut Vec<Value>)) -> Result<Value, String> {
    let mut items = self::list(list)?.clone();
    modify(&mut items);
    Ok(items.into())
}

fn contains_value(items: &[Value], value: &Value) -> bool {
    let is_equal = |item: &Value| item == value || equal(item, value) == Ok(true);
    items.iter().any(is_equal)
}

fn slice(args: &[Value]) -> Result<Value, String> {
    let items = list(argument(args, 0))?;
    if items.is_empty() {
        return Ok(Value::Null);
    }
    let start = length(argument(args, 1))?;
    let end = args.get(2).map_or(Ok(items.len()), length)?;
    let selected = items.get(start..end);
    selected
        .map(|selected| selected.to_vec().into())
        .ok_or_else(|| {
            format!(
                "slice index out of bounds: {start} to {end} in a list of length {}",
                items.len()
            )
        })
}

pub(super) const TABLE: FunctionTable = &[
    ("list", ANY, |args| Ok(args.to_vec().into())),
    ("append", TWO, |args| {
        modify_list(argument(args, 0), |items| {
            items.push(argument(args, 1).clone())
        })
    }),
    ("prepend", TWO, |args| {
        modify_list(argument(args, 0), |items| {
            items.insert(0, argument(args, 1).clone())
        })
    }),
    ("concat", ANY, |args| {
        let lists = args.iter().map(list).collect::<Result<Vec<_>, _>>()?;
        Ok(lists.into_iter().flatten().cloned().collect())
    }),
    ("first", ONE, |args| {
        Ok(list(argument(args, 0))?
            .first()
            .cloned()
            .unwrap_or_default())
    }),
    ("last", ONE, |args| {
        Ok(list(argument(args, 0))?.last().cloned().unwrap_or_default())
    }),
    ("rest", ONE, |args| {
        Ok(list(argument(args, 0))?.iter().skip(1).cloned().collect())
    }),
    ("initial", ONE, |args| {
        modify_list(argument(args, 0), |items| drop(items.pop()))
    }),
    ("reverse", ONE, |args| {
        modify_list(argument(args, 0), |items| items.reverse())
    }),
    ("uniq", ONE, |args| {
        let mut unique: Vec<Value> = Vec::new();
        for item in list(argument(args, 0))? {
            if !contains_value(&unique, item) {
                unique.push(item.clone());
            }
        }
        Ok(unique.into())
    }),
    ("compact", ONE, |args| {
        modify_list(argument(args, 0), |items| items.retain(is_true))
    }),
    ("without", AT_LEAST_ONE, |args| {
        let excluded = args.get(1..).unwrap_or_default();
        modify_list(argument(args, 0), |items| {
            items.retain(|item| !contains_value(excluded, item))
        })
    }),
    ("has", TWO, |args| match argument(args, 1) {
        Value::Null => Ok(false.into()),
        items => Ok(contains_value(list(items)?, argument(args, 0)).into()),
    }),
    ("slice", AT_LEAST_ONE, slice),
    ("chunk", TWO, |args| {
        let size = usize::try_from(int(argument(args, 0))).unwrap_or(0);
        if size == 0 {
            return Err("chunk size must be at least 1".to_owned());
        }
        Ok(list(argument(args, 1))?
            .chunks(size)
            .map(Value::from)
            .collect())
    }),
    ("sortAlpha", ONE, |args| {
        let mut strings = to_strings(argument(args, 0))?;
        strings.sort();
        Ok(strings.into())
    }),
];
