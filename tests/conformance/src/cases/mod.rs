//! All cases, grouped by topic.

mod apply;
mod compaction;
mod create;
mod custom_resources;
mod delete;
mod discovery;
mod encoding;
mod errors;
mod initial_events;
mod list;
mod pagination;
mod patch;
mod resource_version;
mod selector;
mod subresource;
mod type_mismatch;
mod update;
mod watch;

use crate::case::Case;

pub(crate) fn all() -> Vec<Case> {
    [
        list::CASES,
        pagination::CASES,
        resource_version::CASES,
        compaction::CASES,
        selector::CASES,
        watch::CASES,
        initial_events::CASES,
        errors::CASES,
        create::CASES,
        type_mismatch::CASES,
        update::CASES,
        patch::CASES,
        apply::CASES,
        delete::CASES,
        subresource::CASES,
        discovery::CASES,
        encoding::CASES,
        custom_resources::CASES,
    ]
    .concat()
}
