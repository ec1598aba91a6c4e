//! What kperf's request kinds share: paths, queries, series names, validation.
//!
//! Input: the fields of a request entry of a kperf load profile, already of the right types. Output: paths and
//! queries byte for byte as kperf sends them, series named as kperf names them but without the server, which
//! exporters add, and kperf's own error messages for wrong fields. Where kperf panics, there is an error here.

pub mod get;
mod keys;
pub mod list;
mod path;
mod query;
mod resource;

pub use keys::KeySpace;
pub use path::{encode_path, join_path};
pub use query::Query;
pub use resource::Resource;

use kperf_formats::go_duration;
use kperf_sdk::generator::{OpenContext, Template};

/// The query that every request has: the client's deadline, in Go's format for durations.
pub fn base_query(context: &OpenContext) -> Query {
    let mut query = Query::default();
    if let Some(deadline) = context.deadline() {
        query.set(
            "timeout",
            go_duration::text(u64::try_from(deadline.as_nanos()).unwrap_or(u64::MAX)),
        );
    }
    query
}

/// A template for one path, measured as `<name> <path>?<query>`.
///
/// `name` is kperf's name of the method, `LIST` for a `GET` of a collection.
pub fn template(name: &str, method: &str, path: &str, query: &Query) -> Template {
    let path = format!("{}{}", encode_path(path), query.suffix());
    Template::new(format!("{name} {path}"), method, path)
}
