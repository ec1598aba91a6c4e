//! All cases, grouped by topic.

mod apply;
mod compaction;
mod create;
mod custom_resources;
mod delete;
mod discovery;
mod errors;
mod list;
mod pagination;
mod patch;
mod resource_version;
mod response_formats;
mod selector;
mod streaming_list;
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
        streaming_list::CASES,
        errors::CASES,
        create::CASES,
        type_mismatch::CASES,
        update::CASES,
        patch::CASES,
        apply::CASES,
        delete::CASES,
        subresource::CASES,
        discovery::CASES,
        response_formats::CASES,
        custom_resources::CASES,
    ]
    .concat()
}
