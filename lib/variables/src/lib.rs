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
//! [`Variables`] substitutes them in JSON values. A request generator compiles the [`tokens`] instead. Before
//! that, [`fill_typed_fields`] converts the values that fill a field of known type.

mod built_in;
mod declared;
mod embedded_text;
mod field_types;
mod generator_config;
pub mod manifest_fields;
pub mod padding;
mod size;
mod substitution;
mod tokenizer;
mod written_text;

pub use built_in::{
    BuiltIn, MAX_PADDING_BYTES, OBJECT_VARIABLES, RUN_VARIABLES, derive_seed, first_position,
    random, unique,
};
pub use embedded_text::is_typed_parameter;
pub use field_types::{
    Field, FieldType, condition_status, equal_values, fill_typed_fields, referenced_value,
};
pub use generator_config::local_names;
pub use substitution::{ObjectValues, Variables, undefined, used_in};
pub use tokenizer::{Reference, Token, tokens, validate_name};
pub use written_text::{
    into_parsed, null_with_text, remove_written_texts, to_text, with_text, written_text,
};
