//! kube-burner's template functions: sprig's, its own, and the functions that kube-burner-ocp adds for its workloads.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError},
};

use serde_json::Value;

use super::{
    Arity, Functions, ReadFile,
    arguments::{MAX_LENGTH, argument, string},
    sprig::{self, SprigContext, byte, int},
};

type FunctionPtr = fn(&[Value]) -> Result<Value, String>;

const FUNCTIONS: [(&str, usize, FunctionPtr); 6] = [
    ("Binomial", 2, |args| {
        let [n, k] = [0, 1].map(|index| int(argument(args, index)));
        let count = binomial(n, k)
            .ok_or_else(|| format!("cannot compute the binomial coefficient of {n} and {k}"))?;
        Ok(count.into())
    }),
    ("IndexToCombination", 4, |args| {
        let [index, n, k] = [1, 2, 3].map(|index| int(argument(args, index)));
        combination(index, n, k).map(Value::from).ok_or_else(|| {
            format!("index {index} is out of range for combinations of {k} out of {n} elements")
        })
    }),
    ("GetSubnet24", 1, |args| {
        let index = int(argument(args, 0));
        let [first, second, third] = [(index >> 16) + 1, index >> 8, index].map(byte);
        Ok(format!("{first}.{second}.{third}.0/24").into())
    }),
    ("GetSubnet16", 1, |args| {
        let index = int(argument(args, 0));
        let [first, second] = [(index >> 8) + 1, index].map(byte);
        Ok(format!("{first}.{second}.0.0/16").into())
    }),
    ("GetSubnet24In16", 2, |args| {
        let [index, offset] = [0, 1].map(|index| int(argument(args, index)));
        let [first, second, third] = [(index >> 8) + 1, index, offset].map(byte);
        Ok(format!("{first}.{second}.{third}.0/24").into())
    }),
    ("GetIPAddress", 3, |args| {
        let addresses: Vec<&str> = string(argument(args, 0))?.split(' ').collect();
        let [iteration, count] = [1, 2].map(|index| usize::try_from(int(argument(args, index))));
        let selected = iteration
            .ok()
            .zip(count.ok())
            .and_then(|(iteration, count)| {
                let first = iteration.checked_mul(count)?;
                addresses.get(first..first.checked_add(count)?)
            });
        let out_of_range = || {
            format!(
                "iteration or count is out of range for the address list of length {}",
                addresses.len()
            )
        };
        Ok(selected.ok_or_else(out_of_range)?.join(" ").into())
    }),
];

/// Returns all kube-burner functions. `read_file` receives the path as written in the template, and is called once per
/// file.
pub fn functions(context: &SprigContext, read_file: Arc<ReadFile>) -> Functions {
    let mut functions = sprig::functions(context);
    for (name, count, call) in FUNCTIONS {
        functions.insert(name, Arity::exactly(count), call);
    }
    let cache: Mutex<BTreeMap<String, Value>> = Mutex::default();
    functions.insert("ReadFile", Arity::exactly(1), move |args| {
        let path = string(argument(args, 0))?;
        let mut cache = cache.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(text) = cache.get(path) {
            return Ok(text.clone());
        }
        let text = Value::from(read_file(path)?);
        cache.insert(path.to_owned(), text.clone());
        Ok(text)
    });
    functions
}

/// Returns the binomial coefficient: the number of ways to choose `k` of `n` elements.
fn binomial(n: i64, k: i64) -> Option<i64> {
    let factors = k.min(n.checked_sub(k)?);
    if factors < 0 {
        return None;
    }
    (1..=factors).try_fold(1_i64, |count, step| {
        Some(count.checked_mul(n - factors + step)? / step)
    })
}

/// Returns the combination of `k` out of `n` numbers that has this index, in ascending order.
fn combination(mut index: i64, n: i64, k: i64) -> Option<Vec<i64>> {
    let in_range = (0..binomial(n, k)?).contains(&index) && usize::try_from(n).ok()? <= MAX_LENGTH;
    let mut remaining = in_range.then_some(k)?;
    let mut chosen = Vec::new();
    for number in 0..n {
        if remaining == 0 {
            break;
        }
        // Number of combinations that start with this number.
        let starting_here = binomial(n - number - 1, remaining - 1)?;
        if index < starting_here {
            chosen.push(number);
            remaining -= 1;
        } else {
            index -= starting_here;
        }
    }
    Some(chosen)
}
