//! Recognises the writes that cannot reach an existing object, so that the preview of an ordinary load needs no sample and no request.

use http::Method;
use kperf_cluster::{
    access::grant::{Request, RequestClass},
    run_preview::{Intents, creates_workload},
};
use kperf_engine::request::Template;

use crate::load::workflow_sampling::CREATED_NAME;

/// How the default path of a built-in generator shows a name that differs in every run, and a name that is captured from the
/// response to a create of the same iteration.
const NEW_NAME_PLACEHOLDERS: [&str; 2] = ["$unique", "$created"];

/// Returns whether the requests of a template may modify, adopt or delete an object, according to its method and default path.
pub(in crate::load) fn is_change(template: &Template) -> bool {
    let is_creation = template.method == Method::POST
        && default_request(template)
            .is_some_and(|request| request.name.is_none() && !creates_workload(&request));
    !template.method.is_safe() && !is_creation
}

/// Returns whether the default path has a namespace or a name that cannot exist before the run.
pub(super) fn has_new_target(template: &Template, run: &str) -> bool {
    default_request(template).is_some_and(|request| {
        let mut names = request.namespace.into_iter().chain(request.name);
        names.any(|name| is_new(name, run) || has_new_name_placeholder(name))
    })
}

/// Forgets the objects that cannot exist before the run.
pub(super) fn remove_new_objects(intents: &mut Intents, run: &str) {
    intents.remove_new_objects(|name| is_new(name, run));
}

/// The name of the run's namespace contains the run ID too.
pub(super) fn is_new(name: &str, run: &str) -> bool {
    !run.is_empty() && name.contains(run) || name.contains(CREATED_NAME)
}

/// A longer placeholder, such as `$unique_name`, stands for a captured value.
fn has_new_name_placeholder(name: &str) -> bool {
    let continues = |next: char| next.is_ascii_alphanumeric() || next == '_';
    NEW_NAME_PLACEHOLDERS
        .into_iter()
        .flat_map(|placeholder| name.split(placeholder).skip(1))
        .any(|rest| !rest.starts_with(continues))
}

fn default_request(template: &Template) -> Option<Request<'_>> {
    match RequestClass::parse(template.method.as_str(), template.path.as_str()) {
        RequestClass::Resource(request) if !template.needs_path => Some(request),
        _ => None,
    }
}
