//! List functions.

use serde_json::Value;

use super::{
    ANY, ONE, SOME, TWO, Table,
    numbers::{int, length},
    texts::texts_of,
};
use crate::functions::arguments::{argument, list};
use crate::truth::{equal, is_true};

fn with(list: &Value, change: impl FnOnce(&mut Vec<Value>)) -> Result<Value, String> {
    let mut items = self::list(list)?.clone();
    change(&mut items);
    Ok(items.into())
}

fn has(items: &[Value], value: &Value) -> bool {
    let is_same = |item: &Value| item == value || equal(item, value) == Ok(true);
    items.iter().any(is_same)
}

fn part(all: &[Value]) -> Result<Value, String> {
    let items = list(argument(all, 0))?;
    if items.is_empty() {
        return Ok(Value::Null);
    }
    let start = length(argument(all, 1))?;
    let end = all.get(2).map_or(Ok(items.len()), length)?;
    let part = items.get(start..end);
    part.map(|part| part.to_vec().into()).ok_or_else(|| {
        format!(
            "slice index out of bounds: {start} to {end} of {}",
            items.len()
        )
    })
}

pub(super) const TABLE: Table = &[
    ("list", ANY, |all| Ok(all.to_vec().into())),
    ("append", TWO, |all| {
        with(argument(all, 0), |items| {
            items.push(argument(all, 1).clone())
        })
    }),
    ("prepend", TWO, |all| {
        with(argument(all, 0), |items| {
            items.insert(0, argument(all, 1).clone())
        })
    }),
    ("concat", ANY, |all| {
        let lists = all.iter().map(list).collect::<Result<Vec<_>, _>>()?;
        Ok(lists.into_iter().flatten().cloned().collect())
    }),
    ("first", ONE, |all| {
        Ok(list(argument(all, 0))?.first().cloned().unwrap_or_default())
    }),
    ("last", ONE, |all| {
        Ok(list(argument(all, 0))?.last().cloned().unwrap_or_default())
    }),
    ("rest", ONE, |all| {
        Ok(list(argument(all, 0))?.iter().skip(1).cloned().collect())
    }),
    ("initial", ONE, |all| {
        with(argument(all, 0), |items| drop(items.pop()))
    }),
    ("reverse", ONE, |all| {
        with(argument(all, 0), |items| items.reverse())
    }),
    ("uniq", ONE, |all| {
        let mut seen: Vec<Value> = Vec::new();
        for item in list(argument(all, 0))? {
            if !has(&seen, item) {
                seen.push(item.clone());
            }
        }
        Ok(seen.into())
    }),
    ("compact", ONE, |all| {
        with(argument(all, 0), |items| items.retain(is_true))
    }),
    ("without", SOME, |all| {
        let others = all.get(1..).unwrap_or_default();
        with(argument(all, 0), |items| {
            items.retain(|item| !has(others, item))
        })
    }),
    ("has", TWO, |all| match argument(all, 1) {
        Value::Null => Ok(false.into()),
        items => Ok(has(list(items)?, argument(all, 0)).into()),
    }),
    ("slice", SOME, part),
    ("chunk", TWO, |all| {
        let size = usize::try_from(int(argument(all, 0))).unwrap_or(0);
        if size == 0 {
            return Err("chunk size must be at least 1".to_owned());
        }
        Ok(list(argument(all, 1))?
            .chunks(size)
            .map(Value::from)
            .collect())
    }),
    ("sortAlpha", ONE, |all| {
        let mut texts = texts_of(argument(all, 0))?;
        texts.sort();
        Ok(texts.into())
    }),
];
