//! Shared code for kperf's request types: paths, queries, series names and validation.
//!
//! The input is the typed fields of a request entry in a kperf load profile. Paths and queries match kperf's byte for
//! byte. Series are named as in kperf, but without the server, which exporters add. Invalid fields produce kperf's own
//! error messages, and inputs that make kperf panic return an error.

pub mod get;
mod group_version_resource;
mod key_space;
pub mod list;
mod query_string;
mod url_path;

pub use group_version_resource::Resource;
pub use key_space::KeySpace;
pub use query_string::Query;
pub use url_path::{encode_path, join_path};

use kperf_formats::go_duration;
use kperf_sdk::generator::{OpenContext, Template};

/// Returns the query that every request has: the client's timeout, in Go's duration format.
pub fn base_query(context: &OpenContext) -> Query {
    let mut query = Query::default();
    if let Some(deadline) = context.deadline() {
        query.set(
            "timeout",
            go_duration::format(u64::try_from(deadline.as_nanos()).unwrap_or(u64::MAX)),
        );
    }
    query
}

/// Returns a template for a single path, measured as the series `<name> <path>?<query>`.
///
/// `name` is kperf's name for the method, such as `LIST` for a `GET` of a collection.
pub fn template(name: &str, method: &str, path: &str, query: &Query) -> Template {
    let path = format!("{}{}", encode_path(path), query.suffix());
    Template::new(format!("{name} {path}"), method, path)
}
