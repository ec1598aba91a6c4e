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

type Draw = fn(&mut Random, &[Value]) -> Result<Value, String>;

const TABLE: [(&str, Arity, Draw); 8] = [
    ("randInt", TWO, |random, all| {
        let (low, high) = (int(argument(all, 0)), int(argument(all, 1)));
        if low >= high {
            return Err(format!(
                "empty range: min {low} must be less than max {high}"
            ));
        }
        Ok(random.between(low, high - 1).into())
    }),
    ("randNumeric", ONE, |random, all| of(random, all, DIGITS)),
    ("randAlpha", ONE, |random, all| of(random, all, LETTERS)),
    ("randAlphaNum", ONE, |random, all| {
        of(random, all, &[DIGITS, LETTERS].concat())
    }),
    ("randAscii", ONE, |random, all| {
        of(random, all, &(b' '..=b'~').collect::<Vec<u8>>())
    }),
    ("randBytes", ONE, |random, all| {
        let bytes = (0..length(argument(all, 0))?).map(|_| random.below(256));
        let bytes: Vec<u8> = bytes.filter_map(|byte| u8::try_from(byte).ok()).collect();
        Ok(BASE64.encode(&bytes).into())
    }),
    ("shuffle", ONE, |random, all| {
        let mut letters: Vec<char> = string(argument(all, 0))?.chars().collect();
        for at in (1..letters.len()).rev() {
            let other = usize::try_from(random.below(at as u64 + 1)).unwrap_or(at);
            letters.swap(at, other);
        }
        Ok(letters.into_iter().collect::<String>().into())
    }),
    ("uuidv4", Arity::exactly(0), |random, _| {
        let mut hex = |length| random.text_of(b"0123456789abcdef", length);
        let (start, middle, end) = (hex(8), hex(4), hex(12));
        Ok(format!("{start}-{middle}-4{}-8{}-{end}", hex(3), hex(3)).into())
    }),
];

fn of(random: &mut Random, all: &[Value], alphabet: &[u8]) -> Result<Value, String> {
    Ok(random.text_of(alphabet, length(argument(all, 0))?).into())
}

pub(super) fn add(functions: &mut Functions, seed: u64) {
    let stream = Arc::new(Mutex::new(Random::new(seed)));
    for (name, arity, draw) in TABLE {
        let stream = Arc::clone(&stream);
        functions.insert(name, arity, move |all| {
            draw(
                &mut stream.lock().unwrap_or_else(PoisonError::into_inner),
                all,
            )
        });
    }
}
