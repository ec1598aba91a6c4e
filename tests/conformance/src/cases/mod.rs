//! All cases, grouped by topic.

mod apply;
mod create;
mod custom;
mod delete;
mod discovery;
mod encoding;
mod errors;
mod expiry;
mod initial_events;
mod list;
mod pagination;
mod patch;
mod resource_version;
mod selector;
mod subresource;
mod types;
mod update;
mod watch;

use crate::case::Case;

pub(crate) fn all() -> Vec<Case> {
    [
        list::CASES,
        pagination::CASES,
        resource_version::CASES,
        expiry::CASES,
        selector::CASES,
        watch::CASES,
        initial_events::CASES,
        errors::CASES,
        create::CASES,
        types::CASES,
        update::CASES,
        patch::CASES,
        apply::CASES,
        delete::CASES,
        subresource::CASES,
        discovery::CASES,
        encoding::CASES,
        custom::CASES,
    ]
    .concat()
}
