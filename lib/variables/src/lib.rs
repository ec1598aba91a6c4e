//! The `$name` variables of input files.
//!
//! | Syntax | Meaning |
//! | --- | --- |
//! | `$name`, `${name}` | the value of a variable |
//! | `${{name}}` | the same, but as a number, if it is the whole string and the value is an integer |
//! | `$$` | a dollar sign |
//! | `$(VAR)`, `$1`, any other `$` | literal text |
//! | `$run`, `$namespace` | the ID and the namespace of the run |
//! | `$index`, `$unique`, `$random(N)`, `$random(A,B)`, `$payload`, `$padding(BYTES)` | see [`BuiltIn`] |
//!
//! [`Variables`] substitutes them in JSON values. A request generator compiles the [`tokens`] instead.

mod built_in;
mod declared;
mod generator_config;
mod size;
mod substitution;
mod tokenizer;

pub use built_in::{BuiltIn, MAX_PADDING_BYTES, derive_seed, first_position, random, unique};
pub use substitution::{ObjectValues, Variables, to_text, undefined, used_in};
pub use tokenizer::{Reference, Token, tokens, validate_name};
