//! Random functions. Their results are reproducible for a given run seed.

use std::sync::{Arc, Mutex, PoisonError};

use data_encoding::BASE64;
use serde_json::Value;

use super::{
    ONE, TWO,
    numbers::{int, length},
};
use crate::functions::{
    Arity, Functions,
    arguments::{argument, string},
    random::Random,
};

const DIGITS: &[u8] = b"0123456789";
const LETTERS: &[u8] = b"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

type RandomFunction = fn(&mut Random, &[Value]) -> Result<Value, String>;

const TABLE: [(&str, Arity, RandomFunction); 8] = [
    ("randInt", TWO, |random, args| {
        let (low, high) = (int(argument(args, 0)), int(argument(args, 1)));
        if low >= high {
            return Err(format!(
                "empty range: min {low} must be less than max {high}"
            ));
        }
        Ok(random.between(low, high - 1).into())
    }),
    ("randNumeric", ONE, |random, args| {
        random_string(random, args, DIGITS)
    }),
    ("randAlpha", ONE, |random, args| {
        random_string(random, args, LETTERS)
    }),
    ("randAlphaNum", ONE, |random, args| {
        random_string(random, args, &[DIGITS, LETTERS].concat())
    }),
    ("randAscii", ONE, |random, args| {
        random_string(random, args, &(b' '..=b'~').collect::<Vec<u8>>())
    }),
    ("randBytes", ONE, |random, args| {
        let bytes = (0..length(argument(args, 0))?).map(|_| random.below(256));
        let bytes: Vec<u8> = bytes.filter_map(|byte| u8::try_from(byte).ok()).collect();
        Ok(BASE64.encode(&bytes).into())
    }),
    ("shuffle", ONE, |random, args| {
        let mut chars: Vec<char> = string(argument(args, 0))?.chars().collect();
        for index in (1..chars.len()).rev() {
            let other = usize::try_from(random.below(index as u64 + 1)).unwrap_or(index);
            chars.swap(index, other);
        }
        Ok(chars.into_iter().collect::<String>().into())
    }),
    ("uuidv4", Arity::exactly(0), |random, _| {
        let mut hex = |length| random.string_from_alphabet(b"0123456789abcdef", length);
        let (start, middle, end) = (hex(8), hex(4), hex(12));
        Ok(format!("{start}-{middle}-4{}-8{}-{end}", hex(3), hex(3)).into())
    }),
];

fn random_string(random: &mut Random, args: &[Value], alphabet: &[u8]) -> Result<Value, String> {
    Ok(random
        .string_from_alphabet(alphabet, length(argument(args, 0))?)
        .into())
}

pub(super) fn register(functions: &mut Functions, seed: u64) {
    let stream = Arc::new(Mutex::new(Random::new(seed)));
    for (name, arity, function) in TABLE {
        let stream = Arc::clone(&stream);
        functions.insert(name, arity, move |args| {
            function(
                &mut stream.lock().unwrap_or_else(PoisonError::into_inner),
                args,
            )
        });
    }
}
