//! Sprig's template functions (version 3.3), with their original names: <https://masterminds.github.io/sprig/>.
//!
//! As in sprig, numbers are `int64` internally, and non-numeric strings convert to 0. Random functions depend only on
//! the caller's seed, so that runs are reproducible. Time zones must be UTC or a fixed offset. Results that are not
//! valid UTF-8, such as the bytes of an image, are errors.

mod case_and_wrapping;
mod dates;
mod encoding;
mod lists;
mod maps;
mod numbers;
mod paths;
mod random;
mod regexes;
mod semver;
mod strings;
mod urls;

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
pub struct SprigContext {
    /// Seed of the random functions.
    pub seed: u64,
    /// Returns the current time, in nanoseconds since the Unix epoch.
    pub now: Arc<dyn Fn() -> u64 + Send + Sync>,
    /// Environment variables.
    pub environment: Arc<BTreeMap<String, String>>,
    /// Names of the variables that templates read but `environment` does not contain.
    pub unset_variables: Arc<Mutex<BTreeSet<String>>>,
}

type FunctionPtr = fn(&[Value]) -> Result<Value, String>;
type FunctionTable = &'static [(&'static str, Arity, FunctionPtr)];

const ONE: Arity = Arity::exactly(1);
const TWO: Arity = Arity::exactly(2);
const THREE: Arity = Arity::exactly(3);
const ANY: Arity = Arity::at_least(0);
const AT_LEAST_ONE: Arity = Arity::at_least(1);

const TABLES: [FunctionTable; 10] = [
    numbers::TABLE,
    strings::TABLE,
    lists::TABLE,
    maps::TABLE,
    dates::TABLE,
    paths::TABLE,
    regexes::TABLE,
    encoding::TABLE,
    urls::TABLE,
    semver::TABLE,
];

/// A named function that maps one string to another.
type StringFunction = (&'static str, fn(&str) -> String);

const STRING_FUNCTIONS: [&[StringFunction]; 3] = [
    case_and_wrapping::STRING_FUNCTIONS,
    paths::STRING_FUNCTIONS,
    encoding::STRING_FUNCTIONS,
];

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
const MUTATING: &[&str] = &[
    "set",
    "unset",
    "merge",
    "mustMerge",
    "mergeOverwrite",
    "mustMergeOverwrite",
];

const NO_CRYPTO: &str =
    "templates cannot generate keys, certificates or passwords; provide them as literal text";

const UNSUPPORTED: &[(&str, &str)] = &[
    ("bcrypt", NO_CRYPTO),
    ("htpasswd", NO_CRYPTO),
    ("derivePassword", NO_CRYPTO),
    ("genPrivateKey", NO_CRYPTO),
    ("buildCustomCert", NO_CRYPTO),
    ("genCA", NO_CRYPTO),
    ("genCAWithKey", NO_CRYPTO),
    ("genSelfSignedCert", NO_CRYPTO),
    ("genSelfSignedCertWithKey", NO_CRYPTO),
    ("genSignedCert", NO_CRYPTO),
    ("genSignedCertWithKey", NO_CRYPTO),
    ("encryptAES", NO_CRYPTO),
    ("decryptAES", NO_CRYPTO),
    (
        "getHostByName",
        "templates cannot make DNS lookups; use the IP address",
    ),
];

pub fn functions(context: &SprigContext) -> Functions {
    let mut functions = Functions {
        mutating: MUTATING,
        unsupported: UNSUPPORTED,
        ..Functions::new()
    };
    for (name, arity, call) in TABLES.into_iter().flatten() {
        functions.insert(*name, *arity, *call);
    }
    for (name, call) in STRING_FUNCTIONS.into_iter().flatten() {
        functions.insert(*name, ONE, move |args| {
            Ok(call(string(argument(args, 0))?).into())
        });
    }
    random::register(&mut functions, context.seed);
    dates::register(&mut functions, &context.now);
    add_environment(&mut functions, context.clone());
    for (name, aliases) in ALIASES {
        for alias in *aliases {
            functions.alias(name, alias);
        }
    }
    functions
}

fn add_environment(functions: &mut Functions, context: SprigContext) {
    let lookup = move |name: &str| {
        let value = context.environment.get(name).cloned();
        value.unwrap_or_else(|| {
            let unset = context.unset_variables.lock();
            let mut unset = unset.unwrap_or_else(PoisonError::into_inner);
            unset.insert(name.to_owned());
            String::new()
        })
    };
    let env_lookup = lookup.clone();
    functions.insert("env", ONE, move |args| {
        Ok(env_lookup(string(argument(args, 0))?).into())
    });
    functions.insert("expandenv", ONE, move |args| {
        let mut out = String::new();
        let mut rest = string(argument(args, 0))?;
        while let Some((before, after)) = rest.split_once('$') {
            out.push_str(before);
            let is_name_char = |c: char| c.is_ascii_alphanumeric() || c == '_';
            let (name, remainder) = match after
                .strip_prefix('{')
                .and_then(|name| name.split_once('}'))
            {
                Some(braced) => braced,
                // Special variables such as `$$` have single-character names.
                None if after.starts_with(|c: char| "*#$@!?-".contains(c)) => after.split_at(1),
                None => after.split_at(
                    after
                        .find(|c: char| !is_name_char(c))
                        .unwrap_or(after.len()),
                ),
            };
            out.push_str(&lookup(name));
            rest = remainder;
        }
        out.push_str(rest);
        Ok(out.into())
    });
}

/// Evaluates a field or method of a time or a version, which are both represented as strings: `now.Unix`,
/// `(semver "1.2.3").Major`.
pub(crate) fn string_field(value: &Value, key: &str) -> Option<Value> {
    let text = value.as_str()?;
    dates::field(text, key).or_else(|| semver::field(text, key))
}

#[cfg(test)]
mod tests;
