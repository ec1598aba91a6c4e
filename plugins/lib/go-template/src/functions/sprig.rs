//! Sprig's template functions (version 3.3), with their original names: <https://masterminds.github.io/sprig/>.
//!
//! As in sprig, numbers are `int64` internally, and non-numeric strings convert to 0. Random functions depend only on
//! the caller's seed, so that runs are reproducible. Time zones must be UTC or a fixed offset. Results that are not
//! valid UTF-8, such as the bytes of an image, are errors.

mod coding;
mod lists;
mod maps;
mod moments;
mod numbers;
mod paths;
mod patterns;
mod random;
mod texts;
mod urls;
mod versions;
mod words;

pub(super) use numbers::{byte, int};

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use serde_json::Value;

use super::{
    Arity, Functions,
    arguments::{argument, string},
};

/// The external state that template functions can access.
#[derive(Clone)]
pub struct Outside {
    /// Seed of the random functions.
    pub seed: u64,
    /// Returns the current time, in nanoseconds since the Unix epoch.
    pub now: Arc<dyn Fn() -> u64 + Send + Sync>,
    /// Environment variables.
    pub environment: Arc<BTreeMap<String, String>>,
    /// Names of the variables that templates read but `environment` does not contain.
    pub unknown: Arc<Mutex<BTreeSet<String>>>,
}

type Call = fn(&[Value]) -> Result<Value, String>;
type Table = &'static [(&'static str, Arity, Call)];

const ONE: Arity = Arity::exactly(1);
const TWO: Arity = Arity::exactly(2);
const THREE: Arity = Arity::exactly(3);
const ANY: Arity = Arity::at_least(0);
const SOME: Arity = Arity::at_least(1);

const TABLES: [Table; 10] = [
    numbers::TABLE,
    texts::TABLE,
    lists::TABLE,
    maps::TABLE,
    moments::TABLE,
    paths::TABLE,
    patterns::TABLE,
    coding::TABLE,
    urls::TABLE,
    versions::TABLE,
];

/// A named function that maps one string to another.
type OfText = (&'static str, fn(&str) -> String);

const OF_TEXT: [&[OfText]; 3] = [words::OF_TEXT, paths::OF_TEXT, coding::OF_TEXT];

/// Alternative function names. In sprig, a `must` variant fails the template with an error where the plain function
/// panics or returns nothing.
const ALIASES: &[(&str, &[&str])] = &[
    ("max", &["biggest"]),
    ("trimAll", &["trimall"]),
    ("append", &["push", "mustAppend", "mustPush"]),
    ("list", &["tuple"]),
    ("dateInZone", &["date_in_zone"]),
    (
        "dateModify",
        &["date_modify", "mustDateModify", "must_date_modify"],
    ),
    ("toDate", &["mustToDate"]),
    ("base", &["osBase"]),
    ("clean", &["osClean"]),
    ("dir", &["osDir"]),
    ("ext", &["osExt"]),
    ("isAbs", &["osIsAbs"]),
    ("merge", &["mustMerge"]),
    ("mergeOverwrite", &["mustMergeOverwrite"]),
    ("deepCopy", &["mustDeepCopy"]),
    ("toJson", &["mustToJson"]),
    ("toRawJson", &["mustToRawJson"]),
    ("toPrettyJson", &["mustToPrettyJson"]),
    ("compact", &["mustCompact"]),
    ("prepend", &["mustPrepend"]),
    ("first", &["mustFirst"]),
    ("rest", &["mustRest"]),
    ("last", &["mustLast"]),
    ("initial", &["mustInitial"]),
    ("reverse", &["mustReverse"]),
    ("uniq", &["mustUniq"]),
    ("without", &["mustWithout"]),
    ("has", &["mustHas"]),
    ("slice", &["mustSlice"]),
    ("chunk", &["mustChunk"]),
    ("regexMatch", &["mustRegexMatch"]),
    ("regexFind", &["mustRegexFind"]),
    ("regexFindAll", &["mustRegexFindAll"]),
    ("regexReplaceAll", &["mustRegexReplaceAll"]),
    ("regexReplaceAllLiteral", &["mustRegexReplaceAllLiteral"]),
    ("regexSplit", &["mustRegexSplit"]),
];

/// Functions that mutate their map argument, because Go maps are references.
const CHANGING: &[&str] = &[
    "set",
    "unset",
    "merge",
    "mustMerge",
    "mergeOverwrite",
    "mustMergeOverwrite",
];

const NO_KEYS: &str =
    "templates cannot generate keys, certificates or passwords; provide them as literal text";

const REFUSED: &[(&str, &str)] = &[
    ("bcrypt", NO_KEYS),
    ("htpasswd", NO_KEYS),
    ("derivePassword", NO_KEYS),
    ("genPrivateKey", NO_KEYS),
    ("buildCustomCert", NO_KEYS),
    ("genCA", NO_KEYS),
    ("genCAWithKey", NO_KEYS),
    ("genSelfSignedCert", NO_KEYS),
    ("genSelfSignedCertWithKey", NO_KEYS),
    ("genSignedCert", NO_KEYS),
    ("genSignedCertWithKey", NO_KEYS),
    ("encryptAES", NO_KEYS),
    ("decryptAES", NO_KEYS),
    (
        "getHostByName",
        "templates cannot make DNS lookups; use the IP address",
    ),
];

pub fn functions(outside: &Outside) -> Functions {
    let mut functions = Functions {
        changing: CHANGING,
        refused: REFUSED,
        ..Functions::new()
    };
    for (name, arity, call) in TABLES.into_iter().flatten() {
        functions.insert(*name, *arity, *call);
    }
    for (name, call) in OF_TEXT.into_iter().flatten() {
        functions.insert(*name, ONE, move |all| {
            Ok(call(string(argument(all, 0))?).into())
        });
    }
    random::add(&mut functions, outside.seed);
    moments::add(&mut functions, &outside.now);
    add_environment(&mut functions, outside.clone());
    for (name, others) in ALIASES {
        for other in *others {
            functions.alias(name, other);
        }
    }
    functions
}

fn add_environment(functions: &mut Functions, outside: Outside) {
    let get = move |name: &str| {
        let known = outside.environment.get(name).cloned();
        known.unwrap_or_else(|| {
            let unknown = outside.unknown.lock();
            let mut unknown = unknown.unwrap_or_else(PoisonError::into_inner);
            unknown.insert(name.to_owned());
            String::new()
        })
    };
    let value = get.clone();
    functions.insert("env", ONE, move |all| {
        Ok(value(string(argument(all, 0))?).into())
    });
    functions.insert("expandenv", ONE, move |all| {
        let mut out = String::new();
        let mut rest = string(argument(all, 0))?;
        while let Some((before, after)) = rest.split_once('$') {
            out.push_str(before);
            let is_word = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
            let (name, left) = match after
                .strip_prefix('{')
                .and_then(|name| name.split_once('}'))
            {
                Some(braced) => braced,
                // Special variables such as `$$` have single-character names.
                None if after.starts_with(|mark: char| "*#$@!?-".contains(mark)) => {
                    after.split_at(1)
                }
                None => after.split_at(
                    after
                        .find(|letter: char| !is_word(letter))
                        .unwrap_or(after.len()),
                ),
            };
            out.push_str(&get(name));
            rest = left;
        }
        out.push_str(rest);
        Ok(out.into())
    });
}

/// Evaluates a field or method of a time or a version, which are both represented as strings: `now.Unix`,
/// `(semver "1.2.3").Major`.
pub(crate) fn part_of_text(value: &Value, key: &str) -> Option<Value> {
    let text = value.as_str()?;
    moments::part(text, key).or_else(|| versions::part(text, key))
}

#[cfg(test)]
mod tests;
