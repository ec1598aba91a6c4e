//! kube-burner's template functions: sprig's, its own, and the functions that kube-burner-ocp adds for its workloads.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use serde_json::Value;

use super::{
    Arity, Functions, ReadFile,
    arguments::{MAX_LENGTH, argument, string},
    sprig::{self, Outside, byte, int},
};

type Call = fn(&[Value]) -> Result<Value, String>;

const TABLE: [(&str, usize, Call); 6] = [
    ("Binomial", 2, |all| {
        let [n, k] = [0, 1].map(|index| int(argument(all, index)));
        let count = binomial(n, k)
            .ok_or_else(|| format!("cannot compute the binomial coefficient of {n} and {k}"))?;
        Ok(count.into())
    }),
    ("IndexToCombination", 4, |all| {
        let [index, n, k] = [1, 2, 3].map(|index| int(argument(all, index)));
        combination(index, n, k).map(Value::from).ok_or_else(|| {
            format!("index {index} is out of range for combinations of {k} out of {n} elements")
        })
    }),
    ("GetSubnet24", 1, |all| {
        let index = int(argument(all, 0));
        let [first, second, third] = [(index >> 16) + 1, index >> 8, index].map(byte);
        Ok(format!("{first}.{second}.{third}.0/24").into())
    }),
    ("GetSubnet16", 1, |all| {
        let index = int(argument(all, 0));
        let [first, second] = [(index >> 8) + 1, index].map(byte);
        Ok(format!("{first}.{second}.0.0/16").into())
    }),
    ("GetSubnet24In16", 2, |all| {
        let [index, offset] = [0, 1].map(|index| int(argument(all, index)));
        let [first, second, third] = [(index >> 8) + 1, index, offset].map(byte);
        Ok(format!("{first}.{second}.{third}.0/24").into())
    }),
    ("GetIPAddress", 3, |all| {
        let addresses: Vec<&str> = string(argument(all, 0))?.split(' ').collect();
        let [iteration, count] = [1, 2].map(|index| usize::try_from(int(argument(all, index))));
        let of_iteration = iteration
            .ok()
            .zip(count.ok())
            .and_then(|(iteration, count)| {
                let first = iteration.checked_mul(count)?;
                addresses.get(first..first.checked_add(count)?)
            });
        let missing = || {
            format!(
                "address range is out of bounds for a list of length {}",
                addresses.len()
            )
        };
        Ok(of_iteration.ok_or_else(missing)?.join(" ").into())
    }),
];

/// Returns all kube-burner functions. `read_file` receives the path as written in the template, and is called once per
/// file.
pub fn functions(outside: &Outside, read_file: Arc<ReadFile>) -> Functions {
    let mut functions = sprig::functions(outside);
    for (name, count, call) in TABLE {
        functions.insert(name, Arity::exactly(count), call);
    }
    let read: Mutex<BTreeMap<String, Value>> = Mutex::default();
    functions.insert("ReadFile", Arity::exactly(1), move |all| {
        let path = string(argument(all, 0))?;
        let mut read = read.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(text) = read.get(path) {
            return Ok(text.clone());
        }
        let text = Value::from(read_file(path)?);
        read.insert(path.to_owned(), text.clone());
        Ok(text)
    });
    functions
}

/// Returns the binomial coefficient: the number of ways to choose `k` of `n` elements.
fn binomial(n: i64, k: i64) -> Option<i64> {
    let fewer = k.min(n.checked_sub(k)?);
    if fewer < 0 {
        return None;
    }
    (1..=fewer).try_fold(1_i64, |count, step| {
        Some(count.checked_mul(n - fewer + step)? / step)
    })
}

/// Returns the combination of `k` out of `n` numbers that has this index, in ascending order.
fn combination(mut index: i64, n: i64, k: i64) -> Option<Vec<i64>> {
    let is_there = (0..binomial(n, k)?).contains(&index) && usize::try_from(n).ok()? <= MAX_LENGTH;
    let mut left = is_there.then_some(k)?;
    let mut chosen = Vec::new();
    for number in 0..n {
        if left == 0 {
            break;
        }
        // Number of combinations that start with this number.
        let with = binomial(n - number - 1, left - 1)?;
        if index < with {
            chosen.push(number);
            left -= 1;
        } else {
            index -= with;
        }
    }
    Some(chosen)
}
